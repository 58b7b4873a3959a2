"""How far an acceptor's printed lines can be trusted, given the faults that were injected.

A print is not atomic with the step that it reports. The two may be a *margin* of running time apart, in either order. So
a crash may lose a step that was printed, or the line of a step that is on the disk.
"""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from harness.checkers.blackbox.facts import node_of
from harness.checkers.case import Case
from harness.checkers.consensus.lives import crash_times
from harness.checkers.consensus.record import ConsensusRecord, Step
from harness.checkers.recording import Recording
from harness.record.periods import Period, merged
from nemesis.faults import KINDS, Trait, has_trait
from nemesis.plan import MILLISECOND, SECOND

VIRTUAL_MARGIN_NS = 50 * MILLISECOND
REAL_MARGIN_NS = 2 * SECOND


@dataclass
class Doubts:
    margin_ns: int
    crashes_ns: dict[str, list[int]] = field(default_factory=dict)
    """Acceptor -> when it may have crashed or ended."""
    holds: dict[str, list[Period]] = field(default_factory=dict)
    """Acceptor -> the disjoint periods in which it may have stood still, in order."""
    never_restarted: set[str] = field(default_factory=set)
    """These cannot act as if they had forgotten a step, so each of their lines counts."""

    def margin_end_ns(self, acceptor: str, time_ns: int) -> int:
        """When the acceptor has certainly run for the margin, from this time on."""
        end_ns = time_ns + self.margin_ns
        for from_ns, until_ns in self.holds.get(acceptor, ()):
            if from_ns <= end_ns and until_ns > time_ns:
                end_ns += until_ns - max(from_ns, time_ns)
        return end_ns

    def may_be_lost(self, step: Step) -> bool:
        """Whether a crash may have come before the step was stored or sent."""
        if step.agent in self.never_restarted:
            return False
        end_ns = self.margin_end_ns(step.agent, step.time_ns)
        from_ns = step.time_ns - self.margin_ns  # in real time, the last line is stamped after the kill
        return any(from_ns <= crash_ns <= end_ns for crash_ns in self.crashes_ns.get(step.agent, ()))

    def may_have_acted(self, acceptor: str, by_ns: int, printed_ns: Iterable[int]) -> bool:
        """Whether it may have taken a step by then. ``printed_ns``: when it printed such steps."""
        end_ns = self.margin_end_ns(acceptor, by_ns)
        return any(time_ns <= end_ns for time_ns in (*self.crashes_ns.get(acceptor, ()), *printed_ns))


def doubts_in(case: Case, record: ConsensusRecord, acceptors: dict[str, str], steps: list[Step]) -> Doubts:
    """``acceptors``: agent -> node. The end of the run counts as a crash."""
    run = Recording(case)
    holds: dict[str, list[Period]] = defaultdict(list)
    for fault in run.faults:
        if KINDS[fault.kind].device != "link" and not has_trait(fault.kind, Trait.CRASHES):
            for target in fault.nodes:
                holds[node_of(target)].append((fault.start_ns, fault.end_ns))
    doubts = Doubts(REAL_MARGIN_NS if record.declared.is_real_time else VIRTUAL_MARGIN_NS)
    for acceptor, node in acceptors.items():
        lines = [step.line for step in steps if step.agent == acceptor]
        doubts.crashes_ns[acceptor] = [*crash_times(case, node, lines), case.ended_ns - case.started_ns]
        doubts.holds[acceptor] = merged(holds[node])
        is_respawned = bool(lines) and lines[-1].time_ns > doubts.crashes_ns[acceptor][0]
        if not is_respawned and all(file.incarnation == 1 for file in case.logs.files if file.node == node):
            doubts.never_restarted.add(acceptor)
    return doubts
