"""Everything that timing can see of the protocol, and ask it to do.

The properties are read-only, and no view leads to the log, to the acceptor's state, or to the value of a proposal.
The actions repeat a request or begin an election, which Paxos tolerates however often it happens.
The type checker holds the package to these views.
"""

from collections.abc import Callable, Collection, Mapping
from typing import Any, NamedTuple, Protocol

from paxos_impl.messages import AnyMessage, Ballot
from paxos_impl.runtime.config import Config


class ProcessView(Protocol):
    timers: dict[str, int]
    timer_handlers: dict[str, Callable[[], None]]

    @property
    def config(self) -> Config: ...
    @property
    def now_ns(self) -> int: ...
    @property
    def incarnation(self) -> int: ...
    @property
    def draw(self) -> Callable[[], float]: ...
    @property
    def gate(self) -> GateView: ...
    @property
    def local(self) -> LearnerView: ...
    @property
    def planted(self) -> Mapping[Any, Any]: ...


class GateView(Protocol):
    """Timing may drop or copy a message, as the network may. What it sends waits at the send barrier too."""

    admits: Callable[[int, AnyMessage], bool] | None
    on_send: Callable[[int, AnyMessage], None] | None

    def send(self, target: int, message: AnyMessage) -> None: ...


class AgentView(Protocol):
    handlers: dict[type, Callable[[int, Any], None]]

    @property
    def incarnations(self) -> Mapping[int, int]: ...
    def receive(self, source: int, incarnation: int, message: AnyMessage) -> None:
        """Deliver a message that has come through a relay."""


class LearnerView(Protocol):
    def learned(self) -> int | None: ...
    def is_saving_large_state(self) -> bool: ...


class ProposerView(Protocol):
    """``election`` and ``followers`` are created after the timing.

    Only a leader may be asked for a heartbeat, and only a follower to take over.
    """

    @property
    def leadership(self) -> LeadershipView: ...
    @property
    def slots(self) -> SlotsView: ...
    @property
    def quorums(self) -> QuorumsView: ...
    @property
    def requests(self) -> RequestsView: ...
    @property
    def election(self) -> ElectionView: ...
    @property
    def followers(self) -> FollowersView: ...
    @property
    def heartbeat_due_ns(self) -> int: ...
    def repeat_accepts(self) -> None: ...
    def send_heartbeat(self) -> None: ...
    def set_heartbeat_timer(self) -> None: ...
    def take_over(self) -> None: ...


class LeadershipView(Protocol):
    @property
    def state(self) -> str: ...
    @property
    def ballot(self) -> Ballot: ...
    @property
    def leader_ballot(self) -> Ballot: ...


class ElectionView(Protocol):
    @property
    def wait_ns(self) -> int: ...
    @property
    def waiting_since_ns(self) -> int | None: ...
    @property
    def resigned(self) -> Ballot: ...
    def is_poll_current(self) -> bool: ...
    def begin_poll(self) -> None: ...
    def send_pre_votes(self, acceptors: Collection[int]) -> None: ...
    def await_leader(self) -> None: ...
    def campaign_after(self, delay_ns: int) -> None: ...
    def check_disk(self, since_ns: int) -> None: ...


class QuorumsView(Protocol):
    def electors(self) -> Collection[int]: ...
    def could_elect(self, nodes: set[int]) -> bool: ...


class FollowersView(Protocol):
    @property
    def beat(self) -> int: ...
    @property
    def heard_ns(self) -> Mapping[int, int]: ...
    def quorum_heard_ns(self) -> int: ...


class RequestsView(Protocol):
    batch_bytes: int
    """Commands beyond this size wait for the next slot."""

    @property
    def retried_ns(self) -> int: ...
    def are_learners_awaited(self) -> bool: ...


class SlotsView(Protocol):
    @property
    def commit(self) -> int: ...
    @property
    def proposals(self) -> Mapping[int, InFlight]: ...
    def next_to_propose(self) -> int: ...


class InFlight(Protocol):
    """A proposal. Only timing uses ``beat`` and ``losses``."""

    beat: int
    losses: int

    @property
    def sent_ns(self) -> int: ...
    @property
    def size_bytes(self) -> int: ...
    @property
    def accepted_by(self) -> Collection[int]: ...


class Refusal(NamedTuple):
    """A server has refused an attempt of a client."""

    source: int
    leader: int
    """The leader that it named, or ``NO_NODE``."""
    is_local_read: bool
    attempts: int
    refused: int
    """How many attempts at this request were refused, including this one."""
    is_leader_busy: bool
    """The leader has no room for the request, so it is not working on an earlier attempt either."""
