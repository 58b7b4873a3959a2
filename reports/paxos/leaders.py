"""Who led the built-in Paxos when, for the chart below the agreement view. An *agent* is a node."""

from bisect import bisect_left
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from harness.record.rows import Ballot
from reports.model import RunModel, takes_down
from reports.paxos.slot_grid import GUTTER, WIDTH
from reports.wording import ballot_name

MAX_LEADERSHIPS = 300


@dataclass(frozen=True)
class Leadership:
    """A leader's term.

    It lasts from the end of phase 1 until the agent steps down, stops or is killed, or until the run ends.
    """

    agent: str
    ballot: Ballot
    begin_ns: int
    end_ns: int
    x: float
    width: float
    label: str
    duel: bool
    """Whether another agent led at the same time."""


@dataclass(frozen=True)
class Attempt:
    """The start of a phase 1, whether or not it succeeded."""

    agent: str
    x: float
    label: str
    time_ns: int


@dataclass(frozen=True)
class Leaders:
    lanes: tuple[str, ...]
    leaderships: tuple[Leadership, ...]
    total: int
    duels: int
    attempts: tuple[Attempt, ...]
    attempts_total: int


class Term(NamedTuple):
    agent: str
    ballot: Ballot
    begin_ns: int
    end_ns: int


class _Transition(NamedTuple):
    """It ends the agent's term, if there is one. With a ballot, it also begins the next."""

    time_ns: int
    agent: str
    ballot: Ballot | None = None


def leaders(model: RunModel) -> Leaders:
    """Find the leaderships in the trace. Those that overlap on different agents are *duels*."""
    terms = sorted(traced_terms(model), key=lambda term: term.begin_ns)
    duelling: set[int] = set()
    duels = 0
    for index, term in enumerate(terms):
        first_later = bisect_left(terms, term.end_ns, key=lambda other: other.begin_ns)
        rivals = [other for other in range(index + 1, first_later) if terms[other].agent != term.agent]
        if rivals:
            duels += len(rivals)
            duelling.update([index, *rivals])
    scale = (WIDTH - GUTTER) / model.duration_ns
    leaderships = []
    for index, (name, ballot, begin, end) in enumerate(terms[:MAX_LEADERSHIPS]):
        x = GUTTER + begin * scale
        width = max(2.0, (end - begin) * scale)
        leaderships.append(
            Leadership(name, ballot, begin, end, x, width, label=ballot_name(ballot), duel=index in duelling)
        )
    prepares = list(model.protocol.steps("prepare"))
    attempts = tuple(
        Attempt(item.agent, GUTTER + item.time_ns * scale, ballot_name(item.event.ballot), item.time_ns)
        for item in prepares[:MAX_LEADERSHIPS]
    )
    active = {term.agent for term in terms} | {item.agent for item in prepares}
    lanes = tuple(name for name in model.agents if name in active)
    return Leaders(
        lanes, tuple(leaderships), total=len(terms), duels=duels, attempts=attempts, attempts_total=len(prepares)
    )


def traced_terms(model: RunModel) -> Iterator[Term]:
    transitions = []
    for item in model.protocol.steps("leader", "step_down", "started", "stopped"):
        if item.event.kind == "leader":
            transitions.append(_Transition(item.time_ns, item.agent, item.event.ballot))
        else:
            transitions.append(_Transition(item.time_ns, item.agent))
    for fault, begin_ns, _ in model.fault_spans(0, model.duration_ns):
        if takes_down(fault.kind):
            transitions += [_Transition(begin_ns, name) for name in fault.targets]
    leading: dict[str, Term] = {}
    for time_ns, name, ballot in sorted(transitions, key=lambda transition: transition.time_ns):
        if name in leading:
            yield leading.pop(name)._replace(end_ns=time_ns)
        if ballot is not None:
            leading[name] = Term(name, ballot, time_ns, model.duration_ns)
    yield from leading.values()
