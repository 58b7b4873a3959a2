"""Writes the clients' operations to the history, and keeps what the load has learned from them.

The caller (``black_box.py``, which explains the clients' roles) holds the clients' lock while it records.
"""

from collections import deque
from collections.abc import Callable, Mapping
from typing import Any

from msgspec.structs import replace

from harness.programs.clients.caller import describe_exception
from harness.programs.clients.client import NOT_IN_LOAD, Client, Outcome
from harness.programs.clients.service import Service
from harness.programs.clients.shards import Shards
from harness.programs.clients.suspect_keys import SuspectKeys
from harness.record.availability import READS, kind_of
from harness.record.rows import CLIENT_SERIAL_BITS, FIRST_CLIENT_ADDRESS, TIMED_OUT, Operation, OperationType
from harness.systems.own_code.own_files import is_own_file
from harness.workloads.answers import UnreadableAnswer
from harness.workloads.specified.calls import recorded_name
from harness.workloads.workload import Request, Workload, is_specified
from nemesis.faults.clients import MAX_RECENT

OBSERVING = frozenset({"read", "poll", "vread", "watch", "final-watch"})
"""Functions that change nothing."""


def observes(workload: Workload, request: Request) -> bool:
    """Whether the request changes nothing."""
    if is_specified(workload):
        return request.f in workload.queries
    return request.function in OBSERVING


def _reads_of(workload: Workload) -> frozenset[str]:
    if is_specified(workload):
        return frozenset(map(recorded_name, workload.queries))
    return READS


