"""Steps and their uncertainty, written down by a test."""

from harness.programs.consensus.checkers.ballot_order import readings
from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.step_order.uncertainty import Cause, Uncertainty
from harness.record.log_lines import LogLine

[READING] = readings(list("123456789"))


def promise(agent, ballot, time_ns, instance="0"):
    return Step(LogLine(time_ns, agent, "promised"), agent, instance, str(ballot), "")


def vote(agent, ballot, time_ns, value="x", instance="0"):
    return Step(LogLine(time_ns, agent, "accepted"), agent, instance, str(ballot), value)


def decision(time_ns, value="x"):
    return Step(LogLine(time_ns, "L", "learned"), "L", "0", "", value)


class Given(Uncertainty):
    """``late``: step -> from when it can be known. ``unordered``: the agents whose lines have no order."""

    def __init__(self, gaps=(), late=(), lost=(), unordered=()):
        self._gaps = dict(gaps)
        self._late = dict(late)
        self._lost = lost
        self._unordered = unordered

    def earliest_ns(self, step):
        return self._late.get(step, step.time_ns)

    def may_be_lost(self, step):
        return step in self._lost

    def precedes(self, first, second):
        """Of the lines of one write, the votes come first."""
        is_printed_before = (first.time_ns, not first.value) < (second.time_ns, not second.value)
        return is_printed_before and first.agent not in self._unordered

    def gaps(self, agent):
        return self._gaps.get(agent, [])

    def why_late(self, step):
        return Cause.BUFFERED

    def why_unordered(self):
        return Cause.OVERLAP
