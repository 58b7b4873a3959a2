"""The tracer, which tells the scheduler of each step, finds the same steps in a line as the checks do later."""

from unittest.mock import Mock

import pytest

from harness.programs.consensus.checkers.printed_record import ConsensusRecord
from harness.programs.consensus.system import Declaration
from harness.programs.virtual.tracer.printed_steps import StepFinder
from harness.record.log_lines import Logs

VOTE = r"vote (?P<instance>\w+) (?P<ballot>\S+) (?P<value>\S+)"


@pytest.mark.parametrize(
    ("pattern", "printed"),
    [
        (VOTE, b"vote 007 (3,1) x vote 0x8 (3,1) y\n"),
        (VOTE + r"\n", b"vote 7 3 x\n"),
        ("^" + VOTE + "$", b"\xef\xbb\xbf\x1b[2Kvote 7 3 x\r\n"),
        (VOTE, b"vote 7 3 \xfc\n"),
        (r"vote (?P<instance>\d+) (?P<ballot2>\d+)/(?P<ballot>\d+) (?P<value>.*)", b"vote 7 1/3 a\x0cb\n"),
        (r"(?P<instance>\d+) (?P<ballot>\d+) (?P<value>\w+)", b"7 3 x (took 1 20 ms)\n"),
    ],
)
def test_scheduler_and_checks_read_the_same_steps(pattern, printed, tmp_path):
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs" / "n1.1.log").write_bytes(b"    1.000000 " + printed)
    record = ConsensusRecord(Declaration({"n1": ""}, learned="", accepted=pattern), Logs(tmp_path), tmp_path, 0)
    checked = [(step.instance, step.ballot, step.value) for step in record.steps("accepted")]
    finder = StepFinder(Mock(watched=frozenset()), Mock(), {"accepted": pattern})
    finder.read(0, printed)
    assert checked
    assert [(step.instance, step.ballot, step.value) for step in finder.take()] == checked
