"""The client side of a verification (``nemesis/recovery/verification.py``): has the system recovered from the faults?

First, probes send each node the kinds of operation that it has not served since the verification began
(``service.py``). They are ordinary operations of the history. Next, open watches must deliver new changes
(``streams.py``). Then the load is paused until the nodes have caught up and their state digests agree.

The load process calls ``begin``, then ``poll`` repeatedly, and sends ``report`` to the harness, which enforces the
deadline and calls ``end``. The report's stage goes from "operations" through "streams" and "digests" to "done". Each
probe, and each later stage, has a thread of its own.
"""

import threading
import time
from collections import Counter
from typing import Any

import msgspec

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.caller import close
from harness.programs.clients.client import Client
from harness.programs.clients.digests import DigestComparison
from harness.programs.clients.retries import PATIENCE_NS
from harness.programs.clients.service import ANYWHERE, Pair
from harness.programs.clients.streams import Streams
from harness.systems.loading.declared import declared_by
from nemesis.plan import SECOND
from nemesis.recovery.verification import STREAM, Order, Report

RETRY_S = 0.05
BACKOFF = 0.2
"""A failed probe is retried after this fraction of the verification's elapsed time, clamped to ``RETRY_S`` .. 1 s."""
READ_ONLY_WITHIN_NS = 5 * SECOND
"""A node may accept writes for this long after the fault that makes it read-only."""
OBSOLETE_AFTER = 500
"""A kind of operation is no longer required once the workload has generated this many requests of other kinds."""


