"""Runs a specification without a service, with the calls that a single client would send."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from harness.workloads.specified.description import Description
from harness.workloads.specified.examples import Examples
from harness.workloads.specified.execution import execute, plain_result
from harness.workloads.specified.requests import Requests
from harness.workloads.specified.states import fingerprint
from harness.workloads.workload import Request
from nemesis.draws import Draw, choice, stream

ROUNDS = 3
CALLS_PER_ROUND = 60


class DryCall(NamedTuple):
    request: Request
    result: Any
    changed_state: bool


class InventingChooser:
    """Chooses as some correct service might."""

    def __init__(self, draw: Draw) -> None:
        self._draw = draw
        self._count = 0

    def new_id(self) -> int:
        self._count += 1
        return 1000 + self._count

    def any_of(self, options: list[Any]) -> Any:
        if not options:
            raise ValueError("any_of() got no options")
        return choice(self._draw, sorted(options, key=repr))


def dry_run(description: Description, examples: Examples, seed: int, calls: int) -> Iterator[DryCall]:
    """Raises UserError if the specification fails."""
    draw = stream(f"{seed}/dry run")
    requests = Requests(description, examples, queries=(), draw=draw)
    chooser = InventingChooser(draw)
    weights = {name: 1.0 for name, operation in description.operations.items() if operation.weight}
    instances: dict[Any, Any] = {}
    for _ in range(calls):
        request = requests.choose(weights)
        if request is None:
            return
        creates_key = requests.keys.are_created and request.key is None
        instance = description.new_instance() if creates_key or request.key not in instances else instances[request.key]
        operation = description.operations[request.f]
        before = fingerprint(instance, skips_defaults=True)
        result = plain_result(operation, execute(description, instance, operation, request.value, chooser))
        requests.sent(request)
        requests.ended(request, "ok", result)
        instances[requests.keys.newest_first()[0] if creates_key and requests.keys.uses else request.key] = instance
        yield DryCall(request, result, fingerprint(instance, skips_defaults=True) != before)


def find_queries(description: Description, examples: Examples) -> frozenset[str]:
    """The operations that seem never to change the state. This only guides the load; no verdict depends on it."""
    tried: set[str] = set()
    changing: set[str] = set()
    for seed in range(ROUNDS):
        for call in dry_run(description, examples, seed, CALLS_PER_ROUND):
            tried.add(call.request.f)
            if call.changed_state:
                changing.add(call.request.f)
    creator = description.key.created.operation if description.key and description.key.created else ""
    queries = set()
    for name, operation in description.operations.items():
        seems_query = operation.has_result and name in tried and name not in changing and name != creator
        if operation.query or (operation.query is None and seems_query):
            queries.add(name)
    return frozenset(queries)
