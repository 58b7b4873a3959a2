"""When each value came into being: when the harness first offered it, or when the program printed its submission."""

import math
from collections import defaultdict
from functools import cached_property

from harness.checkers.case import Case
from harness.programs.consensus.checkers.printed_record import Step, record_of
from harness.programs.consensus.checkers.step_order.activity_timelines import ROUNDING_NS
from harness.programs.consensus.checkers.step_order.best_evidence import uncertainty_in
from harness.programs.consensus.checkers.step_order.uncertainty import Uncertainty


class Submissions:
    """A value that every node has refused was not submitted. A workload's command may be refused after it was logged."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self._record = record = record_of(case)
        self._steps = record.steps("submitted")
        self._agents = record.agents_like(self._steps)
        self._lines: dict[str, list[Step]] = defaultdict(list)
        for step in self._steps:
            self._lines[step.value].append(step)
        self._offered_ns: dict[str, float] = {}
        for request in record.requests if record.declared.has_load else ():
            if record.has_workload or not request.is_refused:
                first_offer_ns, _ = min([(request.time_ns, request.node), *request.refusals])
                self._offered_ns.setdefault(request.value, first_offer_ns - ROUNDING_NS)

    @cached_property
    def _uncertainty(self) -> Uncertainty:
        return uncertainty_in(self._case, self._agents, self._steps)

    def recorded_ns(self, value: str) -> float:
        """Infinite if nothing shows a submission."""
        return min([self._offered_ns.get(value, math.inf), *(step.time_ns for step in self._lines[value])])

    def earliest_ns(self, value: str) -> float:
        """The same, with allowance for a line that is late."""
        return min([self.recorded_ns(value), *(self._uncertainty.earliest_ns(step) for step in self._lines[value])])

    def is_recorded_before(self, value: str, decision: Step) -> bool:
        if self._offered_ns.get(value, math.inf) <= decision.time_ns:
            return True
        return any(not self._record.is_printed_before(decision.line, step.line) for step in self._lines[value])

    def why_may_precede(self, value: str, decision: Step) -> str:
        """Why it may have been submitted before the decision, although no earlier line says so. Empty if it cannot."""
        if not self._steps:
            return ""
        lines = self._lines[value]
        for step in lines:
            if self._may_be_late(step, decision):
                return self._uncertainty.why_late(step).about(step.agent)
        for agent in self._agents:
            for gap in self._uncertainty.gaps(agent):
                is_over = not lines or gap.until_ns < lines[0].time_ns  # after a restart, it may submit a value again
                if gap.has_replied and is_over and gap.known_ns <= decision.time_ns:
                    return gap.cause.about(agent)
        return ""

    def _may_be_late(self, submission: Step, decision: Step) -> bool:
        is_early_enough = self._uncertainty.earliest_ns(submission) <= decision.time_ns
        return is_early_enough and not self._uncertainty.keeps_order(decision, submission)
