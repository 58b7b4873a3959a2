"""The counterexample of the built-in Paxos as a space-time diagram.

``counterexample`` chooses the steps, and ``spacetime_layout`` positions them. This module adds labels and arrows.

* Values are letters (A, B, …), so that two values for one slot can be distinguished without colour.
* Messages are drawn only if the network recorded them (trace rows of kind ``message``).
* A promise or vote is sent only once it is durable, so each such message adds a "disk" note beside the sender's lane.
* At most ``MAX_STEPS`` steps and ``MAX_MESSAGES`` messages are drawn; the diagram says how many steps there were.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import NamedTuple, TypeVar

from harness.record.results import Violation
from harness.record.rows import Ballot
from harness.text.times import span
from reports.figures.spacetime_layout import (
    LETTER_WIDTH,
    LOST_ARROW_SHARE,
    MARK_RADIUS,
    MAX_STEPS,
    Arrow,
    Diagram,
    Durable,
    Layout,
    Step,
)
from reports.model import ProtocolEvent, RunModel
from reports.paxos.commitments import SentAt
from reports.paxos.counterexample import counterexample
from reports.paxos.explain import FAULT, NO_SLOT, VERDICT, Commitment, Letters, Remark, promise_text, votes_recovered
from reports.paxos.relevant_steps import SLOT_KINDS
from reports.wording import ballot_name, shown

MAX_MESSAGES = 80
PHASE_1 = ("Prepare", "Promise")

MARGIN = 100
"""The minimum room for the label of the last lane."""
_LABEL_OFFSET = 20
"""The room between a lane's middle and its labels. All lengths are in pixels."""
_NOTE_REACH = 12
"""A "disk" note hides an arrow's end that is less than this far above or below it."""
_NOTE_GAP = 2
_VIOLATIONS_TRIED = 3
_Row = TypeVar("_Row")


class _Mark(NamedTuple):
    shape: str
    word: str


_MARKS = {
    "prepare": _Mark("triangle", "prepare"),
    "promised": _Mark("diamond", "promise"),
    "leader": _Mark("star", "leads"),
    "propose": _Mark("arrow", "propose"),
    "accepted": _Mark("square", "vote"),
    "chosen": _Mark("circle", "learns"),
    "recovered": _Mark("ring", "recovers"),
    "started": _Mark("ring", "starts"),
    "stopped": _Mark("cross", "stops"),
    "step_down": _Mark("cross", "gives up"),
    "applied": _Mark("pentagon", "executes"),
    FAULT: _Mark("bolt", ""),
    VERDICT: _Mark("burst", "violation"),
}
"""How each kind of event is drawn."""


def diagram(model: RunModel, violation: Violation) -> Diagram | None:
    """The steps that led to the violation; None if the trace of the run has none of them."""
    found = counterexample(model, violation)
    if found is None:
        return None
    slots = found.slots
    letters = found.letters
    drawn = _abridged(found.steps)
    remarks = _abridged(found.remarks)
    involved = {item.agent for item in drawn}.union(violation.agents)
    lanes = [name for name in model.agents if name in involved]
    layout = Layout(lanes, [item.time_ns for item in drawn], MARGIN)
    ballots = {item.event.ballot for item in drawn if item.event.ballot is not None}
    arrows = _arrows(model, layout, slots, ballots)
    notes = tuple(dict.fromkeys(_disk_notes(drawn, found.sent_at, letters, layout, slots)))  # without repeats
    steps = tuple(_step(row, item, remarks[row], letters, layout, slots) for row, item in enumerate(drawn))
    last_label_widths = (_LABEL_OFFSET + LETTER_WIDTH * len(step.label) for step in steps if step.lane == lanes[-1])
    return Diagram(
        width=layout.xs[lanes[-1]] + max([MARGIN, *last_label_widths]),
        height=layout.height,
        lane_width=layout.lane_width,
        lanes=tuple(layout.xs.items()),
        steps=steps,
        bands=tuple(layout.fault_bands(model)),
        arrows=tuple(_clear_of_notes(arrow, notes) for arrow in islice(arrows, MAX_MESSAGES)),
        letters=tuple(letters.legend),
        total=len(found.steps),
        begins_ns=layout.begin_ns,
        messages_recorded=any(item.event.kind == "message" for item in model.protocol),
        durable=notes,
    )


def _abridged(rows: list[_Row]) -> list[_Row]:
    """At most ``MAX_STEPS`` rows: a quarter from the beginning, and the others from the end."""
    if len(rows) <= MAX_STEPS:
        return rows
    head = MAX_STEPS // 4
    tail = 3 * MAX_STEPS // 4
    return rows[:head] + rows[-tail:]


def _step(
    row: int, item: ProtocolEvent, remark: Remark, letters: Letters, layout: Layout, slots: tuple[int, ...]
) -> Step:
    return Step(
        number=row + 1,
        lane=item.agent,
        x=layout.xs[item.agent],
        y=layout.ys[row],
        mark=_MARKS[item.event.kind].shape,
        letter=letters.of(item.event.value),
        hue=letters.hue(item.event.value),
        label=_label(item, slots),
        when=f"+{span(item.time_ns - layout.begin_ns)}",
        sentence=remark.sentence,
        conflict=remark.conflict,
        pause=layout.pauses[row],
    )


