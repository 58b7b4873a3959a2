"""ComparingLearner: a learner that notices when a state machine is not deterministic.

Each learner keeps a running checksum of all results (``Applier.outcomes``), and sends it to the others a few times a
second while commands arrive. A learner stops if so many differ from it that it cannot be in a majority.
"""

from collections import deque
from collections.abc import Callable

from paxos_impl.agent import Context, ProtocolViolation
from paxos_impl.learner import Learner
from paxos_impl.messages import StateChecksum, Value
from paxos_impl.sessions import StateMachine
from paxos_impl.tally import QuorumTest, Tally

SLOTS_KEPT = 4096
"""A peer that lags further behind is not compared until it has caught up."""
OPERATIONS_NAMED = 5


class ResultsDiffer(ProtocolViolation):
    """Replicas got different results from the same commands."""


class ComparingLearner(Learner):
    def __init__(self, context: Context, machine: StateMachine, make_tally: Callable[[QuorumTest], Tally]) -> None:
        super().__init__(context, machine, make_tally)
        self.peers = [learner for learner in self.config.learners if learner != self.node]
        self.recent: deque[tuple[int, int, Value]] = deque(maxlen=SLOTS_KEPT)
        """(slot, checksum of the results up to it, its commands) of the latest slots."""
        self.ahead: dict[int, StateChecksum] = {}
        """Peer -> its checksum of a slot that has not been applied here yet."""
        self.agreed_slot: dict[int, int] = {}
        self.differences: dict[int, str] = {}
        """Peer -> where its results differ from this learner's."""
        self.may_stop = False
        self.on_timer("results", self.on_comparison_due)

    def on_applied(self, slot: int) -> None:
        self.recent.append((slot, self.applier.outcomes, self.chosen.decided[slot]))
        super().on_applied(slot)
        if "results" not in self.context.timers:
            self.set_timer("results", self.config.heartbeat_ns)

    def on_comparison_due(self) -> None:
        if self.may_stop and self.is_outvoted():
            raise ResultsDiffer(self.describe_differences())
        for peer, checksum in list(self.ahead.items()):
            self.compare(peer, checksum)
        for peer in self.peers:
            self.send(peer, StateChecksum(self.applier.applied, self.applier.outcomes))
        self.may_stop = self.is_outvoted()  # only at the next timer, when the peers have this checksum too
        if self.may_stop:
            self.set_timer("results", self.config.heartbeat_ns)

    def on_state_checksum(self, source: int, message: StateChecksum) -> None:
        if source not in self.peers:
            return
        self.compare(source, message)
        if self.is_outvoted() and "results" not in self.context.timers:
            self.set_timer("results", 0)

    def compare(self, peer: int, theirs: StateChecksum) -> None:
        if theirs.slot > self.applier.applied:
            self.ahead.setdefault(peer, theirs)
            return
        self.ahead.pop(peer, None)
        own = next((checksum for slot, checksum, _ in reversed(self.recent) if slot == theirs.slot), None)
        if own == theirs.checksum:
            self.agreed_slot[peer] = theirs.slot
            self.differences.pop(peer, None)
        elif own is not None and peer not in self.differences:
            self.differences[peer] = self.describe_slots(self.agreed_slot.get(peer, 0) + 1, theirs.slot)
            self.trace("results_differ", None, theirs.slot, None, f"{self.config.names[peer]} {self.differences[peer]}")

    def is_outvoted(self) -> bool:
        learners = len(self.config.learners)
        return learners - len(self.differences) <= learners // 2

    def describe_slots(self, first: int, last: int) -> str:
        commands = (command for slot, _, value in self.recent if first <= slot <= last for command in value)
        operations = list(dict.fromkeys(repr(command.key) for command in commands if command.key))
        named = ", ".join(operations[:OPERATIONS_NAMED])
        if len(operations) > OPERATIONS_NAMED:
            named += " and others"
        return f"in slots {first} to {last}, whose operations were {named or 'internal'}"

    def describe_differences(self) -> str:
        names = self.config.names
        others = " and ".join(names[peer] for peer in sorted(self.differences))
        return (
            f"{names[self.node]} got other results than {others} {next(iter(self.differences.values()))}. "
            "Make sure that apply does not use the time, random numbers or the order of a set, "
            "and that snapshot and restore cover the whole state"
        )
