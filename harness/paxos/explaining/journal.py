"""What an observed replay has seen, up to the moment that is being explained. Times are those of the simulator."""

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from harness.paxos.explaining.branches import Branch, Path
from harness.paxos.explaining.source import Stack
from harness.paxos.explaining.waits import Wait
from harness.record.results import Violation
from paxos_impl.messages import FIRST_CLIENT_ADDRESS

MAX_ENTRIES = 200_000
"""Only the last so many turns, and as many actions, are kept."""

TurnKind = Literal["message", "timer", "recovery", "sync", "batch"]
ActionKind = Literal["trace", "send", "write", "sync_begun", "sync_ended", "raise", "clear_timer"]


@dataclass(eq=False, slots=True)
class Turn:
    """One call of an agent's handler: for a message, a timer, its recovery, the end of a sync or that of a batch."""

    number: int
    """The same in every replay of the plan."""
    time_ns: int
    agent: int
    incarnation: int
    kind: TurnKind
    subject: Any = None
    """The message, or the name of the timer."""
    source: int = -1
    actions: list[Action] = field(default_factory=list)
    path: Path | None = None
    """Only if the replay was asked to follow this turn."""

    def sends(self) -> list[Action]:
        return [action for action in self.actions if action.kind == "send"]


@dataclass(eq=False, slots=True)
class Action:
    """Something that an agent or a client did."""

    time_ns: int
    agent: int
    kind: ActionKind
    subject: Any
    """The ``AgentEvent``, message, log record, exception, or name of the timer."""
    stack: Stack = ()
    turn: Turn | None = None
    branches_before: int = 0
    """How many branches of the turn's path precede it."""
    target: int = -1
    left_ns: int | None = None
    """When a message passed the send barrier; None if it has not."""
    arrivals_ns: Sequence[int] = ()
    """When its copies reach the target; empty if the network lost it."""


class Journal:
    def __init__(self, names: Sequence[str]) -> None:
        self.names = names
        self.turns: deque[Turn] = deque(maxlen=MAX_ENTRIES)
        self.actions: deque[Action] = deque(maxlen=MAX_ENTRIES)
        self.blamed: list[tuple[Violation, Action]] = []
        """The actions during which the simulator found a violation."""
        self.waits: list[Wait] = []
        """What the agents waited for at the end."""
        self.to_follow: set[int] = set()
        """The turns whose path was asked for, but is not known. A further replay can follow them."""

    def name(self, address: int) -> str:
        if address >= FIRST_CLIENT_ADDRESS:
            return "the client"
        return self.names[address] if 0 <= address < len(self.names) else f"node {address}"

    def path_of(self, turn: Turn | None) -> Path:
        """Empty, unless the replay has followed the turn."""
        if turn is None:
            return Path()
        if turn.path is None:
            self.to_follow.add(turn.number)
        return turn.path or Path()

    def branches_before(self, action: Action) -> list[Branch]:
        return self.path_of(action.turn).branches[: action.branches_before]

    def latest(self, kind: ActionKind, agent: int | None = None, before: Action | None = None) -> Iterator[Action]:
        """The actions of a kind, the latest first."""
        is_reached = before is None
        for action in reversed(self.actions):
            if is_reached and action.kind == kind and agent in (None, action.agent):
                yield action
            is_reached = is_reached or action is before

    def latest_turns(self, kind: TurnKind, agent: int | None = None) -> Iterator[Turn]:
        return (turn for turn in reversed(self.turns) if turn.kind == kind and agent in (None, turn.agent))

    def handling_of(self, send: Action) -> Turn | None:
        """The turn in which the target first handled this message."""
        found = None
        for turn in self.latest_turns("message", send.target):
            if turn.time_ns < send.time_ns:
                break
            if turn.subject is send.subject:
                found = turn
        return found
