"""The state that all roles of one process share, and through which they have their effects."""

from collections.abc import Callable, Mapping
from typing import Any, Protocol

from paxos_impl.messages import Ballot, Value
from paxos_impl.runtime.config import Config
from paxos_impl.runtime.local_roles import LocalRoles
from paxos_impl.storage.gate import Gate
from paxos_impl.storage.log import Log
from paxos_impl.storage.marker import Marker
from paxos_impl.timing.choice import timing_for
from paxos_impl.timing.interface import Timing


class Trace(Protocol):
    """Records what an agent did. ``EVENT_KINDS`` of the harness's record lists the kinds and their fields."""

    def __call__(
        self, kind: str, ballot: Ballot | None = None, slot: int = 0, value: Value | None = None, extra: Any = None, /
    ) -> None: ...


class Context:
    """What the roles of one process share: configuration, log, gate, timing, timers, random stream, trace and clock."""

    def __init__(
        self, config: Config, log: Log, gate: Gate, draw: Callable[[], float], trace: Trace, incarnation: int
    ) -> None:
        self.config = config
        self.log = log
        self.gate = gate
        self.draw = draw
        self.trace = trace
        self.incarnation = incarnation
        self.forgot = ""
        """Why this node abstains: it may have forgotten promises or votes (``marker.py``).

        Empty if it does not abstain.
        """
        self.marker: Marker | None = None
        self.votes_from = 0
        """This node votes from this slot on. Earlier slots precede its readmission."""
        self.local = LocalRoles()
        self.planted: Mapping[Any, Any] = {}
        """Component class -> the subclass with a planted bug to use in its place (``parts.py``)."""
        self.now_ns = 0
        self.timers: dict[str, int] = {}
        self.timer_handlers: dict[str, Callable[[], None]] = {}
        self.discarded: list[object] = []
        """Compacted values, which ``Node`` frees a few at a time.

        Freeing a million commands at once takes 200 ms.
        """
        self.timing: Timing = timing_for(self)

    def discard(self, by_slot: dict[int, Any], floor: int) -> None:
        """Delete the entries of slots up to ``floor``."""
        self.discarded.extend(map(by_slot.pop, [slot for slot in by_slot if slot <= floor]))
