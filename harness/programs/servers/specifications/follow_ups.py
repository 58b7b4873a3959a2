"""Finds out which earlier call a rejected operation should take its arguments from.

``finish(job_id, worker)`` succeeds only with the id and the worker of one ``claim``. Annotations do not say so, and
independent guesses rarely meet. So an operation whose guesses are rejected tries *links* to earlier calls, and keeps those
that succeed.
"""

from collections import defaultdict
from dataclasses import dataclass
from typing import Any, NamedTuple

from harness.programs.servers.specifications.description import Guessed, Operation, Parameter
from nemesis.draws import Draw, choice, weighted

Fields = dict[str, int | str]
"""The integers and strings of one successful call: its arguments and the parts of its result, by name."""
RESULT = "<result>"
LINKED_SHARE = 0.85
"""The share of calls that use a link, if all guesses of their operation fail. The others test how it rejects a call."""
NEW_LINK_WEIGHT = 0.15
"""Compared with the success rates of the links that have worked."""
UNUSED_MAX = 16


class Link(NamedTuple):
    origin: str
    """The earlier operation."""
    fields: tuple[tuple[str, str], ...]
    """(parameter, the field that it takes). Other parameters are guessed independently."""


@dataclass
class _Score:
    tries: int = 0
    successes: int = 0

    @property
    def rate(self) -> float:
        return self.successes / self.tries if self.tries else 1.0


def recent(values: list[Any], draw: Draw) -> Any:
    """Choose a random value, preferring recent ones: its age is log-uniform."""
    return values[-int((len(values) + 1) ** draw())]


def _likeness(parameter: str, field: str) -> float:
    """How strongly the names suggest that the parameter takes this field, as ``job_id`` and ``id`` do."""
    if field == parameter:
        return 10.0
    if set(field.split("_")) & set(parameter.split("_")):
        return 6.0
    return 3.0 if field.startswith(RESULT) else 1.0


def _fields_of(arguments: dict[str, Any], result: Any) -> Fields:
    if type(result) is dict:
        parts = result
    elif type(result) is list:
        parts = {f"{RESULT}{position}": item for position, item in enumerate(result[:UNUSED_MAX])}
    else:
        parts = {RESULT: result}
    if len(parts) > UNUSED_MAX:  # a table, not a record
        parts = {}
    return {name: value for name, value in (arguments | parts).items() if type(value) in (int, str)}


class FollowUps:
    def __init__(self, draw: Draw) -> None:
        self._draw = draw
        self._calls: dict[Any, dict[str, list[Fields]]] = defaultdict(dict)
        """Key -> operation -> its successful calls."""
        self._unused: dict[tuple[Any, str], list[Fields]] = defaultdict(list)
        """The newest of those that no change has followed up yet."""
        self._scores: dict[str, dict[Link | None, _Score]] = defaultdict(lambda: defaultdict(_Score))
        """Operation -> link -> score. None stands for independent guesses."""
        self._in_flight: dict[tuple[Any, str], list[tuple[Link, Fields, bool]]] = defaultdict(list)
        """(key, operation) -> the link, the earlier call, and whether the call uses that up."""

    def choose(self, operation: Operation, key: Any, *, is_change: bool) -> Fields:
        """Values for some of the guessed parameters. None of them, as long as independent guesses succeed."""
        guessed = [parameter for parameter in operation.parameters if isinstance(parameter.source, Guessed)]
        scores = self._scores[operation.name]
        if not guessed or not self._calls.get(key) or self._draw() >= LINKED_SHARE * (1 - scores[None].rate):
            return {}
        rates = {link: score.rate**2 for link, score in scores.items() if link and score.successes}
        is_new = self._draw() * (sum(rates.values()) + NEW_LINK_WEIGHT) < NEW_LINK_WEIGHT
        link = self._new_link(guessed, key) if is_new else weighted(self._draw, rates)
        call = self._earlier_call(key, link.origin)
        types = {parameter.name: parameter.annotation for parameter in guessed}
        if not link.fields or any(type(call.get(field)) is not types[name] for name, field in link.fields):
            return {}
        in_flight = self._in_flight[key, operation.name]
        in_flight.append((link, call, is_change))
        del in_flight[:-UNUSED_MAX]  # refused calls are never reported
        return {name: call[field] for name, field in link.fields}

    def _earlier_call(self, key: Any, origin: str) -> Fields:
        calls = self._unused[key, origin] or self._calls[key].get(origin)
        return recent(calls, self._draw) if calls else {}

    def _new_link(self, parameters: list[Parameter], key: Any) -> Link:
        origin = choice(self._draw, list(self._calls[key]))
        call = self._earlier_call(key, origin)
        fields = []
        for parameter in parameters:
            fitting = [field for field, value in call.items() if type(value) is parameter.annotation]
            weights = {field: _likeness(parameter.name, field) for field in fitting}
            if field := weighted(self._draw, weights | {"": 1.0}):
                fields.append((parameter.name, field))
        return Link(origin, tuple(fields))

    def learn(self, operation: Operation, key: Any, arguments: dict[str, Any], result: Any, *, succeeded: bool) -> None:
        """Note a call that was answered."""
        link = self._end_call(operation, key, arguments, succeeded=succeeded)
        score = self._scores[operation.name][link]
        score.tries += 1
        score.successes += succeeded
        found_nothing = operation.has_result and result in (None, [])
        if succeeded and not found_nothing and (fields := _fields_of(arguments, result)):
            self._calls[key].setdefault(operation.name, []).append(fields)
            unused = self._unused[key, operation.name]
            unused.append(fields)
            del unused[:-UNUSED_MAX]

    def _end_call(self, operation: Operation, key: Any, arguments: dict[str, Any], *, succeeded: bool) -> Link | None:
        """Returns the link that gave these arguments, if any."""
        in_flight = self._in_flight[key, operation.name]
        for position, (link, call, uses_up) in enumerate(in_flight):
            if all(arguments[name] == call[field] for name, field in link.fields):
                del in_flight[position]
                if succeeded and uses_up and call in self._unused[key, link.origin]:
                    self._unused[key, link.origin].remove(call)
                return link
        return None
