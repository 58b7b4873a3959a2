"""Chooses the best evidence that a run has for the order of its steps."""

from weakref import WeakKeyDictionary

from harness.checkers.case import Case
from harness.programs.consensus.checkers.printed_record import Step, record_of
from harness.programs.consensus.checkers.step_order.activity_timelines import Timelines
from harness.programs.consensus.checkers.step_order.from_activity import ActivityUncertainty
from harness.programs.consensus.checkers.step_order.from_time_margins import MarginUncertainty
from harness.programs.consensus.checkers.step_order.uncertainty import Uncertainty
from harness.record.activity import read_activity

_TIMELINES: WeakKeyDictionary[Case, Timelines] = WeakKeyDictionary()


def timelines_of(case: Case) -> Timelines:
    if case not in _TIMELINES:
        _TIMELINES[case] = Timelines(read_activity(case.run.directory), case.started_ns)
    return _TIMELINES[case]


def uncertainty_in(case: Case, agents: dict[str, str], steps: list[Step]) -> Uncertainty:
    """``agents``: agent -> node, for all of one kind, such as the acceptors. ``steps``: all that they have printed."""
    timelines = timelines_of(case)
    moments = {step: moment for step in steps if (moment := timelines.moment_of(step.line)) is not None}
    if not timelines.is_complete or not all(map(moments.__contains__, steps)):
        return MarginUncertainty(case, agents, steps)
    return ActivityUncertainty(record_of(case), timelines, agents, moments)
