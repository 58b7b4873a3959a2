"""What a run looks up only once must not hide a change from its own end, or from the next run."""

import pytest

from harness.host.run_cache import caching_for_run
from harness.programs.in_process.fit import why_unfit
from harness.systems.loading.find import load, named
from harness.systems.loading.secret_values import collecting_given_secrets, note_given, secrets_at_start, secrets_of
from nemesis.plan import Cluster, Plan

SECRET = "k3Vw9Zq7Lm2Xc8Rt"
SYSTEM = """
import os, sys
from harness import System
class Store(System):
    name = "first"
    def command(self, node, cluster): return [os.environ.get("PROGRAM", sys.executable), "-c", "pass"]
    def connect(self, node, cluster): ...
"""


@pytest.fixture
def plan(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "store.py").write_text(SYSTEM)
    return Plan(cluster=Cluster("system"), system=named("store.py"))


def test_new_secret_file_is_found_after_the_run_and_by_the_next(plan, tmp_path):
    with caching_for_run():
        assert SECRET not in secrets_at_start(plan)
        (tmp_path / "password.txt").write_text(SECRET)
        assert SECRET in secrets_of(plan)
    with caching_for_run():
        assert SECRET in secrets_at_start(plan)


def test_secret_that_a_hook_gives_during_the_start_is_found(plan):
    with caching_for_run(), collecting_given_secrets():
        assert SECRET not in secrets_at_start(plan)
        note_given([["store"]], {"PASSWORD": SECRET}, files={})
        assert SECRET in secrets_at_start(plan)


def test_edited_system_file_is_loaded_again(plan, tmp_path):
    with caching_for_run():
        assert load(plan.system).name == "first"
        (tmp_path / "store.py").write_text(SYSTEM.replace("first", "second"))
        assert load(named("store.py")).name == "second"


def test_each_run_asks_whether_the_system_fits_in_one_process(plan, monkeypatch):
    with caching_for_run():
        assert not why_unfit(plan)
    monkeypatch.setenv("PROGRAM", "/bin/true")
    with caching_for_run():
        assert why_unfit(plan)
