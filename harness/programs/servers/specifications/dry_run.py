"""Runs a specification without a service, with the calls that a single client would send."""

from collections.abc import Hashable, Iterator
from contextlib import AbstractContextManager, nullcontext
from inspect import isfunction
from typing import Any, NamedTuple

from harness.errors import UserError
from harness.programs.servers.specifications.description import Description, place_of, place_of_class
from harness.programs.servers.specifications.examples import Examples
from harness.programs.servers.specifications.execution import execute, plain_result
from harness.programs.servers.specifications.requests import Requests
from harness.workloads.equality.states import fingerprint
from harness.workloads.specified.calls import show_call, show_result
from harness.workloads.specified.declarations import ANY
from harness.workloads.specified.timers import Timer
from harness.workloads.workload import Request
from nemesis.draws import Draw, choice, stream

ROUNDS = 3
CALLS_PER_ROUND = 60
TIMER_TICKS = (1, 5, 25)
UNPREDICTED = "(any value)"
"""Stands for ``ANY`` in a result, because a later call may take it as an argument."""
Guard = AbstractContextManager[None]
UNGUARDED = nullcontext()


class DryCall(NamedTuple):
    request: Request
    result: Any
    changed_state: bool
    returned: Any = None
    """The result before it was made plain. A later call may change it."""

    @property
    def text(self) -> str:
        return f"{show_call(self.request.f, self.request.value)} {show_result(self.result)}"


class InventingChooser:
    """Chooses as some correct service might."""

    def __init__(self, draw: Draw) -> None:
        self._draw = draw
        self._count = 0
        self._ticks = 0

    def new_id(self) -> int:
        self._count += 1
        return 1000 + self._count

    def any_of(self, options: list[Any]) -> Any:
        if not options:
            raise ValueError("any_of() got no options")
        return choice(self._draw, sorted(options, key=repr))

    def start_timer(self, shortest_ns: float, longest_ns: float) -> Timer:
        """Time passes by one tick whenever a timer is asked, and each timer lasts a few ticks."""
        end = self._ticks + choice(self._draw, TIMER_TICKS)
        return Timer(end, end)

    def has_expired(self, timer: Timer) -> bool:
        self._ticks += 1
        return self._ticks > timer.latest_ns


def dry_run(
    description: Description, examples: Examples, seed: int, calls: int, guard: Guard = UNGUARDED
) -> Iterator[DryCall]:
    """Raises UserError if the specification fails. ``guard`` surrounds the user's code."""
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
        is_new = creates_key or request.key not in instances
        with guard:
            instance = description.new_instance() if is_new else instances[request.key]
        operation = description.operations[request.f]
        before = _content(description, instance)
        with guard:
            returned = execute(description, instance, operation, request.value, chooser)
        result = _without_any(plain_result(operation, returned))
        requests.sent(request)
        requests.ended(request, "ok", result)
        instances[requests.keys.newest_first()[0] if creates_key and requests.keys.uses else request.key] = instance
        yield DryCall(request, result, _content(description, instance) != before, returned)


def _without_any(result: Any) -> Any:
    if type(result) is list:
        return [_without_any(item) for item in result]
    if type(result) is dict:
        return {key: _without_any(item) for key, item in result.items()}
    return UNPREDICTED if result is ANY else result


def _content(description: Description, instance: Any) -> Hashable:
    """Raises UserError if the state cannot be copied."""
    try:
        return fingerprint(instance, skips_defaults=True)
    except (TypeError, RecursionError) as error:
        constructor = getattr(description.class_, "__init__", None)
        place = place_of(constructor) if isfunction(constructor) else place_of_class(description.class_)
        name = next((f"self.{name}" for name, value in vars(instance).items() if not _can_copy(value)), "the state")
        raise UserError(
            f"{place}: {name} cannot be copied ({error}). Keep only plain data in a specification: "
            "it never talks to the service, and needs no lock"
        ) from error


def _can_copy(value: Any) -> bool:
    try:
        fingerprint(value)
    except TypeError, RecursionError:
        return False
    return True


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
