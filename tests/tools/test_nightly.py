import re
import subprocess
from pathlib import Path

import psutil
import pytest
import yaml

from harness.record.own_commit import PACKAGE_ROOT
from tests.processes import wait_for_end, wait_until
from tools import nightly

PARTS = ["first", "second", "third"]
MAKEFILE = """\
nightly-hanging:
\techo $$$$ >pid; exec sleep 600
nightly-tidy:
\tsh -c 'trap "sleep 0.2; touch tidied; exit" TERM; touch began; sleep 60 & wait'; true
nightly-detached:
\tsetsid --wait sh -c 'touch began; exec sleep 600'; true
nightly-%:
\techo $* >>ran
\ttest ! -e $*.broken
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "Makefile").write_text(MAKEFILE)
    monkeypatch.chdir(tmp_path)


def call(commit="abc", parts=PARTS):
    """Returns the exit code, and which parts ran."""
    Path("ran").write_text("")
    exit_code = nightly.run_parts(parts, commit)
    return exit_code, Path("ran").read_text().split()


def test_stopped_part_can_clean_up_although_make_ends_at_once():
    make = subprocess.Popen(["make", "nightly-tidy"], start_new_session=True)
    wait_until(Path("began").exists, "the part has begun")
    nightly._stop(make)
    assert Path("tidied").exists()


def test_stopped_part_leaves_no_process_in_another_session(monkeypatch):
    monkeypatch.setattr(nightly, "CLEAN_UP_S", 0.1)
    make = subprocess.Popen(["make", "nightly-detached"], start_new_session=True)
    wait_until(Path("began").exists, "the part has begun")
    started = psutil.Process(make.pid).children(recursive=True)
    nightly._stop(make)
    wait_for_end(started)


def test_failed_part_does_not_hide_later_ones_and_is_resumed_alone():
    Path("second.broken").touch()
    assert call() == (nightly.FAILED, PARTS)
    Path("second.broken").unlink()
    assert call() == (0, ["second"])
    assert call() == (0, PARTS)


@pytest.mark.parametrize(("earlier", "later"), [("abc", "def"), ("abc-dirty", "abc-dirty"), ("", "")])
def test_result_of_code_that_may_differ_is_not_reused(earlier, later):
    assert call(earlier, ["first"]) == (0, ["first"])
    assert call(later) == (0, PARTS)


def test_hanging_part_is_stopped(monkeypatch):
    monkeypatch.setattr(nightly, "PART_LIMIT_S", 0.5)
    assert call(parts=["hanging"]) == (nightly.FAILED, [])
    assert nightly.read_results("abc")["hanging"].outcome == "timed out"
    started = [int(pid) for file in Path().glob("pid") for pid in file.read_text().split()]
    assert not any(map(psutil.pid_exists, started))


def test_night_that_leaves_a_part_unfinished_does_not_pass_and_can_be_continued(monkeypatch):
    assert call(parts=["first"]) == (0, ["first"])
    with monkeypatch.context() as patch:
        patch.setattr(nightly, "NIGHT_S", 0)
        assert call() == (nightly.UNFINISHED, [])
        assert nightly.main(["second"]) == nightly.UNFINISHED
    assert call(parts=["first"]) == (0, ["first"])
    assert call() == (0, ["second", "third"])


def test_part_that_is_still_running_at_the_end_of_the_night_does_not_pass(monkeypatch):
    monkeypatch.setattr(nightly, "NIGHT_S", nightly.CLEAN_UP_S + 0.3)
    assert call(parts=["hanging", "first"]) == (nightly.UNFINISHED, [])


def test_unknown_part_is_refused_before_any_runs():
    with pytest.raises(SystemExit, match="2"):
        nightly.main([*PARTS, "--only", "first,fourth"])
    assert not Path("ran").exists()


def parts_of(run):
    makefile = (PACKAGE_ROOT / "Makefile").read_text().replace("\\\n", " ")
    return re.search(rf"^{run.upper()}_PARTS := (.*)", makefile, re.MULTILINE)[1].split()


def test_every_nightly_target_of_the_project_is_a_part_of_one_run():
    targets = re.findall(r"^nightly-([a-z-]+):", (PACKAGE_ROOT / "Makefile").read_text(), re.MULTILINE)
    assert [*parts_of("nightly"), *parts_of("weekly")] == targets


@pytest.mark.parametrize("run", ["nightly", "weekly"])
def test_hosted_run_has_a_job_for_each_part(run):
    workflow = yaml.safe_load((PACKAGE_ROOT / f".github/workflows/{run}.yml").read_text())
    assert workflow["jobs"][run]["strategy"]["matrix"]["part"] == parts_of(run)
