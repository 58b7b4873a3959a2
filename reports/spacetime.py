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

from harness.record.results import Violation
from harness.record.rows import Ballot
from reports.counterexample import SLOT_KINDS, SentAt, counterexample
from reports.explain import FAULT, NO_SLOT, VERDICT, Commitment, Letters, Remark, promise_text, votes_recovered
from reports.model import ProtocolEvent, RunModel
from reports.spacetime_layout import (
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
from reports.wording import ballot_name, shown, span

MAX_MESSAGES = 80
PHASE_1 = ("Prepare", "Promise")

MARGIN = 100
"""The minimum room for the label of the last lane."""
_MARKS: dict[str, tuple[str, str]] = {
    "prepare": ("triangle", "prepare"),
    "promised": ("diamond", "promise"),
    "leader": ("star", "leads"),
    "propose": ("arrow", "propose"),
    "accepted": ("square", "vote"),
    "chosen": ("circle", "learns"),
    "recovered": ("ring", "recovers"),
    "started": ("ring", "starts"),
    "stopped": ("cross", "stops"),
    "step_down": ("cross", "gives up"),
    "applied": ("pentagon", "executes"),
    FAULT: ("bolt", ""),
    VERDICT: ("burst", "violation"),
}
"""Kind of event -> (marker shape, label)."""


def diagram(model: RunModel, violation: Violation) -> Diagram | None:
    """The steps that led to the violation; None if the trace of the run has none of them."""
    found = counterexample(model, violation)
    if found is None:
        return None
    drawn, remarks, slots, letters, sent_at = found
    total = len(drawn)
    if total > MAX_STEPS:
        # A quarter of the rows show the beginning, and the others the end.
        kept = [*range(MAX_STEPS // 4), *range(total - 3 * MAX_STEPS // 4, total)]
        drawn = [drawn[index] for index in kept]
        remarks = [remarks[index] for index in kept]
    involved = {item.agent for item in drawn}.union(violation.agents)
    lanes = [name for name in model.agents if name in involved]
    layout = Layout(lanes, [item.time_ns for item in drawn], MARGIN)
    arrows = _arrows(model, layout, slots, {item.event.ballot for item in drawn if item.event.ballot is not None})
    durable = tuple(dict.fromkeys(_disk_notes(drawn, sent_at, letters, layout, slots)))
    steps = tuple(_step(row, item, remarks[row], letters, layout, slots) for row, item in enumerate(drawn))
    last_labels = (20 + LETTER_WIDTH * len(step.label) for step in steps if step.lane == lanes[-1])
    return Diagram(
        width=layout.xs[lanes[-1]] + max([MARGIN, *last_labels]),
        height=layout.height,
        lane_width=layout.lane_width,
        lanes=tuple(layout.xs.items()),
        steps=steps,
        bands=tuple(layout.fault_bands(model)),
        arrows=tuple(_clear_of_notes(arrow, durable) for arrow in islice(arrows, MAX_MESSAGES)),
        letters=tuple(letters.legend),
        total=total,
        begins_ns=layout.begin_ns,
        messages_recorded=any(item.event.kind == "message" for item in model.protocol),
        durable=durable,
    )


def _step(
    row: int, item: ProtocolEvent, remark: Remark, letters: Letters, layout: Layout, slots: tuple[int, ...]
) -> Step:
    shape, _ = _MARKS[item.event.kind]
    return Step(
        number=row + 1,
        lane=item.agent,
        x=layout.xs[item.agent],
        y=layout.ys[row],
        mark=shape,
        letter=letters.of(item.event.value),
        hue=letters.hue(item.event.value),
        label=_label(item, slots),
        when=f"+{span(item.time_ns - layout.begin_ns)}",
        sentence=remark.sentence,
        conflict=remark.conflict,
        pause=layout.pauses[row],
    )


def first_diagram(model: RunModel) -> Diagram | None:
    diagrams = (diagram(model, violation) for check in model.checks for violation in check.violations[:3])
    return next(filter(None, diagrams), None)


def _clear_of_notes(arrow: Arrow, durable: Sequence[Durable]) -> Arrow:
    """Shorten the arrow so that no "disk" note hides its ends."""
    x1, x2 = arrow.x1, arrow.x2
    for item in durable:
        if item.left < x1 < item.x and abs(item.y - arrow.y1) < 12:
            x1 = item.left - 2
        if item.left < x2 < item.x and abs(item.y - arrow.y2) < 12:
            x2 = item.left - 2
    return replace(arrow, x1=x1, x2=x2)


def _disk_notes(
    drawn: Sequence[ProtocolEvent], sent_at: SentAt, letters: Letters, layout: Layout, slots: tuple[int, ...]
) -> Iterator[Durable]:
    """A "disk" note for each drawn promise and vote, placed at the first message that reports it."""
    for item in drawn:
        kind = item.event.kind
        ballot = item.event.ballot
        if ballot is None or kind not in ("promised", "accepted"):
            continue
        sent = sent_at.get(Commitment(item.agent, ballot, item.event.slot if kind == "accepted" else NO_SLOT))
        if sent is not None and item.time_ns <= sent <= layout.end_ns:
            letter = letters.of(item.event.value)
            slot = f" {item.event.slot}:" if len(slots) > 1 and letter else ""
            text = f"disk{slot} {letter + ' ' if letter else ''}{ballot_name(ballot)}"
            yield Durable(layout.xs[item.agent], layout.y_at(sent), text)


def _label(item: ProtocolEvent, slots: tuple[int, ...]) -> str:
    if item.event.kind == FAULT:
        return f"{shown(item.event.extra['kind'], 12)} {item.event.extra['word']}"
    _, word = _MARKS[item.event.kind]
    if item.event.kind == "recovered":
        state = [promise_text(item.event.ballot)]
        compacted_until = item.event.slot
        if slots and compacted_until < slots[-1]:
            vote = votes_recovered(item).get(slots[-1])
            state.append("no vote" if vote is None else f"vote {ballot_name(vote)}")
        return f"{word}: {', '.join(state)}"
    where = f" {item.event.slot}" if len(slots) > 1 and item.event.kind in SLOT_KINDS | {"applied"} else ""
    if item.event.ballot:
        return f"{word}{where} {ballot_name(item.event.ballot)}"
    return f"{word}{where}"


def _arrows(model: RunModel, layout: Layout, slots: tuple[int, ...], ballots: set[Ballot]) -> Iterator[Arrow]:
    """The messages between these lanes about these slots or these ballots' phase 1."""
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
        sent = extra.get("sent_ns")
        if source not in layout.xs or target not in layout.xs or not isinstance(sent, int):
            continue
        sent -= model.started_ns
        if sent < layout.begin_ns or item.time_ns > layout.end_ns:
            continue
        lost = extra.get("fate") != "delivered"
        x1, x2 = layout.xs[source], layout.xs[target]
        title = f"{shown(extra.get('name', 'message'), 24)} from {source} to {target}" + (", lost" if lost else "")
        side = MARK_RADIUS if x2 > x1 else -MARK_RADIUS
        stop = x1 + LOST_ARROW_SHARE * (x2 - x1) if lost else x2 - side
        yield Arrow(x1 + side, y1=layout.y_at(sent), x2=stop, y2=layout.y_at(item.time_ns), lost=lost, title=title)