class Ledger:
    def __init__(
        self,
        workload: Workload,
        node_numbers: list[int],
        roaming_clients: int,
        record: Callable[[Operation], None],
        side_loads: Mapping[str, Workload] | None = None,
    ) -> None:
        self._workload = workload
        self._has_own_model = not isinstance(workload.model, str) or is_own_file(workload.model)
        self._side_loads = side_loads or {}
        """The side loads by key. Their operations are recorded but not counted: a node may serve a watch without a quorum."""
        self._node_numbers = node_numbers
        self._record = record
        self.processes = 0
        self.counts = {"invoke": 0, "ok": 0, "fail": 0, "info": 0}
        self.changes = 0
        """Successful operations other than reads."""
        self.ok_counts = [0] * roaming_clients
        """Successes per roaming client. Only these must make progress: a pinned client's node may serve nobody."""
        self._ok_counts_at_mark = list(self.ok_counts)
        self.mean_latency_ns = 0.0
        self.service = Service(len(node_numbers), _reads_of(workload))
        self.shards = Shards()
        self.suspects = SuspectKeys()
        self.methods: dict[str, str] = {}
        """Kind of operation -> the method of the client."""
        self.last_invoked: dict[str, int] = {}
        """For each kind of operation, the value of ``counts["invoke"]`` at its latest invocation."""
        self.changed_keys: deque[Any] = deque(maxlen=MAX_RECENT)
        """The keys of the latest changes, whatever their outcome."""

    def new_process(self) -> int:
        """An unused process number for the history."""
        self.processes += 1
        return FIRST_CLIENT_ADDRESS << CLIENT_SERIAL_BITS | self.processes

    def node_number(self, client: Client) -> int:
        return self._node_numbers[client.node_index % len(self._node_numbers)]

    def mark(self) -> None:
        self._ok_counts_at_mark = list(self.ok_counts)

    def has_progressed(self, index: int) -> bool:
        """Whether this roaming client has succeeded since ``mark``."""
        return self.ok_counts[index] > self._ok_counts_at_mark[index]

    def invoke(self, client: Client, request: Request, now_ns: int, intended_ns: int) -> None:
        """Make the request the client's operation in flight, and record its invocation."""
        client.seq += 1
        client.request = request
        client.began_ns = now_ns
        if str(request.key) not in self._side_loads:
            kind = kind_of(request.function, request.value)
            self.methods[kind] = request.f
            self.last_invoked[kind] = self.counts["invoke"]
            self.counts["invoke"] += 1
            if not observes(self._workload, request):
                self.changed_keys.append(request.key)
        if is_specified(self._workload) and client.index != NOT_IN_LOAD:
            self._workload.sent(request)
        if client.is_recorded:
            self._record(self._row(client, request, "invoke", now_ns, intended_ns=min(intended_ns, now_ns)))

    def complete(self, client: Client, outcome: Outcome, now_ns: int) -> None:
        """End the client's operation in flight, and record its completion."""
        request = client.request
        assert request is not None
        began_ns = client.began_ns
        client.began_ns = 0
        side_load = self._side_loads.get(str(request.key))
        if side_load is None:
            outcome = self._learn(client, request, outcome, began_ns, now_ns)
        elif client.index != NOT_IN_LOAD:
            outcome = self._inform(side_load, client, request, outcome)

        row = self._row(client, request, outcome.type, now_ns, error=outcome.error)
        if outcome.type == "ok":
            row = _with_answer(row, outcome.answer)
            if self._has_own_model:  # its write may return anything
                row = replace(row, value=outcome.answer)
        if client.is_recorded:
            self._record(row)
        if outcome.type == "info":  # it may still take effect, and a process has only one operation in flight
            client.process = self.new_process()

    def _learn(self, client: Client, request: Request, outcome: Outcome, began_ns: int, now_ns: int) -> Outcome:
        """Count an operation of the main load. Returns the outcome to record."""
        if client.index != NOT_IN_LOAD:
            self._count_progress(client, request, outcome, latency_ns=now_ns - began_ns)
            outcome = self._inform(self._workload, client, request, outcome)

        succeeded = outcome.type == "ok"
        if client.role != "stream":  # an old subscription does not show that the node would accept a new one
            node = self.node_number(client)
            declined = client.declined and outcome.error != TIMED_OUT
            kind = kind_of(request.function, request.value)
            self.service.observe(kind, node, succeeded, declined, began_ns, now_ns, outcome.error)
            self.shards.observe(request.key, node, succeeded, declined, now_ns)
            if not observes(self._workload, request):
                self.suspects.observe(request.key, node, succeeded=succeeded)
        self.counts[outcome.type] += 1
        return outcome

    def _count_progress(self, client: Client, request: Request, outcome: Outcome, latency_ns: int) -> None:
        found_lock_taken = outcome.type == "fail" and self._workload.contended and client.declined
        if client.role == "roaming" and (outcome.type == "ok" or found_lock_taken):
            self.ok_counts[client.index] += 1
        if outcome.type != "ok":
            return
        if not observes(self._workload, request):
            self.changes += 1
        # A moving average. The cap keeps the few operations that waited through a fault from raising it much.
        capped_ns = min(latency_ns, 2 * self.mean_latency_ns + 1e6)
        self.mean_latency_ns += (capped_ns - self.mean_latency_ns) / 16

    def _inform(self, workload: Workload, client: Client, request: Request, outcome: Outcome) -> Outcome:
        """Returns the outcome to record, which is ``info`` if the workload cannot use the answer."""
        if is_specified(workload):
            workload.ended(client.index, request, outcome.type, outcome.answer)
        elif outcome.type == "fail":
            workload.refused(client.index, request)
        elif outcome.type == "ok":
            answer = outcome.answer
            try:
                workload.answered(client.index, request, answer)
            except (TypeError, ValueError, LookupError, AttributeError) as raised:
                why = f"the workload cannot use the answer {answer!r:.60} to {request.f} ({describe_exception(raised)})"
                return Outcome("info", describe_exception(UnreadableAnswer(why)))
        return outcome

    def _row(
        self, client: Client, request: Request, type_: OperationType, now_ns: int, intended_ns: int = 0, error: str = ""
    ) -> Operation:
        """A row whose value is the request's argument."""
        return Operation(
            type=type_,
            time_ns=now_ns,
            process=client.process,
            seq=client.seq,
            f=request.function,
            key="" if request.key is None else str(request.key),
            value=request.value,
            intended_ns=intended_ns,
            node=self.node_number(client),
            error=error or None,
        )


def _with_answer(row: Operation, answer: Any) -> Operation:
    """Put the answer where ``linearizability.recorded`` reads it. A write's completion keeps its argument."""
    if row.f in ("write", "delete"):
        return row
    if row.f == "append":
        new_length = answer if isinstance(answer, int) else None
        return replace(row, seen=new_length)
    if row.f == "cas":  # the answer is ``applied``, or ``[applied, the value found]``
        applied, *found = answer if isinstance(answer, list) and answer else [answer]
        return replace(row, value=answer, applied=bool(applied), seen=found[0] if found else None)
    return replace(row, value=answer)