class Verifier:
    def __init__(self, clients: BlackBoxClients) -> None:
        self.report = Report(stage="done")
        self.keys: set[Any] = set()
        """The keys that the probes of the latest verification used."""
        self.streams: Streams | None = None
        """The standing watchers, if the load has any."""
        self._clients = clients
        self._digests = (
            DigestComparison(clients.system, clients.cluster) if declared_by(clients.system).digest else None
        )
        self._order = Order(number=0, nodes=[], damaged=[], hit={}, first_fault_ns=None)
        self._lock = threading.Lock()
        self._began_ns = 0
        self._invoked_before = 0
        """The number of operations that were invoked before this verification."""
        self._served_again_ns: dict[str, int | None] = {}
        """For each required kind of operation, when it was first seen to succeed in this verification.

        None until then.
        """
        self._probes: dict[int, Client] = {}
        self._attempts: Counter[Pair] = Counter()

    def begin(self, order: str) -> None:
        """``order``: the harness's ``Order``, as JSON."""
        self.end()
        clients = self._clients
        self._order = msgspec.json.decode(order, type=Order)
        with clients.lock:
            self._served_again_ns = dict.fromkeys(self._required_kinds())
        self.keys = set()
        self._began_ns = time.monotonic_ns()
        self._invoked_before = clients.counts["invoke"]
        self.report = Report(self._order.number)
        clients.workload.is_verifying = True

    def end(self) -> None:
        with self._lock:
            self.report = Report(stage="done")
            self._clients.wanted_nodes = []
            self._clients.release()

    def _required_kinds(self) -> list[str]:
        """The kinds of operation that have succeeded, and can be expected to again. The caller holds the lock."""
        clients = self._clients
        if not (clients.running or clients.workload.can_probe()):
            return []  # nobody would send them
        kinds = clients.ledger.service.kinds()
        weights = clients.workload.weights
        if weights:
            kinds = [kind for kind in kinds if weights.get(clients.ledger.methods[kind])]
        if self._read_only_nodes():
            kinds = [kind for kind in kinds if kind in clients.ledger.service.reads]
        return kinds

    def _read_only_nodes(self) -> set[int]:
        """Return the nodes that may stay read-only because of a fault."""
        hit = self._order.hit
        nodes: set[int] = set()
        for kind in self._clients.system.read_only_after:
            if kind in hit:
                targets = hit[kind] or self._order.nodes
                nodes.update(node for node in targets if not self._has_written_after(kind, node))
        return nodes

    def _has_written_after(self, fault_kind: str, node: int) -> bool:
        ended_ns = self._clients.started_ns + self._order.ended_ns[fault_kind]
        return self._clients.ledger.service.last_write_ns(node) >= ended_ns + READ_ONLY_WITHIN_NS

    def poll(self) -> None:
        """Advance the verification. Call it every ``CHECK_S``."""
        clients = self._clients
        number = self._order.number
        clients.workload.is_verifying = self.report.stage != "done"
        if self.streams is not None:
            self.streams.poll()
        if self.report.stage != "operations":
            return
        missing = self._update_missing()
        if missing:
            # The system is not to blame for a kind that nobody has sent yet.
            tried = [
                (kind, node) for kind, node in missing if clients.ledger.last_invoked[kind] >= self._invoked_before
            ]
            self.report = Report(number, "operations", tried)
        elif self.streams is not None and clients.running and not self._read_only_nodes():
            self.report = Report(number, "streams")
            threading.Thread(target=self._test_streams, args=(self.streams, self._order), daemon=True).start()
        else:
            self._begin_digests(number)
        if clients.workload.can_probe():
            for position, node in enumerate(clients.numbers):
                if any(where in (node, ANYWHERE) for _, where in missing):
                    self._ensure_probe(position, node)

    def _test_streams(self, streams: Streams, order: Order) -> None:
        """Report the silent streams, until all have delivered or this verification has ended."""
        for progress in streams.test(order):
            with self._lock:
                if self.report.number != order.number:
                    return
                silent = [(STREAM, node) for node in progress.silent]
                self.report = Report(order.number, "streams", silent, progress=progress.steps)
        with self._lock:
            if self.report.number == order.number:
                self._begin_digests(order.number)

    def _begin_digests(self, number: int) -> None:
        if self._digests is None:
            self.report = Report(number, "done")
            return
        self.report = Report(number, "digests")
        self._clients.hold()
        threading.Thread(target=self._compare, args=(self._digests, number), name="digests", daemon=True).start()

    def _update_missing(self) -> list[Pair]:
        """Take in the latest operations, and return what has yet to be served.

        A workload with locks allows no probes, so this also sends the load's own clients to the nodes in question.
        """
        clients = self._clients
        first_fault_ns = self._order.first_fault_ns
        healthy_until_ns = self._began_ns if first_fault_ns is None else clients.started_ns + first_fault_ns
        intact = [node for node in clients.numbers if node in self._order.nodes and node not in self._order.damaged]
        # Without probes, it is enough that any node serves each kind.
        nodes = intact if clients.workload.can_probe() else []
        like_peers = len({node.role for node in clients.nodes}) == 1
        with clients.lock:
            self._update_served_again()
            may_decline = clients.ledger.shards.handed_over(healthy_until_ns)
            missing = list(
                clients.ledger.service.missing(
                    self._served_again_ns, nodes, self._began_ns, healthy_until_ns, may_decline, like_peers=like_peers
                )
            )
            if clients.workload.contended and clients.running and not missing and not self._read_only_nodes():
                missing = list(clients.ledger.service.lapsed(intact, self._began_ns, healthy_until_ns))
                clients.wanted_nodes = [node for _, node in missing]
            return missing

    def _update_served_again(self) -> None:
        """Note the kinds that have succeeded again, and drop the obsolete ones. The caller holds the clients' lock."""
        clients = self._clients
        for kind, served_ns in list(self._served_again_ns.items()):
            others_since = clients.counts["invoke"] - max(clients.ledger.last_invoked[kind], self._invoked_before)
            if others_since > OBSOLETE_AFTER:
                del self._served_again_ns[kind]
            elif served_ns is None and clients.ledger.service.served_since(kind, self._began_ns):
                self._served_again_ns[kind] = time.monotonic_ns()

    def _ensure_probe(self, position: int, node: int) -> None:
        """Start a probe for the node, unless it has a live one."""
        previous = self._probes.get(node)
        if previous is not None:
            if self._is_overdue(previous):
                previous.replaced = True
            if not previous.replaced:
                return
        probe = self._clients.probe_client(position)
        self._probes[node] = probe
        threading.Thread(target=self._probe, args=(probe, node), name="probe", daemon=True).start()

    def _is_overdue(self, probe: Client) -> bool:
        """A request that was sent before the node recovered may hang. Later ones get more time, as a backoff."""
        sent_ns = probe.began_ns
        if not sent_ns:
            return False
        return time.monotonic_ns() - sent_ns > max(PATIENCE_NS, sent_ns - self._began_ns)

    def _probe(self, probe: Client, node: int) -> None:
        """Send the node its missing kinds of operation in turn, until it has served them all."""
        while not probe.replaced and self.report.stage == "operations":
            kinds = self._update_missing_at(node)
            if not kinds:
                break
            kind = min(kinds, key=lambda candidate: self._attempts[candidate, node])
            self._attempts[kind, node] += 1
            # Leave every fourth request to the workload, in case another kind must come first.
            any_kind = self._attempts[kind, node] % 4 == 0
            succeeded = self._ask(probe, "" if any_kind else kind)
            if not succeeded and kind in self._update_missing_at(node):
                backoff_s = BACKOFF * (time.monotonic_ns() - self._began_ns) / SECOND
                time.sleep(min(max(RETRY_S, backoff_s), 1.0))
        probe.replaced = True
        close(probe.connection)

    def _update_missing_at(self, node: int) -> list[str]:
        return [kind for kind, where in self._update_missing() if where in (node, ANYWHERE)]

    def _ask(self, probe: Client, kind: str) -> bool:
        """Send one request, of this kind if the workload can choose. Returns whether it succeeded."""
        clients = self._clients
        with clients.lock:
            request = clients.workload.next_of(probe.index, clients.ledger.methods.get(kind, ""))
        if request is None:
            return False
        if probe.declined and probe.seq % 3 != 0:  # not always, because that key may have moved
            request = clients.with_own_key(probe, request)
        self.keys.add(request.key)
        return clients.ask(probe, request, time.monotonic_ns()).type == "ok"

    def _compare(self, digests: DigestComparison, number: int) -> None:
        """Report each round of digests, until they agree or the verification with this number has ended."""
        reads_sent = False
        required = set(self._order.nodes) - self._read_only_nodes()
        limit_s = self._order.limit_ns / SECOND
        for agreed, evidence in digests.rounds(required, limit_s):
            with self._lock:
                if self.report.number != number:
                    return
                self.report = Report(number, "done" if agreed else "digests", digests=evidence)
                if agreed:
                    self._clients.release()
                    return
            if not reads_sent and evidence["waited_s"] > 1:
                reads_sent = True
                threading.Thread(target=self._send_reads, daemon=True).start()

    def _send_reads(self) -> None:
        """Send a read through each node.

        Some followers learn that an entry is committed only from the next entry.
        """
        clients = self._clients
        reads = [
            kind for kind in self._served_again_ns if kind in clients.ledger.service.reads and clients.workload.weights
        ]
        if reads and clients.workload.can_probe():
            for position in range(len(clients.numbers)):
                probe = clients.probe_client(position)
                self._ask(probe, reads[0])
                probe.replaced = True
                close(probe.connection)
