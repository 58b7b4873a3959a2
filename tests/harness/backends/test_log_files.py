"""What the agents of a ``Consensus`` write to their ``log_files`` is checked like printed lines."""

import re

import pytest

from harness.backends.log_files import is_log_file
from harness.backends.probe.abilities import why_no_virtual_time
from harness.errors import UserError
from harness.record.log_lines import Logs
from harness.runs.execute import execute
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import SECOND
from reports.loading import load
from reports.paxos.slot_grid import slots
from tests.harness.runs.habits import BACKENDS

SYSTEM = """
from harness import Consensus

class Learners(Consensus):
    roles = {{"learner": 2}}
    learned = r"^decided (?P<instance>\\d+) (?P<value>.*)"
    log_files = ({pattern!r},)
    recovery_s = 1

    def command(self, node, cluster):
        return ["sh", "-c", {script!r} + "; exec sleep 999"]
"""
SCRIPT = (
    "exec >FOLDER/a.log 2>&1; printf 'decided 1 '; echo decided 2 y >FOLDER/b.log; sleep 0.2; echo x;"
    "echo decided 9 z >FOLDER/other.txt; cat FOLDER/a.log >FOLDER/b.log"
)


def run(folder, backend, script, pattern="*.log"):
    (folder / "learners.py").write_text(SYSTEM.format(script=script, pattern=pattern))
    plan = plan_for(PlanOptions(str(folder / "learners.py"), seed=1, kinds=(), duration_ns=SECOND))
    return execute(plan, folder / "store", backend=backend, report=False).directory


@pytest.mark.slow
@pytest.mark.parametrize("folder", [".", "/tmp"])
@pytest.mark.parametrize("backend", BACKENDS)
def test_lines_of_log_files_enter_the_log_and_the_grid(tmp_path, backend, folder):
    arguments = (tmp_path, backend, SCRIPT.replace("FOLDER", folder), f"{folder}/*.log")
    if (backend, folder) == ("boxes", "/tmp"):
        with pytest.raises(UserError, match="--backend virtual"):
            run(*arguments)
        return
    directory = run(*arguments)
    for file in Logs(directory).files:
        assert [line.text for line in file.lines] == ["decided 2 y", "decided 1 x", "decided 1 x"]
        assert re.search(r"\.\d{6} decided", file.parts[0].text())
    grid = slots(load(directory))
    assert (grid.compared, [row.name for row in grid.learners]) == (2, ["learner1", "learner2"])


@pytest.mark.slow
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="virtual time")
def test_partial_lines_of_two_processes_do_not_mix(tmp_path):
    directory = run(tmp_path, "virtual", "printf 'decided 1 '; sh -c 'echo decided 2 $$'; echo $$")
    child, parent = Logs(directory).files[0].lines
    assert (parent.text, child.text) == (f"decided 1 {parent.pid}", f"decided 2 {child.pid}")


@pytest.mark.parametrize(
    ("path", "pattern", "matches"),
    [
        ("/n1/a.log", "./*.log", True),
        ("/n1/logs/a.log", "*.log", False),
        ("/n1/logs/old/a.log", "**/*.log", True),
        ("/n1/a.log", "**/*.log", True),
        ("/tmp/a.log", "**/*.log", False),
        ("/n1/tmp/a.log", "/tmp/*.log", False),
    ],
)
def test_patterns_match_as_in_a_shell(path, pattern, matches):
    assert is_log_file(path, [pattern], "/n1") == matches


@pytest.mark.slow
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="virtual time")
def test_value_that_is_too_long_to_compare_does_not_pass(tmp_path):
    results = load(run(tmp_path, "virtual", "echo decided 1 x; printf 'decided 2 %06000000d\\n' $$")).results
    assert (results.verdict, results.checks[0].stats) == ("INCONCLUSIVE", {"unreadable": 2})