def first_diagram(model: RunModel) -> Diagram | None:
    """The first diagram that can be drawn, trying the first few violations of each check."""
    violations = (violation for check in model.checks for violation in check.violations[:_VIOLATIONS_TRIED])
    diagrams = (diagram(model, violation) for violation in violations)
    return next(filter(None, diagrams), None)


def _clear_of_notes(arrow: Arrow, notes: Sequence[Durable]) -> Arrow:
    """Shorten the arrow so that no "disk" note hides its ends."""

    def visible_x(x: float, y: float) -> float:
        for note in notes:
            if note.left < x < note.x and abs(note.y - y) < _NOTE_REACH:
                x = note.left - _NOTE_GAP
        return x

    return replace(arrow, x1=visible_x(arrow.x1, arrow.y1), x2=visible_x(arrow.x2, arrow.y2))


def _disk_notes(
    drawn: Sequence[ProtocolEvent], sent_at: SentAt, letters: Letters, layout: Layout, slots: tuple[int, ...]
) -> Iterator[Durable]:
    """A "disk" note for each drawn promise and vote, placed at the first message that reports it."""
    for item in drawn:
        kind = item.event.kind
        ballot = item.event.ballot
        if ballot is None or kind not in ("promised", "accepted"):
            continue
        slot = item.event.slot if kind == "accepted" else NO_SLOT  # a promise covers all slots
        sent_ns = sent_at.get(Commitment(item.agent, ballot, slot))
        if sent_ns is None or not item.time_ns <= sent_ns <= layout.end_ns:
            continue
        words = ["disk"]
        letter = letters.of(item.event.value)
        if letter:
            words.append(f"{item.event.slot}: {letter}" if len(slots) > 1 else letter)
        words.append(ballot_name(ballot))
        yield Durable(layout.xs[item.agent], layout.y_at(sent_ns), " ".join(words))


def _label(item: ProtocolEvent, slots: tuple[int, ...]) -> str:
    """The text beside a mark: what happened, the slot if the diagram has several, and the ballot."""
    event = item.event
    if event.kind == FAULT:
        return f"{shown(event.extra['kind'], 12)} {event.extra['word']}"
    label = _MARKS[event.kind].word
    if event.kind == "recovered":
        return f"{label}: {_recovered_state(item, slots)}"
    if len(slots) > 1 and event.kind in SLOT_KINDS | {"applied"}:
        label += f" {event.slot}"
    if event.ballot:
        label += f" {ballot_name(event.ballot)}"
    return label


def _recovered_state(item: ProtocolEvent, slots: tuple[int, ...]) -> str:
    """A restarted acceptor's promise, and its vote in the diagram's last slot unless that slot is compacted."""
    promise = promise_text(item.event.ballot)
    compacted_until = item.event.slot
    if not slots or slots[-1] <= compacted_until:
        return promise
    vote = votes_recovered(item).get(slots[-1])
    return f"{promise}, no vote" if vote is None else f"{promise}, vote {ballot_name(vote)}"


def _arrows(model: RunModel, layout: Layout, slots: tuple[int, ...], ballots: set[Ballot]) -> Iterator[Arrow]:
    """The messages between these lanes about these slots or these ballots' phase 1.

    A ``message`` row has the time of the arrival or loss. Its ``extra`` holds ``name``, ``source``, ``target``,
    ``fate`` and ``sent_ns``, which is still on the record's clock and not relative to the start of the run.
    """
    for item in model.protocol:
        extra = item.event.extra
        if item.event.kind != "message" or not isinstance(extra, dict):
            continue
        name = extra.get("name")
        is_relevant = item.event.ballot in ballots if name in PHASE_1 else item.event.slot in slots
        if not is_relevant:
            continue
        source = extra.get("source")
        target = extra.get("target")
        if source not in layout.xs or target not in layout.xs or not isinstance(extra.get("sent_ns"), int):
            continue
        sent_ns = extra["sent_ns"] - model.started_ns
        if sent_ns < layout.begin_ns or item.time_ns > layout.end_ns:
            continue
        lost = extra.get("fate") != "delivered"
        title = f"{shown(extra.get('name', 'message'), 24)} from {source} to {target}" + (", lost" if lost else "")
        x1, x2 = _arrow_ends(layout.xs[source], layout.xs[target], lost)
        yield Arrow(x1=x1, y1=layout.y_at(sent_ns), x2=x2, y2=layout.y_at(item.time_ns), lost=lost, title=title)


def _arrow_ends(source_x: float, target_x: float, lost: bool) -> tuple[float, float]:
    """An arrow leaves room for a mark on each lane. That of a lost message stops part of the way."""
    inset = MARK_RADIUS if target_x > source_x else -MARK_RADIUS
    if lost:
        return source_x + inset, source_x + LOST_ARROW_SHARE * (target_x - source_x)
    return source_x + inset, target_x - inset
