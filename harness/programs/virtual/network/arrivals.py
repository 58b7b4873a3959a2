"""The last moment of each message between two agents, in a run whose faults follow the printed steps.

A partition with ``in_flight`` acts here, so that it also stops the messages that were sent before it began. This is also
where the harness learns whom an agent is answering, without reading any message.
"""

from collections.abc import Callable
from typing import Any, Protocol

import msgspec

from nemesis.faults.active_links import LinkRules, Links
from nemesis.faults.messages import CLIENTS
from nemesis.faults.partition import Cut
from nemesis.triggers.printed_steps import Party

WireRow = list[Any]
"""A message in the record: its kind, the times at which it was sent and has arrived, and more."""
ARRIVAL = 2
Senders = tuple[Party, ...]
Deliver = Callable[[Any, WireRow | None], None]
"""It gets a message's content, and its row if it has one."""
_LaneKey = tuple["Endpoint", "Endpoint", object]


class _Scheduler(Protocol):
    """It keeps this file out of the kernel's cycle of types."""

    now: int

    def at(self, time_ns: int, action: Callable[..., None], *arguments: Any) -> None: ...


class Endpoint:
    """A party, and whom it is answering."""

    __slots__ = ("_arrivals", "_may_reply", "has_received", "is_node", "party", "senders")

    def __init__(self, arrivals: Arrivals, party: Party) -> None:
        self._arrivals = arrivals
        self.party = party
        self.is_node = party.node != CLIENTS
        self.senders: Senders = ()
        """Who sent its latest message, and who had last sent one to that sender. Empty if it was its own."""
        self.has_received = False
        self._may_reply = False

    def note_sent(self) -> Senders:
        """Returns what ``note_received`` needs."""
        if not self.is_node:
            return ()
        if self._may_reply:
            self._may_reply = False
            self._arrivals.on_reply(self.party)
        return (self.party, self.senders[0]) if self.senders else (self.party,)

    def note_received(self, senders: Senders, is_certain: bool = True) -> None:
        if not senders or senders[0] is self.party:
            self.senders = ()
        else:
            self.senders = senders
            self._may_reply |= is_certain
        self.has_received = is_certain


class _Held(msgspec.Struct):
    messages: list[tuple[Lane, Any, WireRow | None, Senders | None, bool]] = []
    """Each with the arguments of ``Lane.arrive``."""
    cut: Cut | None = None
    """The partition that holds them. None once they are about to go on."""


class Lane:
    """Carries messages from one party to another. Lanes with the same ends and ``connection`` keep a common order.

    Datagrams have no connection. Their socket notes their sender, at the more exact moment when they are read.
    """

    __slots__ = ("_arrivals", "_deliver", "_rules", "_shows_sender", "is_lost", "key", "source", "target")

    def __init__(
        self, arrivals: Arrivals, source: Endpoint, target: Endpoint, deliver: Deliver, connection: object = None
    ) -> None:
        self._arrivals = arrivals
        self.source = source
        self.target = target
        self.key: _LaneKey = (source, target, connection)
        self._deliver = deliver
        self._rules = arrivals.rules_between(source.party, target.party)
        self._shows_sender = connection is not None and source is not target
        self.is_lost: Callable[[bool], bool] | None = None
        """For TCP: whether a message can no longer arrive, given whether a partition has dropped it."""

    def send(self, arrives_ns: int, content: Any, row: WireRow | None) -> None:
        """A packet without data has no ``row``."""
        senders = self.source.note_sent() if row is not None and self._shows_sender else None
        self._arrivals.scheduler.at(arrives_ns, Lane.arrive, self, content, row, senders, False)

    def arrive(self, content: Any, row: WireRow | None, senders: Senders | None, was_dropped: bool) -> None:
        arrivals = self._arrivals
        if self._rules.cuts or arrivals.held:
            cut = self._stopping_cut() if self._rules.cuts else None
            if cut is not None or self.key in arrivals.held:
                self._stop(cut, content, row, senders, was_dropped)
                return
        if self.is_lost is not None and self.is_lost(was_dropped):
            if row is not None:
                row[ARRIVAL] = None
            return
        if row is not None:
            row[ARRIVAL] = arrivals.scheduler.now
        if senders is not None:
            self.target.note_received(senders)
        self._deliver(content, row)

    def _stopping_cut(self) -> Cut | None:
        self._rules.count_arrival()
        cut = self._rules.cut_between(self.source.party.pid, self.target.party.pid)
        return None if cut is not None and cut.window_ns and self._arrivals.is_past_window(cut) else cut

    def _stop(
        self, cut: Cut | None, content: Any, row: WireRow | None, senders: Senders | None, was_dropped: bool
    ) -> None:
        """Without a ``cut``, the message waits behind earlier ones."""
        if row is not None:
            row[ARRIVAL] = None
        if cut is not None:
            _, _, connection = self.key
            is_kept = cut.holds or connection is not None  # a stream sends again what was lost, as soon as it can
            cut.count_stopped(is_held=is_kept)
            if not is_kept:
                return
            was_dropped |= not cut.holds
        held = self._arrivals.held.get(self.key)
        if held is None:
            held = self._arrivals.held[self.key] = _Held()
        held.messages.append((self, content, row, senders, was_dropped))
        held.cut = cut or held.cut


