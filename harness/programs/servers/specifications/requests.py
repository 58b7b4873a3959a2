"""Chooses each call of a specified operation, and learns from its outcome."""

from collections.abc import Collection
from itertools import islice
from typing import Any

from harness.programs.servers.specifications.arguments import MISSING, ArgumentChooser, Arguments, Origin, value_in
from harness.programs.servers.specifications.description import Description, Operation
from harness.programs.servers.specifications.examples import Examples
from harness.programs.servers.specifications.keys import KeyChooser
from harness.programs.servers.specifications.read_plan import Change, ReadPlan, change_of
from harness.workloads.specified.calls import recorded_name
from harness.workloads.specified.declarations import Key, Unique
from harness.workloads.specified.values import error_of
from harness.workloads.workload import Request
from nemesis.draws import Draw, weighted

LIVE_KEYS = 3
KEYS_TRIED = 3
"""How many keys are tried for one call. An operation may need an earlier call that only some keys have had."""
FINAL_READS_MAX = 600
"""About this many, or one for each key and query if that is more."""
MIN_NEEDED_READS = 2000
NEEDED_READS_PER_CHANGE = 3
"""For each query. The larger of these two limits applies to the final reads that changes need."""
READS_AFTER_CHANGE = 4


def request_for(operation: str, key: Any, arguments: Arguments) -> Request:
    return Request(operation, key, (arguments,), recorded_name(operation))


def created_key(description: Description, operation: str, arguments: Arguments, result: Any) -> Any:
    """The key that this call has created, or None."""
    created = description.key.created if description.key else None
    if created is None or created.operation != operation or error_of(result):
        return None
    key = value_in(Origin(arguments, result, result), created)
    return key if type(key) in (str, int) else None


class Requests:
    def __init__(
        self, description: Description, examples: Examples, queries: Collection[str], draw: Draw, keys: int = LIVE_KEYS
    ) -> None:
        self._description = description
        self._queries = queries
        self._draw = draw
        self._arguments = ArgumentChooser(description, examples, draw)
        self.keys = KeyChooser(description, keys, draw)
        self._serial = 0
        self._serials: dict[int, int] = {}
        """The identity of a change in flight -> its serial number."""
        self.unanswered_changes = 0
        self._changes: list[Change] = []
        """The acknowledged changes."""
        self._list_results: list[tuple[Operation, Any, Arguments, list[Any]]] = []
        self._repeatable: dict[Any, str] = {}
        """Key -> the change that it has last left unanswered, or else its first one."""

    def choose(self, weights: dict[str, float]) -> Request | None:
        """A call of one of these operations. None if none is possible now."""
        weights = {name: weight for name, weight in weights.items() if weight > 0}
        while weights:
            name = weighted(self._draw, weights)
            for _ in range(KEYS_TRIED):
                if request := self._call_of(self._description.operations[name]):
                    return request
            del weights[name]
        return None

    def _call_of(self, operation: Operation) -> Request | None:
        is_change = operation.name not in self._queries
        key = None
        if operation.key is not None or not self.keys.are_created:
            use = self.keys.for_change(self._serial) if is_change else self.keys.for_query()
            if use is None:
                return None
            key = use.value
        arguments = self._arguments.choose(operation, key, is_change=is_change)
        return None if arguments is None else request_for(operation.name, key, arguments)

    def call_on(self, name: str, key: Any, like: Request | None = None) -> Request | None:
        """A call for this key, or for any if it is None. It shares the arguments of ``like``, except unique ones."""
        operation = self._description.operations[name]
        if key is None or operation.key is None:
            request = self._call_of(operation)
        else:
            arguments = self._arguments.choose(operation, key, is_change=name not in self._queries)
            request = None if arguments is None else request_for(name, key, arguments)
        if request is None or like is None:
            return request
        alike = {
            (one.name, repr(one.source), one.annotation) for one in self._description.operations[like.f].parameters
        }
        shared = {
            one.name: like.value[one.name]
            for one in operation.parameters
            if (one.name, repr(one.source), one.annotation) in alike and not isinstance(one.source, Unique | Key)
        }
        return request_for(name, request.key, request.value | shared)

    def skip_to(self, serial: int) -> None:
        self._arguments.count = serial

    def sent(self, request: Request) -> None:
        self._serial += 1
        use = self.keys.uses.get(str(request.key))
        if use is not None and request.f not in self._queries:
            self._serials[id(request)] = self._serial
            use.in_flight.append(self._serial)
            use.changes_left -= 1

    def ended(self, request: Request, outcome: str, result: Any = None) -> None:
        """``outcome``: ``ok``, ``fail`` or ``info``, as in a history."""
        serial = self._serials.pop(id(request), None)
        if serial is not None:
            use = self.keys.uses[str(request.key)]
            use.in_flight.remove(serial)
            if outcome == "info" or use.value not in self._repeatable:
                self._repeatable[use.value] = request.f
            if outcome == "ok":
                self.keys.note_changed(use)
            elif outcome == "fail":
                use.changes_left += 1
            else:
                use.unanswered += 1
                self.unanswered_changes += 1
        if outcome == "fail":
            return
        key = request.key
        if (
            outcome == "ok"
            and (created := created_key(self._description, request.f, request.value, result)) is not None
        ):
            key = created
            self.keys.add(key)
        operation = self._description.operations[request.f]
        self._arguments.learn(operation, key, request.value, result if outcome == "ok" else MISSING)
        if outcome == "ok" and request.f not in self._queries and str(key) in self.keys.uses:
            self._changes.append(change_of(operation, key, request.value, result))
            if type(result) is list:
                self._list_results.append((operation, key, request.value, result))

    def changed_keys(self) -> list[Any]:
        return [key for key in self._repeatable if key is not None]

    def another_change(self, key: Any) -> Request | None:
        operation = self._description.operations[self._repeatable[key]]
        arguments = self._arguments.choose(operation, key, is_change=True)
        return None if arguments is None else request_for(operation.name, key, arguments)

    def reads_after(self, change: Request, result: Any) -> list[Request]:
        plan = self._read_plan(READS_AFTER_CHANGE)
        plan.cover([change_of(self._description.operations[change.f], change.key, change.value, result)])
        return [request_for(*read) for read in plan.reads.values()]

    def complete_reads(self) -> tuple[list[Request], int]:
        """The queries that read back every change, and how many changes a limit has left unread."""
        while self._list_results:
            self._arguments.learn_all_items(*self._list_results.pop())
        limit = max(MIN_NEEDED_READS, NEEDED_READS_PER_CHANGE * len(self._changes) * len(self._queries))
        plan = self._read_plan(limit)
        unread = plan.cover(self._changes[::-1])
        plan.fill(self.keys.newest_first())
        return [request_for(*read) for read in plan.reads.values()], unread

    def _read_plan(self, limit: int) -> ReadPlan:
        queries = [one for one in self._description.operations.values() if one.name in self._queries]
        return ReadPlan(self._arguments, queries, limit)

    def final_reads(self, names: Collection[str]) -> list[Request]:
        """A sample of calls of these operations on every key, the newest first."""
        keys = self.keys.newest_first()
        operations = [self._description.operations[name] for name in names]
        if self.keys.are_created:
            operations = [operation for operation in operations if operation.key is not None]
        each = max(1, FINAL_READS_MAX // max(1, len(keys) * len(operations)))
        return [
            request_for(operation.name, key, arguments)
            for key in keys
            for operation in operations
            for arguments in islice(self._arguments.all_known(operation, key), each)
        ]
