"""Agent: the common base of proposer, acceptor, learner and replica.

An agent handles one event at a time (a message or a timer) and collects the effects in its context (``context.py``):
messages to send, records to append to the log, timers and trace events. It never reads a clock, and takes random
numbers only from the stream it is given.

The proposer and the learner are made of parts (``component.py``), which share the context of their role.

Rules that all roles share live here: the order of ballots, what counts as a quorum, and which messages are outdated.
"""

from collections.abc import Callable, Collection
from typing import Any, Concatenate

from paxos_impl.messages import AnyMessage, Ballot
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context
from paxos_impl.storage.log import AnyRecord, Checkpoint

Handler = Callable[[int, Any], None]


class ProtocolViolation(Exception):
    """An agent saw two values chosen in one slot. It stops rather than overwrite one."""


class Agent(Component):
    """Base of every role. The roles of one process share one context."""

    role = "agent"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.quorum_size = context.config.quorum
        self.handlers: dict[type, Handler] = {}
        self.incarnations: dict[int, int] = {}
        """Sender -> its latest incarnation."""

    def make[**Arguments, Part: Component](
        self, part: Callable[Concatenate[Context, Arguments], Part], *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Part:
        """Make a part of this role, or the planted bug that replaces it."""
        made: Part = self.context.planted.get(part, part)(self.context, *args, **kwargs)
        return made

    # -- events -------------------------------------------------------------------------------------------------------

    def receive(self, source: int, incarnation: int, message: AnyMessage) -> None:
        """Handle one message. A message for which this role has no handler is ignored."""
        if self.is_stale(source, incarnation):
            self.trace("stale", None, 0, None, source)
            return
        self.incarnations[source] = incarnation
        handler = self.handlers.get(type(message))
        if handler is not None:
            handler(source, message)

    def fire_timers(self) -> None:
        """Run every timer that is due, in order of name."""
        now_ns = self.context.now_ns
        timers = self.context.timers
        for name in sorted([name for name, at_ns in timers.items() if at_ns <= now_ns]):
            if name in timers and timers[name] <= now_ns:  # an earlier handler may have cleared or moved it
                del timers[name]
                self.context.timer_handlers[name]()

    def start(self) -> None:
        """Recovery is over: set the first timers."""

    def recover(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        """Restore what earlier incarnations logged."""

    def flush(self) -> None:
        """Called after a batch of events, to send messages that cover the whole batch."""

    def rest(self) -> None:
        """Do the postponed work that no other process is waiting for."""

    def on_checkpoint_durable(self, slot: int) -> None:
        """A checkpoint that covers ``slot`` survives a power cut from now on."""

    def on_clock_set_back(self, by_ns: int) -> None:
        """The clock was set back by ``by_ns``: shift all stored timestamps accordingly. Timers are already shifted."""

    # -- what a host can observe --------------------------------------------------------------------------------------

    def applied_slot(self) -> int:
        """Every slot up to this was applied here; 0 for roles without state."""
        return 0

    def state_digest(self) -> int | None:
        """Checksum of state and sessions after ``applied_slot``; None for roles without state."""
        return None

    # -- rules --------------------------------------------------------------------------------------------------------

    def precedes(self, first: Ballot, second: Ballot) -> bool:
        """Ballots are totally ordered: by round, then by the node that owns them (PTP section 2.1, B1)."""
        return first < second

    def is_quorum(self, members: Collection[int]) -> bool:
        """Any two quorums intersect: a majority of the acceptors, each counted once (PTP section 2.1, B2)."""
        return len(members) >= self.quorum_size

    def is_stale(self, source: int, incarnation: int) -> bool:
        """Whether the message predates its sender's latest restart.

        If so it is dropped: the sender may have forgotten it.
        """
        return incarnation < self.incarnations.get(source, 0)


def slots_above(slots: Collection[int], floor: int) -> list[int]:
    """The slots above ``floor``, sorted. Filtering first avoids sorting the whole log."""
    return sorted([slot for slot in slots if slot > floor])
