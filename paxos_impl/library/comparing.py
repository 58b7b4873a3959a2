"""ComparingLearner: a learner that notices when a state machine is not deterministic.

Each learner keeps a running checksum of all results (``Applier.outcomes``), and sends it to the others a few times a
second while commands arrive. A learner stops if so many differ from it that it cannot be in a majority.
"""

from collections import deque
from collections.abc import Callable, Collection, Iterable

from paxos_impl.extensions.decrees import is_decree
from paxos_impl.learner import Learner
from paxos_impl.learning.tally import QuorumTest, Tally
from paxos_impl.messages import StateChecksum, Value
from paxos_impl.runtime.agent import ProtocolViolation
from paxos_impl.runtime.context import Context
from paxos_impl.state.sessions import StateMachine

SLOTS_KEPT = 4096
"""A peer that lags further behind is not compared until it has caught up."""
OPERATIONS_NAMED = 5


class ResultsDiffer(ProtocolViolation):
    """Replicas got different results, or states, from the same commands."""


class ComparingLearner(Learner):
    def __init__(self, context: Context, machine: StateMachine, make_tally: Callable[[QuorumTest], Tally]) -> None:
        super().__init__(context, machine, make_tally)
        self.recent: deque[tuple[int, int]] = deque(maxlen=SLOTS_KEPT)
        """(slot, checksum of the results up to it) of the latest slots."""
        self.ahead: dict[int, StateChecksum] = {}
        """Peer -> its checksum of a slot that has not been applied here yet."""
        self.agreed_slot: dict[int, int] = {}
        self.differences: dict[int, str] = {}
        """Peer -> where its results differ from this learner's."""
        self.may_stop = False
        self.on_timer("results", self.on_comparison_due)

    def learners(self) -> Collection[int]:
        return self.machine.members.latest if self.config.collapsed else self.config.learners

    def name_of(self, node: int) -> str:
        return f"r{node}" if self.config.collapsed else self.config.names[node]

    def on_applied(self, slot: int) -> None:
        self.recent.append((slot, self.applier.outcomes))
        super().on_applied(slot)
        if "results" not in self.context.timers:
            self.set_timer("results", self.config.heartbeat_ns)

    def restore(self, data: bytes) -> None:
        """Reads take no slot, so a restored state is compared without waiting for a command."""
        super().restore(data)
        self.recent.append((self.applier.applied, self.applier.outcomes))
        self.set_timer("results", self.config.heartbeat_ns)

    def on_comparison_due(self) -> None:
        if self.may_stop and self.is_outvoted() and self.on_outvoted():
            raise ResultsDiffer(self.describe_differences())
        for peer, checksum in list(self.ahead.items()):
            self.compare(peer, checksum)
        for peer in self.learners():
            if peer != self.node and not self.context.forgot:  # a newcomer must not outvote the members
                self.send(peer, StateChecksum(self.applier.applied, self.applier.outcomes))
        self.may_stop = False
        if self.is_outvoted():
            self.may_stop = self.on_outvoted()  # only at the next timer, when the peers have this checksum too
            self.set_timer("results", self.config.heartbeat_ns)

    def on_outvoted(self) -> bool:
        """Returns whether this learner must stop."""
        return True

    def forget_differences(self) -> None:
        """The checksum starts afresh, so earlier slots are no longer compared."""
        self.recent.clear()
        self.differences.clear()

    def on_state_checksum(self, source: int, message: StateChecksum) -> None:
        if source not in self.learners():
            return
        known_differences = len(self.differences)
        self.compare(source, message)
        if len(self.differences) > known_differences and "results" not in self.context.timers:
            self.set_timer("results", 0)

    def compare(self, peer: int, theirs: StateChecksum) -> None:
        if theirs.slot > self.applier.applied:
            self.ahead.setdefault(peer, theirs)
            return
        self.ahead.pop(peer, None)
        own = next((checksum for slot, checksum in reversed(self.recent) if slot == theirs.slot), None)
        if own == theirs.checksum:
            self.agreed_slot[peer] = theirs.slot
            self.differences.pop(peer, None)
        elif own is not None and peer not in self.differences:
            self.differences[peer] = self.describe_slots(self.agreed_slot.get(peer, 0) + 1, theirs.slot)
            self.trace("results_differ", None, theirs.slot, None, f"{self.name_of(peer)} {self.differences[peer]}")

    def is_outvoted(self) -> bool:
        learners = self.learners()
        agreeing = [learner for learner in learners if learner not in self.differences]
        return len(agreeing) <= len(learners) // 2

    def describe_slots(self, first: int, last: int) -> str:
        operations = name_operations(value for slot, value in self.chosen.decided.items() if first <= slot <= last)
        slots = f"slot {last}" if first == last else f"slots {first} to {last}"
        return f"in {slots}, whose operations were {operations}"

    def describe_differences(self) -> str:
        others = " and ".join(self.name_of(peer) for peer in sorted(self.differences))
        return (
            f"{self.name_of(self.node)} got other results than {others} {next(iter(self.differences.values()))}. "
            "Make sure that all nodes run the same code, and that no command uses the time, random numbers, "
            "the order of a set, or anything else outside the saved state"
        )


def name_operations(values: Iterable[Value]) -> str:
    commands = (command for value in values for command in value if not is_decree(command))
    operations = list(dict.fromkeys(repr(command.key) for command in commands if command.key))
    named = ", ".join(operations[:OPERATIONS_NAMED])
    if len(operations) > OPERATIONS_NAMED:
        named += " and others"
    return named or "internal, or no longer in the log"
