"""The parts of an oracle: a handler for each kind of event, and a sink for the violations that it finds.

An oracle checks invariants by watching the events of all agents (Paxos nodes). Its method ``on_KIND`` is called for
each event of that kind, always with the same arguments:

* ``agent``, ``inc``, ``time_ns``: the node's id, its incarnation (which each restart raises), and the time;
* ``ballot``, ``slot``, ``value``, ``extra``: the event's data. Each handler's annotations say what it reads in them,
  with the types of ``events.py``.

They are separate arguments, so that the simulator's hottest path creates no object for an event.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import Any, Protocol

from harness.checkers.agreed_log import brief
from harness.record.results import Violation
from harness.record.rows import Ballot

Handler = Callable[[int, int, int, Any, int, Any, Any], None]
"""(agent, incarnation, time_ns, ballot, slot, value, extra)"""

NO_BALLOT: Ballot = (-1, -1)
MAX_VIOLATIONS = 50
"""Violations kept per run, besides the first of each rule. Later ones are mostly consequences of the first."""


class Oracle(Protocol):
    handlers: dict[str, Handler]
    """Kind of event -> handler."""


class Sink:
    """Collects violations, and knows the names of agents."""

    def __init__(self, names: Mapping[int, str] | None) -> None:
        self.violations: list[Violation] = []
        self.names = names or {}

    def name(self, agent: int) -> str:
        return self.names.get(agent, f"agent {agent}")

    def add(
        self,
        rule: str,
        sentence: str,
        time_ns: int,
        agents: tuple[int, ...],
        slot: int | None = None,
        values: tuple[Any, ...] = (),
        **details: Any,
    ) -> None:
        if len(self.violations) < MAX_VIOLATIONS or all(kept.rule != rule for kept in self.violations):
            names = tuple(map(self.name, agents))
            shown = tuple(map(brief, values))
            self.violations.append(
                Violation(rule, sentence, time_ns, slot, agents=names, values=shown, details=details)
            )

    def blame(
        self,
        rule: str,
        agent: int,
        what: str,
        time_ns: int,
        slot: int | None = None,
        values: tuple[Any, ...] = (),
        *,
        other: int | None = None,
        **details: Any,
    ) -> None:
        """Add a violation whose sentence is the agent's name followed by ``what``.

        ``other``: a second agent involved.
        """
        agents = (agent,) if other is None else (agent, other)
        self.add(rule, f"{self.name(agent)} {what}", time_ns, agents, slot, values, **details)


class BaseOracle:
    """An oracle that reports its violations to ``sink``. For ``shared``, see ``handlers_of``."""

    def __init__(self, sink: Sink, **shared: Handler) -> None:
        self.sink = sink
        self.handlers = handlers_of(self, **shared)


def handlers_of(oracle: object, **shared: Handler) -> dict[str, Handler]:
    """Each method ``on_KIND`` handles that kind of event. ``shared`` adds kinds whose method has another name."""
    oracle_class: type = type(oracle)
    return {kind: getattr(oracle, name) for kind, name in _handler_names(oracle_class)} | shared


@cache
def _handler_names(oracle_class: type) -> tuple[tuple[str, str], ...]:
    """(kind of event, name of its method). Searching for them anew would take a tenth of a short run."""
    return tuple((name.removeprefix("on_"), name) for name in dir(oracle_class) if name.startswith("on_"))


def show(ballot: Ballot | None) -> str:
    if ballot is None or ballot == NO_BALLOT:
        return "no ballot"
    round_, owner = ballot
    return f"ballot {round_}.{owner}"


def show_promise(ballot: Ballot | None) -> str:
    return "no promise" if ballot is None or ballot == NO_BALLOT else f"a promise of {show(ballot)}"


def ignore(agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
    """A handler that does nothing."""


def in_turn(handlers: Sequence[Handler]) -> Handler:
    """Combine handlers into one that calls them in order. One or two, the usual cases, need no loop."""
    if len(handlers) == 1:
        return handlers[0]
    every = tuple(handlers)
    first, second = every[:2]

    def call_two(agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        first(agent, inc, time_ns, ballot, slot, value, extra)
        second(agent, inc, time_ns, ballot, slot, value, extra)

    def call_all(agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        for handler in every:
            handler(agent, inc, time_ns, ballot, slot, value, extra)

    return call_two if len(every) == 2 else call_all
