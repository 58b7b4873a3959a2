"""From a campaign in virtual time to a regression test, with a real program."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness import replay, shrink, simulate
from harness.backends.probe.abilities import why_no_virtual_time
from harness.examples import my_store

pytestmark = pytest.mark.nightly


def test_bug_in_a_user_store_is_found_replayed_shrunk_and_fixed_end_to_end(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if why_no_virtual_time():
        pytest.skip(why_no_virtual_time())
    monkeypatch.chdir(tmp_path)
    shutil.copy(my_store.__file__, "my_store.py")
    campaign = simulate("my_store.py --no-sync", runs=1, seed=1, duration="3s", rate=50, faults="kill,power")
    assert (campaign.verdict, campaign.backend, campaign.reruns, campaign.mismatches) == ("FAIL", "virtual", 1, ())
    (failure,) = campaign.failed_runs
    again = replay(failure)
    assert again.exact
    assert not again.recorded_by

    small = shrink(failure, budget=3, confirm=1)
    assert small.faults_after < small.faults_before
    assert small.shown == small.share_runs > 0
    assert "boxes" in json.loads(Path(small.run, "shrink.json").read_text())["confirmation"]
    assert replay(small.run).exact
    assert subprocess.run([sys.executable, "-m", "pytest", "-q", small.test_file], check=False).returncode == 1
    assert not replay(small.run, system="my_store.py --").violations

    environment = json.loads((failure.directory / "env.json").read_text())
    program = next(path for path in environment["programs"] if path.endswith("small_store.py"))
    environment["programs"][program] = "0" * 64
    (failure.directory / "env.json").write_text(json.dumps(environment | {"commit": "", "version": "0.0.1"}))
    changed = replay(failure)
    assert (changed.changed_programs, changed.recorded_by) == ((program,), "version 0.0.1")
