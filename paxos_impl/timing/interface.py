"""The interface between the protocol and its timing. ``fixed.py`` and ``adaptive.py`` implement it.

No answer can break agreement. A bad one can only keep the cluster from making progress.
A method whose name begins with ``on_`` reports an event, and the others ask a question.
Timing may react to an event with one of the actions in ``views.py``. It may ignore those that are not abstract.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection
from typing import Any

from paxos_impl.messages import AnyMessage, Prepare, Promise
from paxos_impl.timing.views import AgentView, InFlight, ProposerView, Refusal

NEVER_NS = -(1 << 62)
"""The timestamp of something that has not happened."""
FLIGHT_BYTES = 1 << 18
"""No new slot is started while the values in flight have this many bytes."""
QUICK_REDIRECTS = 2
"""How many refusals a client follows without a pause. After more, servers may be redirecting to each other."""


class Timing(ABC):
    """The timing of one process, which its roles find in ``Context.timing``."""

    on_arrival: Callable[[int, AnyMessage], None] | None = None
    """While this is set, it gets each message that arrives, with its sender."""

    # -- for the roles ------------------------------------------------------------------------------------------------

    @abstractmethod
    def for_proposer(self, proposer: ProposerView) -> ProposerTiming: ...

    @abstractmethod
    def is_sign_of_life(self, is_latest: bool) -> bool:
        """Whether a leader's message postpones the next election. A duplicate or overtaken one is not the latest."""

    @abstractmethod
    def leader_is_missed_ns(self, heard_ns: int, promised_ns: int, has_resigned: bool) -> int:
        """When an acceptor begins to grant pre-votes, given when it last heard a leader and made a promise."""

    @abstractmethod
    def may_send_promise(self, candidate: int, request: Prepare, pages: list[Promise]) -> bool:
        """Whether to send this answer. If it is left out, the candidate asks again."""

    @abstractmethod
    def catch_up_wait_ns(self, unanswered: int, expects_little: bool) -> int:
        """How long a learner waits for missing values, after that many unanswered requests."""

    @abstractmethod
    def sync_ns(self) -> int:
        """How long a sync of this node usually takes; 0 if that is unknown."""

    @abstractmethod
    def needs_sync(self, waiting_since_ns: int) -> bool:
        """Whether a waiting role should repeat a record in its log, so that another sync can be timed."""

    @abstractmethod
    def has_spare_sync(self) -> bool:
        """Whether now is a good time for a sync that no message waits for."""

    # -- for the node -------------------------------------------------------------------------------------------------

    def on_agent_created(self, agent: AgentView) -> None:
        """The timing may add handlers for its own messages."""

    def on_sync_begin(self, now_ns: int) -> None: ...

    def on_sync_end(self, now_ns: int) -> None: ...

    def on_slow_work(self, length_ns: int) -> None:
        """Executing commands has blocked this node for that long."""

    def on_clock_set_back(self, by_ns: int) -> None: ...


class ProposerTiming(ABC):
    """When a proposer repeats a Prepare and sends heartbeats, and how long it waits for its peers."""

    election: ElectionTiming
    proposals: ProposalTiming
    handlers: dict[type, Callable[[int, Any], None]]
    """The handlers of the timing's own messages."""

    @abstractmethod
    def allowance_ns(self, since_ns: int, for_acceptors: bool = True) -> int:
        """How much longer than an election timeout a wait may last, if it began at ``since_ns``."""

    @abstractmethod
    def excuses_pause(self) -> bool:
        """Whether a leader whose heartbeat is late may subtract that time from the silence of its peers."""

    @abstractmethod
    def prepare_interval_ns(self) -> int: ...

    @abstractmethod
    def acceptors_to_ask_again(self) -> Collection[int]:
        """Those that get the Prepare again now, unless they have promised."""

    @abstractmethod
    def on_heartbeat_due(self) -> None: ...

    def left_out_of_heartbeat(self) -> Collection[int]:
        """The agents that do not get the heartbeat that is being sent."""
        return ()

    def on_leading(self, phase_1_ns: int) -> None: ...

    def on_request(self) -> None: ...

    def on_heartbeat_sent(self, beat: int) -> None: ...

    def on_heartbeat_reply(self, source: int, beat: int) -> None: ...

    def on_other_candidate(self) -> None: ...

    def on_clock_set_back(self, by_ns: int) -> None: ...


class ElectionTiming(ABC):
    """When a proposer campaigns."""

    free_failures: int
    """The backoff begins after this many lost elections in a row."""
    backs_off_after_leading: bool
    """Whether a lost leadership counts as a lost election."""

    @abstractmethod
    def timeout_ns(self) -> int:
        """A new, random time to wait for a leader."""

    @abstractmethod
    def extends_wait(self) -> bool:
        """Whether to keep waiting although the timeout has passed. If so, the timer "election" has been set again."""

    @abstractmethod
    def on_poll_due(self) -> None:
        """The node may campaign, so it is time to ask for pre-votes."""

    def on_no_leader(self) -> None:
        """The node has just started, or its leader has resigned."""

    def on_resigned(self) -> None:
        """This node has stopped leading, and the others need not wait for it."""


class ProposalTiming(ABC):
    """When a leader opens the next slot, and repeats an Accept."""

    @abstractmethod
    def has_room(self, bytes_in_flight: int) -> bool:
        """Whether another slot may begin now."""

    @abstractmethod
    def slots_to_repeat(self) -> list[int]: ...

    @abstractmethod
    def on_retransmit_due(self) -> None: ...

    def on_sent(self, proposal: InFlight) -> None: ...

    def on_window_filled(self) -> None: ...

    def on_chosen(self, slot: int, proposal: InFlight) -> None: ...


class ClientTiming(ABC):
    """When a client repeats a request."""

    awaited_until_ns: dict[int, int]
    """Each server or reader that has not answered its attempt, and when it may be asked again."""
    asked_ns = 0
    """When the leader was first asked for the current operation."""

    def is_awaited(self, server: int, now_ns: int) -> bool:
        return self.awaited_until_ns.get(server, now_ns) > now_ns

    @abstractmethod
    def wait_for_server_ns(self, server: int, now_ns: int) -> int:
        """How long to wait for the answer to the request that has just been sent."""

    @abstractmethod
    def wait_for_reader_ns(self, reader: int, now_ns: int) -> int:
        """The same for a local read."""

    @abstractmethod
    def pause_ns(self, refusal: Refusal, now_ns: int) -> int | None:
        """How long to wait before the next attempt. None keeps the deadline, because another attempt may succeed."""

    def on_first_attempt(self, now_ns: int) -> None:
        self.asked_ns = now_ns

    def on_retry_due(self) -> None: ...

    def on_success(self, leader: int, now_ns: int) -> None: ...

    def on_leader_found(self) -> None:
        """Another session of this client knows the leader."""
