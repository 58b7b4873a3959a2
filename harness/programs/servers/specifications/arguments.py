"""Chooses the arguments of calls, and remembers the earlier calls from which they may come."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Any, NamedTuple

from harness.errors import UserError
from harness.programs.servers.specifications.description import Choice, Description, Drawn, Operation, Parameter
from harness.programs.servers.specifications.examples import Examples, example_name
from harness.programs.servers.specifications.follow_ups import FollowUps, recent
from harness.workloads.specified.declarations import Earlier, Key, Unique
from harness.workloads.specified.values import as_annotated, encode, error_of
from nemesis.draws import Draw, choice, weighted

Arguments = dict[str, Any]
"""Encoded values by name."""
UNUSED_SHARE = 0.7
"""How often a change takes an earlier value that it has not used yet: most cancellations should find their booking."""
MAX_ITEMS = 8
"""Only this many items of a long result are remembered."""
SMALL_INTEGERS = (1, 1, 2, 2, 3, 5, 0)
MISSING = sentinel("MISSING")


class Origin(NamedTuple):
    """An earlier call, with its result or one item of that."""

    arguments: Arguments
    result: Any
    item: Any


def value_in(origin: Origin, reference: Earlier) -> Any:
    """The encoded argument or the part of the result that ``reference`` names, or MISSING."""
    field = reference.field
    if field in origin.arguments:
        return origin.arguments[field]
    found = origin.item
    if isinstance(field, int):
        sequence = found if type(found) is list else origin.result
        found = sequence[field] if type(sequence) is list and -len(sequence) <= field < len(sequence) else None
    elif field is not None:
        found = found.get(field) if type(found) is dict else None
    return MISSING if found is None or found is MISSING or type(found) is bool else found


def is_success(result: Any) -> bool:
    return result is not False and not error_of(result)


class _Pool:
    """The earlier calls of one operation on one key, as one later operation sees them."""

    def __init__(self, references: list[Earlier]) -> None:
        self._references = references
        self._known: set[str] = set()
        self.rows: list[dict[Earlier, Any]] = []
        self.unused: list[dict[Earlier, Any]] = []

    def add(self, origin: Origin, *, is_promising: bool) -> None:
        row = {reference: value_in(origin, reference) for reference in self._references}
        if MISSING in row.values() or repr(row) in self._known:
            return
        self._known.add(repr(row))
        self.rows.append(row)
        if is_promising:
            self.unused.append(row)

    def choose(self, draw: Draw, *, prefers_unused: bool) -> dict[Earlier, Any]:
        is_unused = prefers_unused and self.unused and draw() < UNUSED_SHARE
        row: dict[Earlier, Any] = recent(self.unused if is_unused else self.rows, draw)
        return row


class ArgumentChooser:
    def __init__(self, description: Description, examples: Examples, draw: Draw) -> None:
        self._description = description
        self._examples = examples
        self._draw = draw
        self.count = 0
        self._follow_ups = FollowUps(draw)
        self._pools: dict[tuple[Any, str, str], _Pool] = {}
        """(key, the later operation, the earlier one) -> pool."""
        self._references: dict[str, dict[str, list[Earlier]]] = defaultdict(lambda: defaultdict(list))
        """The earlier operation -> the later one -> what that takes from it."""
        self._seen: dict[tuple[Any, str, type], list[Any]] = defaultdict(list)
        """(key, a name or a kind of origin, type) -> values, for parameters that have only an annotation."""
        self._known: set[tuple[Any, str, Any]] = set()
        self._habits: dict[str, float] = {}
        """The name of an annotated parameter -> how much this run prefers new values for it."""
        self._taken: dict[str, list[tuple[_Pool, dict[Earlier, Any]]]] = {}
        """The arguments of a change in flight -> the rows that they came from."""
        for operation in description.operations.values():
            for parameter in operation.parameters:
                if isinstance(parameter.source, Earlier):
                    self._references[parameter.source.operation][operation.name].append(parameter.source)

    def choose(self, operation: Operation, key: Any, *, is_change: bool) -> Arguments | None:
        """None if the operation needs an earlier call that has not happened yet."""
        arguments: Arguments = {}
        rows: dict[str, dict[Earlier, Any]] = {}
        used: set[Earlier] = set()
        taken = []
        for parameter in operation.parameters:
            source = parameter.source
            if not isinstance(source, Earlier):
                arguments[parameter.name] = self._own_value(operation, parameter, key)
                continue
            pool = self._pools.get((key, operation.name, source.operation))
            if pool is None or not pool.rows:
                return None
            # An id and its token come from the same call, but the two accounts of a transfer do not.
            if source.operation not in rows or source in used:
                rows[source.operation] = pool.choose(self._draw, prefers_unused=is_change)
                taken.append((pool, rows[source.operation]))
            used.add(source)
            arguments[parameter.name] = self._earlier_value(parameter, source, rows[source.operation])
        arguments |= self._follow_ups.choose(operation, key, is_change=is_change)
        if is_change and taken:
            self._taken[repr((operation.name, arguments))] = taken
        return arguments

    def all_known(self, operation: Operation, key: Any) -> Iterator[Arguments]:
        """A sample of the arguments that the run has touched, the newest first."""
        options = [self._known_values(operation, parameter, key) for parameter in operation.parameters]
        if not all(options):
            return
        for index in range(max(map(len, options), default=1)):
            pairs = zip(operation.parameters, options, strict=True)
            yield {parameter.name: values[-1 - index % len(values)] for parameter, values in pairs}

    def every_value(self, operation: Operation, parameter: Parameter, key: Any) -> list[Any]:
        """All values that the parameter is known to take with this key. Earlier ones come newest first."""
        if isinstance(parameter.source, Choice):
            return [self._encoded(operation, value) for value in parameter.source.values]
        return self._known_values(operation, parameter, key)[::-1]

    def learn_all_items(self, operation: Operation, key: Any, arguments: Arguments, result: list[Any]) -> None:
        """``learn`` keeps only a sample of a long result. This adds the rest."""
        for later in self._references[operation.name]:
            for item in result:
                self._pools[key, later, operation.name].add(Origin(arguments, result, item), is_promising=False)

    def _known_values(self, operation: Operation, parameter: Parameter, key: Any) -> list[Any]:
        source = parameter.source
        if isinstance(source, Earlier):
            pool = self._pools.get((key, operation.name, source.operation))
            return [self._earlier_value(parameter, source, row) for row in pool.rows] if pool else []
        if isinstance(source, Choice):
            return [self._encoded(operation, value) for value in source.values[: 8 * MAX_ITEMS]]
        if isinstance(source, Drawn):
            return self._examples[example_name(operation, parameter)]
        if isinstance(source, Key | Unique):
            return [self._own_value(operation, parameter, key)]
        seen = [value for name in ("<result>", parameter.name) for value in self._seen[key, name, parameter.annotation]]
        return list(dict.fromkeys(seen)) or [self._own_value(operation, parameter, key)]

    def _earlier_value(self, parameter: Parameter, source: Earlier, row: dict[Earlier, Any]) -> Any:
        origin = self._description.operations[source.operation]
        is_argument = any(one.name == source.field for one in origin.parameters)
        return row[source] if is_argument else encode(as_annotated(row[source], parameter.annotation))

    def _own_value(self, operation: Operation, parameter: Parameter, key: Any) -> Any:
        source = parameter.source
        if isinstance(source, Key):
            return encode(as_annotated(key, parameter.annotation))
        if isinstance(source, Unique):
            return self._unique(source.prefix, parameter)
        if isinstance(source, Choice):
            return self._encoded(operation, choice(self._draw, source.values))
        if isinstance(source, Drawn):
            return choice(self._draw, self._examples[example_name(operation, parameter)])
        return self._guess(parameter, key)

    def _encoded(self, operation: Operation, value: Any) -> Any:
        try:
            return encode(value)
        except TypeError as error:
            raise UserError(f"{operation.place}: {error}; use plain values") from error

    def _unique(self, prefix: str, parameter: Parameter) -> Any:
        self.count += 1
        if parameter.annotation is int:
            return self.count
        text = f"{prefix}{self.count:04}"
        return encode(text.encode()) if parameter.annotation is bytes else text

    def _guess(self, parameter: Parameter, key: Any) -> Any:
        """The annotation does not say whether it is a name, an id or a payload, so each run tries another mix."""
        if parameter.name not in self._habits:
            self._habits[parameter.name] = choice(self._draw, (0.2, 1.0, 3.0))
        shares = {parameter.name: 1.0, "<result>": 1.0, "<argument>": 0.4}
        shares = {name: share for name, share in shares.items() if self._seen[key, name, parameter.annotation]}
        origin = weighted(self._draw, shares | {"": self._habits[parameter.name]})
        if origin:
            return recent(self._seen[key, origin, parameter.annotation], self._draw)
        return choice(self._draw, SMALL_INTEGERS) if parameter.annotation is int else self._unique("v", parameter)

    def learn(self, operation: Operation, key: Any, arguments: Arguments, result: Any = MISSING) -> None:
        """Remember a call that was answered or, without ``result``, one that may have happened."""
        is_promising = is_success(result)
        taken = self._taken.pop(repr((operation.name, arguments)), ())
        if result is not MISSING:
            self._follow_ups.learn(operation, key, arguments, result, succeeded=is_promising)
            for pool, row in taken:
                if row in pool.unused[-8 * MAX_ITEMS :]:
                    pool.unused.remove(row)
        items = self._items(result)
        for later, references in self._references[operation.name].items():
            pool = self._pools.setdefault((key, later, operation.name), _Pool(references))
            for item in items:
                pool.add(Origin(arguments, result, item), is_promising=is_promising)
        if is_promising:
            self._learn_scalars(key, arguments, items)

    def _items(self, result: Any) -> list[Any]:
        if error_of(result) or result == []:
            return [MISSING]
        if type(result) is not list:
            return [result]
        return result if len(result) <= MAX_ITEMS else [choice(self._draw, result) for _ in range(MAX_ITEMS)]

    def _learn_scalars(self, key: Any, arguments: Arguments, items: list[Any]) -> None:
        named = [pair for name, value in arguments.items() for pair in ((name, value), ("<argument>", value))]
        for item in items:
            if type(item) is dict and len(item) <= MAX_ITEMS:
                named += [pair for name, value in item.items() for pair in ((name, value), ("<result>", value))]
            else:
                named.append(("<result>", item))
        for name, value in named:
            if type(value) in (int, str) and (key, name, value) not in self._known:
                self._known.add((key, name, value))
                self._seen[key, name, type(value)].append(value)