class OpenLane:
    """In place of a ``Lane`` in a run without ``Arrivals``, where nothing stops a message once it is sent."""

    __slots__ = ("_deliver", "_scheduler")

    def __init__(self, scheduler: _Scheduler, deliver: Deliver) -> None:
        self._scheduler = scheduler
        self._deliver = deliver

    def send(self, arrives_ns: int, content: Any, row: WireRow | None) -> None:
        self._scheduler.at(arrives_ns, self._deliver, content, row)


class Arrivals:
    def __init__(self, scheduler: _Scheduler, links: Links, *, by_process: bool) -> None:
        """``by_process``: the agents are the processes of one node."""
        self.scheduler = scheduler
        self._links = links
        self.by_process = by_process
        self.held: dict[_LaneKey, _Held] = {}
        self._endpoints: dict[tuple[int, int], Endpoint] = {}
        """By node and process. Several processes may share one."""
        self._unaddressed: Senders = ()
        """The senders of the latest message whose receiver is unknown."""
        self._first_stop_ns: dict[int, int] = {}
        """For each partition, by its index in the plan."""
        self.is_resuming = False
        """Whether the message that is being delivered was held by a partition."""
        self.on_reply: Callable[[Party], None] = lambda party: None
        self.on_release: list[Callable[[], None]] = []
        """Each is called once, when a partition next ends."""

    def endpoint(self, node: int, pid: int = 0) -> Endpoint:
        return self._endpoints.get((node, pid)) or self._find_endpoint(node, pid)

    def _find_endpoint(self, node: int, pid: int) -> Endpoint:
        if pid and (node == CLIENTS or not self.by_process):
            endpoint = self.endpoint(node)
        else:
            endpoint = Endpoint(self, Party(node, pid))
            endpoint.note_received(self._unaddressed, is_certain=False)
        self._endpoints[node, pid] = endpoint
        return endpoint

    def party(self, node: int, pid: int) -> Party:
        return self.endpoint(node, pid).party

    def senders(self, party: Party) -> Senders:
        return (self._endpoints.get(party) or self._find_endpoint(*party)).senders

    def note_unaddressed(self, senders: Senders) -> None:
        """For a pipe or Unix socket that nobody has read yet. Any party without a message so far may get this one."""
        self._unaddressed = senders
        for endpoint in self._endpoints.values():
            if not endpoint.has_received:
                endpoint.note_received(senders, is_certain=False)

    def rules_between(self, source: Party, target: Party) -> LinkRules:
        return self._links.rules_on[source.node, target.node]

    def cut_between(self, source: Party, target: Party) -> Cut | None:
        return self.rules_between(source, target).cut_between(source.pid, target.pid)

    def is_past_window(self, cut: Cut) -> bool:
        now_ns = self.scheduler.now
        return cut.window_ns < now_ns - self._first_stop_ns.setdefault(cut.fault, now_ns)

    def release_soon(self) -> None:
        """Call this when a partition has ended. It acts once time goes on, because the next may begin at this moment."""
        self.scheduler.at(self.scheduler.now, self._release)

    def _release(self) -> None:
        for key, held in self.held.items():
            source, target, _ = key
            if held.cut is not None and held.cut is not self.cut_between(source.party, target.party):
                self.scheduler.at(self.scheduler.now + int(held.cut.draw() * held.cut.spread_ns), self._resume, key)
                held.cut = None
        waiting, self.on_release = self.on_release, []
        for action in waiting:
            action()

    def _resume(self, key: _LaneKey) -> None:
        """The messages arrive anew, perhaps at another partition."""
        self.is_resuming = True
        for message in self.held.pop(key, _Held()).messages:
            Lane.arrive(*message)
        self.is_resuming = False
