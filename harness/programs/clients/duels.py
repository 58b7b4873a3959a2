"""The clients of a ``surge`` with ``solo`` or ``rival``. The usual load rests while one is active.

A *solo* client calls one operation on new keys, after more and more other changes, until a fault has struck one of
the requests that it causes. A *rival* then works on the same key at another node. Both read that key in the end.
A *patient* solo client waits for background work, and so calls less and less often.
"""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from itertools import cycle
from typing import Any, NamedTuple

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.courier import Courier
from harness.programs.clients.ledger import observes
from harness.workloads.workload import Request, is_specified
from nemesis.draws import choice, stream
from nemesis.faults.clients import EVERY_OPERATION

EARLIER_CHANGES = (0, 1, 2, 0, 3, 1, 6)
"""An operation takes other branches on a new key than on one with a past."""
RIVAL_CALLS = 4
"""Enough to use up a small stock, and to make an overwritten counter go back."""
DRAIN_S = 0.03
"""The time for the operations of the usual load to end."""
CALLS_PER_KEY = 8
"""A worker may lag behind a patient client, and should still be on the key that a rival gets."""


class Pace(NamedTuple):
    """The pauses between the calls of a patient client."""

    first_s: float
    longest_s: float

    def pause_s(self, earlier_calls: int) -> float:
        return min(self.first_s * earlier_calls**2, self.longest_s) if earlier_calls else DRAIN_S


class Duels:
    def __init__(self, clients: BlackBoxClients) -> None:
        self._clients = clients
        self._workload = clients.workload
        self._draw = stream(f"{clients.plan.seed}/duels")
        self._ends: dict[str, threading.Event] = {}
        """The key of each active fault -> an event that is set when it ends."""
        self._latest: Request | None = None
        self._solo_position = 0

    def begin_solo(self, fault: str, node: int, operation: str, rate: float) -> None:
        self._solo_position = self._clients.position_of(node)
        self._begin(fault, self._solo_position, partial(self._solo, operation, rate))

    def begin_patient_solo(self, fault: str, node: int, operation: str, pace: Pace, *, shares_keys: bool) -> None:
        """It may wait for the restart of its node, so it returns there after a failure."""
        self._solo_position = self._clients.position_of(node)
        requests = partial(self._patient_solo, operation, pace, shares_keys=shares_keys)
        self._begin(fault, self._solo_position, requests, is_pinned=True)

    def begin_rival(self, fault: str, operation: str, idle_s: float) -> None:
        if self._latest is not None:
            self._begin(fault, self._solo_position + 1, partial(self._rival, operation, idle_s, self._latest))

    def end(self, fault: str) -> None:
        if fault in self._ends:
            self._ends.pop(fault).set()
            if not self._ends:
                self._clients.release()

    def _begin(
        self,
        fault: str,
        position: int,
        requests: Callable[[threading.Event], Iterator[Request]],
        *,
        is_pinned: bool = False,
    ) -> None:
        if fault in self._ends or not self._workload.stateless_clients:
            return
        self._clients.hold()
        self._ends[fault] = threading.Event()
        arguments = (fault, position, requests(self._ends[fault]), is_pinned)
        threading.Thread(target=self._send, args=arguments, name="duel", daemon=True).start()

    def _send(self, fault: str, position: int, requests: Iterator[Request], is_pinned: bool) -> None:
        counts = self._clients.surges.operations
        with closing(Courier(self._clients)) as courier:
            courier.position = position % len(self._clients.numbers)
            for request in requests:
                if not self._clients.running:
                    return
                counts[fault] = counts.get(fault, 0) + 1
                if request is self._latest:
                    self._solo_position = courier.position  # a failed call has moved it on
                courier.ask(request)
                if is_pinned:
                    courier.position = position

    def _solo(self, operation: str, rate: float, ended: threading.Event) -> Iterator[Request]:
        ended.wait(DRAIN_S)
        key = None
        for name, is_new_key in self._sequence(operation):
            if ended.is_set():
                break
            with self._clients.lock:
                if is_new_key:
                    key = self._new_key()
                request = self._request(name, key)
            if request is not None:
                self._latest = request
                key = request.key
                yield request
            time.sleep(1 / rate)
        if self._latest is not None and not self._ends:  # otherwise the rival reads
            yield from self._reads(self._latest.key)

    def _patient_solo(
        self, operation: str, pace: Pace, ended: threading.Event, *, shares_keys: bool
    ) -> Iterator[Request]:
        key = None
        for call, (name, _) in enumerate(self._sequence(operation)):
            if ended.wait(pace.pause_s(call)):
                break
            with self._clients.lock:
                if call % CALLS_PER_KEY == 0:
                    key = None if shares_keys else self._new_key()
                request = self._request(name, key)
            if request is not None:
                self._latest = request
                key = request.key
                yield request
        if key is not None and not shares_keys and not self._ends:
            yield from self._reads(key)

    def _sequence(self, operation: str) -> Iterator[tuple[str, bool]]:
        """Each operation to call, and whether it begins a new key."""
        changes = self._operations(are_reads=False)
        wanted = [*changes, *self._operations(are_reads=True)] if operation == EVERY_OPERATION else [operation]
        for earlier in cycle(EARLIER_CHANGES):
            for last in wanted or [operation]:
                names = [*(choice(self._draw, changes or [last]) for _ in range(earlier)), last]
                yield from ((name, index == 0) for index, name in enumerate(names))

    def _rival(self, operation: str, idle_s: float, held: Request, ended: threading.Event) -> Iterator[Request]:
        ended.wait(idle_s)
        for call in range(RIVAL_CALLS):
            if ended.is_set():
                break
            with self._clients.lock:
                request = self._request(operation, held.key, like=held if call % 2 == 0 else None)
            if request is not None:
                yield request
            if call == 0:  # these may see the held operation half done
                yield from self._reads(held.key)
        ended.wait()
        yield from self._reads(held.key)

    def _reads(self, key: Any) -> Iterator[Request]:
        for name in self._operations(are_reads=True):
            with self._clients.lock:
                request = self._request(name, key, like=self._latest)
            if request is not None:
                yield request

    def _operations(self, *, are_reads: bool) -> list[str]:
        with self._clients.lock:
            names = [name for name, weight in self._workload.weights.items() if weight]
            return [name for name in names if observes(self._workload, Request(name)) == are_reads]

    def _new_key(self) -> Any:
        """None leaves the choice to the workload."""
        return self._workload.requests.keys.unused() if is_specified(self._workload) else None

    def _request(self, name: str, key: Any, like: Request | None = None) -> Request | None:
        """``like``: a call whose arguments to share. The caller holds the clients' lock."""
        workload = self._workload
        if is_specified(workload) and name in workload.description.operations:
            return workload.requests.call_on(name, key, like)
        request = workload.next_of(self._clients.plan.workload.clients, name)
        return request if request is None or key is None else workload.with_key(request, key)
