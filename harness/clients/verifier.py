"""The clients' side of a verification (``nemesis/verification.py``).

First, probes send each node the kinds of operation that it still owes (``service.py``). They are ordinary operations of the
history. Then the load is held, so that the nodes can catch up, until their state digests agree.
"""

from __future__ import annotations

import re
import threading
import time
from collections import Counter

import msgspec

from harness.clients.actions import Operator
from harness.clients.black_box import PATIENCE_NS, BlackBoxClients, Client, close
from harness.clients.digests import Comparison
from harness.clients.service import ANYWHERE, Pair
from harness.record.availability import READS
from harness.systems.declared import declared_by
from nemesis.plan import SECOND
from nemesis.verification import Order, Report

REMOVES_NODE = re.compile(r"remove|decommission|leave|evict|expel|drain|retire|forget", re.IGNORECASE)
"""Names of operator actions after which their target need not serve clients."""
RETRY_S = 0.05
BACKOFF = 0.2
"""A probe that fails is repeated after this share of the time so far, at least ``RETRY_S`` and at most a second."""
OBSOLETE_AFTER = 500
"""A kind of operation is no longer required once the workload has generated this many requests of other kinds."""


class Verifier:
    def __init__(self, clients: BlackBoxClients, operator: Operator) -> None:
        self._clients = clients
        self._operator = operator
        self._digests = Comparison(clients.system, clients.cluster)
        self._compares = declared_by(clients.system).digest
        self._order = Order(0, [], [], [], None)
        self.report = Report(stage="done")
        self._lock = threading.Lock()
        self._began_ns = 0
        self._served_ns: dict[str, int | None] = {}
        """The required kinds -> when one was first seen to succeed again."""
        self._probes: dict[int, Client] = {}
        self._required: list[int] = []
        self._attempts: Counter[Pair] = Counter()

    def begin(self, order: str) -> None:
        clients = self._clients
        self._order = msgspec.json.decode(order, type=Order)
        removed = {node for action, node in self._operator.begun if REMOVES_NODE.search(action)}
        self._required = [node for node in self._order.nodes if node not in {*removed, *self._order.damaged}]
        with clients.lock:
            kinds = [kind for kind in clients.service.kinds() if kind in READS or not self._stays_read_only()]
        self._served_ns = dict.fromkeys(kinds)
        self._began_ns = time.monotonic_ns()
        self.report = Report(self._order.number)

    def end(self) -> None:
        with self._lock:
            self.report = Report(stage="done")
            self._clients.release()

    def _stays_read_only(self) -> bool:
        return not set(self._clients.system.read_only_after).isdisjoint(self._order.kinds)

    def look(self) -> None:
        """Advance the verification. Call it every ``LOOK_S``."""
        if self.report.stage != "operations":
            return
        missing = self._missing()
        compares = self._compares and not self._stays_read_only()
        self.report = Report(
            self._order.number, "operations" if missing else "digests" if compares else "done", missing
        )
        if self.report.stage == "digests":
            self._clients.hold()
            threading.Thread(target=self._compare, args=(self._order.number,), name="digests", daemon=True).start()
        for place, node in enumerate(self._clients.numbers) if self._clients.workload.can_probe() else ():
            if any(where in (node, ANYWHERE) for _, where in missing) and not self._is_probing(node):
                self._probes[node] = probe = self._clients.probe_client(place)
                threading.Thread(target=self._probe, args=(probe, node), name="probe", daemon=True).start()

    def _missing(self) -> list[Pair]:
        clients, first_fault_ns = self._clients, self._order.first_fault_ns
        healthy_until_ns = self._began_ns if first_fault_ns is None else clients.started_ns + first_fault_ns
        nodes = [node for node in clients.numbers if node in self._required] if clients.workload.can_probe() else []
        with clients.lock:
            for kind, served_ns in list(self._served_ns.items()):
                if clients.counts["invoke"] - clients.last_invoked.get(kind, 0) > OBSOLETE_AFTER:
                    del self._served_ns[kind]
                elif served_ns is None and clients.service.served_since(kind, self._began_ns):
                    self._served_ns[kind] = time.monotonic_ns()
            return list(clients.service.missing(self._served_ns, nodes, self._began_ns, healthy_until_ns))

    def _is_probing(self, node: int) -> bool:
        """A probe that was sent before the node had recovered may hang, so it is replaced, ever more slowly."""
        probe = self._probes.get(node)
        if probe is not None and (sent_ns := probe.began_ns):
            probe.relieved |= time.monotonic_ns() - sent_ns > max(PATIENCE_NS, sent_ns - self._began_ns)
        return probe is not None and not probe.relieved

    def _probe(self, probe: Client, node: int) -> None:
        clients = self._clients
        while not probe.relieved and self.report.stage == "operations":
            if not (kinds := self._missing_at(node)):
                break
            kind = min(kinds, key=lambda one: self._attempts[one, node])
            self._attempts[kind, node] += 1
            with clients.lock:
                request = clients.workload.next_of(probe.index, clients.methods[kind])
            if request is None or clients.ask(probe, request, time.monotonic_ns())[0] != "ok":
                waited_s = (time.monotonic_ns() - self._began_ns) / SECOND
                if kind in self._missing_at(node):
                    time.sleep(min(max(RETRY_S, BACKOFF * waited_s), 1.0))
        probe.relieved = True
        close(probe.connection)

    def _missing_at(self, node: int) -> list[str]:
        return [kind for kind, where in self._missing() if where in (node, ANYWHERE)]

    def _compare(self, number: int) -> None:
        nudged = False
        for agreed, evidence in self._digests.rounds(self._required):
            with self._lock:
                if self.report.number != number:
                    # Digests that keep changing on an idle system would make every verification wait to its limit.
                    self._compares = evidence["stable"] or evidence["waited_s"] < self._clients.system.recovery_s / 2
                    return
                self.report = Report(number, "done" if agreed else "digests", [], evidence)
                if agreed:
                    self._clients.release()
                    return
            if not nudged and evidence["waited_s"] > 1:
                nudged = True
                threading.Thread(target=self._nudge, daemon=True).start()

    def _nudge(self) -> None:
        """Some followers learn that an entry is committed only from the next one, so send a read through each node."""
        clients = self._clients
        reads = [kind for kind in self._served_ns if kind in READS and clients.workload.can_probe()]
        for place in range(len(clients.numbers)) if reads else ():
            probe = clients.probe_client(place)
            with clients.lock:
                request = clients.workload.next_of(probe.index, clients.methods[reads[0]])
            if request is not None:
                clients.ask(probe, request, time.monotonic_ns())
            probe.relieved = True
            close(probe.connection)
