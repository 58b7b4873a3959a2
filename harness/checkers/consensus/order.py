"""Chooses the best evidence that a run has for the order of its steps."""

from weakref import WeakKeyDictionary

from harness.checkers.case import Case
from harness.checkers.consensus.doubts import Doubts
from harness.checkers.consensus.margins import Margins
from harness.checkers.consensus.observations import Observations
from harness.checkers.consensus.record import Step, record_of
from harness.checkers.consensus.timelines import Timelines
from harness.record.activity import read_activity

_TIMELINES: WeakKeyDictionary[Case, Timelines] = WeakKeyDictionary()


def doubts_in(case: Case, agents: dict[str, str], steps: list[Step]) -> Doubts:
    """``agents``: agent -> node, for all of one kind, such as the acceptors. ``steps``: all that they have printed."""
    if case not in _TIMELINES:
        _TIMELINES[case] = Timelines(read_activity(case.run.directory), case.started_ns)
    timelines = _TIMELINES[case]
    moments = {step: moment for step in steps if (moment := timelines.moment_of(step.line)) is not None}
    if not timelines.is_complete or len(moments) < len(set(steps)):
        return Margins(case, agents, steps)
    return Observations(record_of(case), timelines, agents, moments)
