"""Small increases in the built-in Paxos add up against its last release."""

import shutil

import pytest

from harness.api.listener import Listener
from harness.paxos.gate import judge, scenarios, sources
from harness.record.own_commit import PACKAGE_ROOT
from tests.harness.regression.repositories import commit, new_repository

EXTRA_SYNCS = """

def _begin_sync(self, begin_sync=Log.begin_sync):
    self.syncs_begun = getattr(self, "syncs_begun", 0) + 1
    if self.syncs_begun % {every} == 0:
        self.files.sync_directory()
    begin_sync(self)


Log.begin_sync = _begin_sync
"""


@pytest.mark.nightly
def test_two_small_increases_fail_together(tmp_path, monkeypatch):
    monkeypatch.setattr(scenarios, "SIMULATED", scenarios.SIMULATED[:1])
    monkeypatch.setattr(scenarios, "REAL", ())
    monkeypatch.setattr(judge.Search, "run", lambda *_, **__: None)
    project = new_repository(tmp_path / "project")
    for package in sources.PACKAGES:
        shutil.copytree(PACKAGE_ROOT / package, project.top / package)
    release = commit(project, {".gitignore": "__pycache__"})
    log = (project.top / "paxos_impl/storage/log.py").read_text()
    for every in (24, 12):
        commit(
            project, {".last-release": release.hash, "paxos_impl/storage/log.py": log + EXTRA_SYNCS.format(every=every)}
        )

    result = judge.judge(judge.Options(tmp_path, 1, jobs=1, base="HEAD^"), Listener(), project.top)

    assert result.worse == ["syncs per command (small state)"]
    assert release.short in result.sentence
