import os
import re
import subprocess
from pathlib import Path

import psutil
import pytest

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
    """Returns whether all passed, and which parts ran."""
    Path("ran").write_text("")
    passed = nightly.run_parts(parts, commit)
    return passed, Path("ran").read_text().split()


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
    assert call() == (False, PARTS)
    Path("second.broken").unlink()
    assert call() == (True, ["second"])
    assert call() == (True, PARTS)


@pytest.mark.parametrize(("earlier", "later"), [("abc", "def"), ("abc-dirty", "abc-dirty"), ("", "")])
def test_result_of_code_that_may_differ_is_not_reused(earlier, later):
    assert call(earlier, ["first"]) == (True, ["first"])
    assert call(later) == (True, PARTS)


def test_hanging_part_is_stopped(monkeypatch):
    monkeypatch.setattr(nightly, "PART_LIMIT_S", 0.5)
    assert call(parts=["hanging"]) == (False, [])
    assert nightly.read_results("abc")["hanging"].outcome == "timed out"
    started = [int(pid) for file in Path().glob("pid") for pid in file.read_text().split()]
    assert not any(map(psutil.pid_exists, started))


def test_parts_that_do_not_fit_come_first_in_the_next_night(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(nightly, "NIGHT_S", 0)
        assert call(parts=["third"]) == (True, [])
    assert call("def") == (True, ["third", "first", "second"])
    assert call("ghi") == (True, PARTS)


@pytest.mark.slow
def test_postponed_part_is_reported_with_its_first_date_until_it_has_run(monkeypatch, capsys):
    nightly.DIRECTORY.mkdir(parents=True)
    nightly.POSTPONED.write_text("third 2020-02-03\nsecond\nremoved")
    os.utime(nightly.POSTPONED, (0, 0))
    monkeypatch.setenv("GITHUB_ACTIONS", "true")
    with monkeypatch.context() as patch:
        patch.setattr(nightly, "NIGHT_S", 0)
        assert nightly.main(PARTS) == 0
    (warning,) = re.findall("^::warning::.*", capsys.readouterr().out, re.MULTILINE)
    since = dict(re.findall(r"(\w+) \(postponed since (\S+)\)", warning))
    assert since.pop("first") > "2020-02-03"
    assert since == {"third": "2020-02-03", "second": "1970-01-01"}
    assert nightly.main(PARTS) == 0
    assert "warning" not in capsys.readouterr().out


def test_unknown_part_is_refused_before_any_runs():
    with pytest.raises(SystemExit, match="2"):
        nightly.main([*PARTS, "--only", "first,fourth"])
    assert not Path("ran").exists()


def test_every_nightly_target_of_the_project_is_a_part():
    makefile = (PACKAGE_ROOT / "Makefile").read_text().replace("\\\n", " ")
    listed = re.search(r"^NIGHTLY_PARTS := (.*)", makefile, re.MULTILINE)[1].split()
    assert listed == re.findall(r"^nightly-([a-z-]+):", makefile, re.MULTILINE)
