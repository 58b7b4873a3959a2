"""The counterexample of the built-in Paxos as a space-time diagram: a lane per process, a row per step,
time running downwards.

``wire.py`` builds the same diagram for black-box systems.

Rules
-----
* Rows are evenly spaced, because the order matters more than the scale.
  The left edge shows the time, and marks long pauses.
* Values are letters (A, B, …), so that two values for one slot can be distinguished without colour.
* Messages are drawn only if the network recorded them (trace rows of kind ``message``).
* A promise or vote is sent only once it is durable, so each such message adds a "disk" note beside the sender's lane.
* The last step shows the violation. If no step breaks a rule by itself, a step is added that states it.
* At most ``MAX_STEPS`` steps and ``MAX_MESSAGES`` messages are drawn; the diagram says how many steps there were.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from heapq import merge
from itertools import accumulate, islice, pairwise
from operator import attrgetter

from harness.record.results import Violation
from harness.record.rows import AgentEvent, Ballot
from reports.explain import EXPLAINED, FAULT, VERDICT, Letters, Reader, Remark, votes_recovered
from reports.model import ProtocolEvent, RunModel, device
from reports.wording import ballot_name, joined, shown, span

MAX_STEPS = 48
MAX_MESSAGES = 80
PHASE_1 = ("Prepare", "Promise")
CONTEXT_STEPS = 24
"""Steps shown before a violation that names no slot."""

WIDTH = 940
GUTTER = 84
ROW = 34
PAUSE_ROOM = 22
"""Extra height before a step that follows a long pause."""
MARGIN = 100
"""The minimum room for the label of the last lane."""
LETTER_WIDTH = 7
HEAD = 46
MIN_LANE_WIDTH = 104
MAX_LANE_WIDTH = 220
MARK_RADIUS = 11
"""Arrows begin and end this far from the middle of a lane, so that they do not cross the marks."""
_PAUSE_NS = 20_000_000
_SLOT_KINDS = frozenset({"propose", "accepted", "chosen"})
_BALLOT_KINDS = frozenset({"prepare", "promised", "leader", "step_down"})
_EXECUTION_RULES = ("exactly-once/", "decision/", "applied-order/")
"""Prefixes of the rules about command execution. For their violations, ``applied`` steps are drawn too."""
_END_OF_RUN_RULES = ("durability/", "liveness/")
"""Prefixes of the rules whose violations show only at the end of the run: lost writes and stalls."""
_time = attrgetter("time_ns")
_SentAt = dict[tuple[str, Ballot, int], int]
"""(agent, ballot, slot; 0 for a promise) -> time."""
MAX_SLOTS = 3
_DURABLE_BEFORE = {"Promise": "promised", "Accepted": "accepted"}
"""Message name -> the kind of event that must be durable before the message is sent."""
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


@dataclass(frozen=True)
class Step:
    """One row: what happened, where it is drawn, and what it means."""

    number: int
    lane: str
    x: float
    y: float
    mark: str
    letter: str
    hue: int
    """The index of the letter's colour, 0 to 3."""
    label: str
    when: str
    sentence: str
    conflict: bool
    pause: str
    """Length of a long pause before this step; empty if there is none."""


@dataclass(frozen=True)
class Band:
    x: float
    y: float
    height: float
    device: str
    label: str
    title: str


@dataclass(frozen=True)
class Arrow:
    """A message; a lost one ends in a cross."""

    x1: float
    y1: float
    x2: float
    y2: float
    lost: bool
    title: str


@dataclass(frozen=True)
class Durable:
    """A "disk" note: a promise or vote that must be durable from here on.
    It is drawn left of ``x``, the lane's middle."""

    x: float
    y: float
    text: str

    @property
    def width(self) -> float:
        return round(4 + 5.9 * len(self.text), 1)

    @property
    def left(self) -> float:
        return self.x - 13 - self.width


@dataclass(frozen=True)
class Diagram:
    """Ready to be drawn; lengths in pixels."""

    width: float
    height: float
    lane_width: float
    lanes: tuple[tuple[str, float], ...]
    """(name, x of its middle)"""
    steps: tuple[Step, ...]
    bands: tuple[Band, ...]
    arrows: tuple[Arrow, ...]
    letters: tuple[tuple[str, str], ...]
    """(letter, what the value is)"""
    total: int
    """The number of relevant steps, of which ``len(steps)`` are drawn."""
    begins_ns: int
    """Time of the first row."""
    messages_recorded: bool
    durable: tuple[Durable, ...] = ()


class Layout:
    """The pixel positions of lanes and rows.
    ``times``: the time of each row; ``margin``: the room right of the last lane."""

    def __init__(self, lanes: Sequence[str], times: Sequence[int], margin: int) -> None:
        self.times = times
        self.begin_ns = times[0]
        self.end_ns = times[-1]
        self.lane_width = max(MIN_LANE_WIDTH, min(MAX_LANE_WIDTH, (WIDTH - GUTTER - margin // 2) // len(lanes)))
        self.xs = {name: GUTTER + self.lane_width * (index + 0.5) for index, name in enumerate(lanes)}
        gaps_ns = [0, *(late - early for early, late in pairwise(times))]
        self.pauses = [span(gap_ns) if gap_ns > _PAUSE_NS else "" for gap_ns in gaps_ns]
        """For each row, the length of a long pause before it, or ""."""
        heights = (ROW + (PAUSE_ROOM if pause else 0) for pause in self.pauses)
        self.ys = list(accumulate(heights, initial=HEAD - 0.1 * ROW))[1:]
        self.height = self.ys[-1] + 0.7 * ROW

    def y_at(self, time_ns: int) -> float:
        """Interpolates between rows, and puts earlier and later times half a row beyond the ends."""
        times = self.times
        ys = self.ys
        if not self.begin_ns <= time_ns <= self.end_ns:
            return ys[0] - 0.5 * ROW if time_ns < self.begin_ns else ys[-1] + 0.5 * ROW
        row = bisect_left(times, time_ns)
        if times[row] == time_ns:
            return ys[row]
        part = (time_ns - times[row - 1]) / (times[row] - times[row - 1])
        return ys[row - 1] + part * (ys[row] - ys[row - 1])

    def fault_bands(self, model: RunModel) -> Iterator[Band]:
        """Shaded bands for the faults that took effect on these lanes during these rows."""
        for fault in model.all_faults:
            until = self.end_ns + 1 if fault.end_ns is None else fault.end_ns
            if fault.begin_ns is None or not fault.landed or fault.begin_ns > self.end_ns or until < self.begin_ns:
                continue
            top = self.y_at(fault.begin_ns)
            bottom = self.y_at(until)
            title = f"{shown(fault.describe)}, on {joined([shown(name, 16) for name in fault.targets])}"
            for left in (self.xs[name] - self.lane_width / 2 + 4 for name in fault.targets if name in self.xs):
                yield Band(
                    left,
                    top,
                    height=max(6.0, bottom - top),
                    device=device(fault.kind),
                    label=shown(fault.kind, 16),
                    title=title,
                )


def diagram(model: RunModel, violation: Violation) -> Diagram | None:
    """The steps that led to the violation; None if the trace of the run has none of them."""
    slots = _slots(model, violation)
    visible_ns = (
        model.duration_ns if violation.rule.startswith(_END_OF_RUN_RULES) else run_time(model, violation.time_ns)
    )
    wanted = _steps_of_slots(model, violation, slots, visible_ns) if slots else _steps_before(model, violation)
    if not wanted:
        return None
    wanted = sorted([*wanted, *_fault_steps(model, wanted)], key=_time)
    sent_at = _first_sent(model)
    remarks, reader = _remarks(model, wanted, sent_at)
    if not any(remark.conflict for remark in remarks):
        last = _violation_step(violation, wanted, visible_ns)
        wanted = [*(item for item in wanted if item.time_ns <= visible_ns), last]
        remarks, reader = _remarks(model, wanted, sent_at)
    total = len(wanted)
    if total > MAX_STEPS:
        # A quarter of the rows show the beginning, and the others the end.
        kept = [*range(MAX_STEPS // 4), *range(total - 3 * MAX_STEPS // 4, total)]
        wanted = [wanted[index] for index in kept]
        remarks = [remarks[index] for index in kept]
    involved = {item.agent for item in wanted}.union(violation.agents)
    lanes = [name for name in model.agents if name in involved]
    layout = Layout(lanes, [item.time_ns for item in wanted], MARGIN)
    arrows = _arrows(model, layout, slots, {item.event.ballot for item in wanted if item.event.ballot is not None})
    durable = tuple(dict.fromkeys(_durable(wanted, sent_at or {}, reader, layout, slots)))
    steps = tuple(_step(row, item, remarks[row], reader.letters, layout, slots) for row, item in enumerate(wanted))
    last_labels = (20 + LETTER_WIDTH * len(step.label) for step in steps if step.lane == lanes[-1])
    return Diagram(
        width=layout.xs[lanes[-1]] + max([MARGIN, *last_labels]),
        height=layout.height,
        lane_width=layout.lane_width,
        lanes=tuple(layout.xs.items()),
        steps=steps,
        bands=tuple(layout.fault_bands(model)),
        arrows=tuple(_clear_of_notes(arrow, durable) for arrow in islice(arrows, MAX_MESSAGES)),
        letters=tuple(reader.letters.legend),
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


def run_time(model: RunModel, time_ns: int) -> int:
    """Convert a time in the results to time since the run began. Some checkers report raw timestamps instead."""
    on_clock = model.started_ns > model.duration_ns and time_ns >= model.started_ns
    return time_ns - model.started_ns if on_clock else time_ns


def _slots(model: RunModel, violation: Violation) -> tuple[int, ...]:
    """The violation's slot, and any other slots in which the violation's command was chosen."""
    slots = [] if violation.slot is None else [violation.slot]
    named = violation.details.get("operation")
    if isinstance(named, list | tuple) and len(named) == 2:
        wanted = tuple(named)
        holds = [any((command.client, command.seq) == wanted for command in value) for value in model.values]
        for slot, value_id in zip(model.learned["slot"].tolist(), model.learned["value_id"].tolist(), strict=True):
            if holds[value_id] and slot not in slots:
                slots.append(slot)
    return tuple(sorted(slots[:MAX_SLOTS]))


def _steps_of_slots(
    model: RunModel, violation: Violation, slots: tuple[int, ...], visible_ns: int
) -> list[ProtocolEvent]:
    """Everything about these slots, with the elections of the ballots that took part; repeated votes are left out."""
    kinds = _SLOT_KINDS | {"applied"} if violation.rule.startswith(_EXECUTION_RULES) else _SLOT_KINDS
    about = [item for item in model.protocol if item.event.slot in slots and item.event.kind in kinds]
    if not about:
        return []
    ballots = {item.event.ballot for item in about if item.event.ballot is not None}
    begin = about[0].time_ns
    end = max(about[-1].time_ns, visible_ns if violation.agents else 0)
    letters = Letters()
    seen: set[tuple[str, str, Ballot | None, int, str]] = set()
    steps = []
    for item in model.protocol:
        event = item.event
        if event.kind in _SLOT_KINDS or event.kind == "applied":
            if event.kind not in kinds or event.slot not in slots:
                continue
            name = (item.agent, event.kind, event.ballot, event.slot, letters.of(event.value))
            if name in seen and event.kind != "applied":
                continue
            seen.add(name)
        elif event.kind in _BALLOT_KINDS:
            if event.ballot not in ballots or item.time_ns > end:
                continue
        elif event.kind not in EXPLAINED or event.kind == "stopped" or not begin <= item.time_ns <= end:
            continue
        steps.append(item)
    return steps


def _steps_before(model: RunModel, violation: Violation) -> list[ProtocolEvent]:
    """The last steps of the violation's agents, and the elections of the ballots that they promised."""
    until = run_time(model, violation.time_ns)
    names = set(violation.agents)
    items = [item for item in model.protocol if item.time_ns <= until and item.event.kind in EXPLAINED - {"applied"}]
    own = [item for item in items if item.agent in names][-CONTEXT_STEPS:]
    promised = {item.event.ballot for item in own if item.event.kind == "promised"}
    others = (item for item in items if item.agent not in names and item.event.ballot in promised)
    elections = [item for item in others if item.event.kind in ("prepare", "leader")]
    return sorted([*own, *elections[-CONTEXT_STEPS:]], key=_time)


def _violation_step(violation: Violation, wanted: Sequence[ProtocolEvent], visible_ns: int) -> ProtocolEvent:
    """The violation as a step of its own, on the lane of the first agent that it names."""
    lanes = {item.agent for item in wanted}
    lane = next((name for name in violation.agents if name in lanes), wanted[-1].agent)
    return ProtocolEvent(visible_ns, lane, 0, AgentEvent(visible_ns, VERDICT, extra=violation.sentence.rstrip(".")))


def _fault_steps(model: RunModel, wanted: Sequence[ProtocolEvent]) -> list[ProtocolEvent]:
    """Steps for the starts and ends of the faults that hit these agents during these steps."""
    begin = wanted[0].time_ns
    end = wanted[-1].time_ns
    names = {item.agent for item in wanted}
    steps = []
    for fault in model.all_faults:
        hit = [name for name in fault.targets if name in names]
        for word, time in (("begins", fault.begin_ns), ("ends", fault.end_ns)):
            if fault.landed and hit and time is not None and begin <= time <= end:
                extra = {"kind": fault.kind, "word": word, "fault": fault.describe}
                steps.append(ProtocolEvent(time, hit[0], 0, AgentEvent(time, FAULT, extra=extra)))
    return sorted(steps, key=_time)


def _first_sent(model: RunModel) -> _SentAt | None:
    """When each promise and vote was first sent; None if the network recorded nothing.

    Messages to oneself count too: an acceptor's promise counts as sent when it leads,
    and its vote when it learns the value.
    """
    acceptors = {item.agent for item in model.protocol if item.event.kind == "promised"}
    sent_at: _SentAt = {}
    recorded = False
    for item in model.protocol:
        event = item.event
        if event.ballot is None:
            continue
        if event.kind == "message" and isinstance(event.extra, dict):
            recorded = True
            sent = event.extra.get("sent_ns")
            source = str(event.extra.get("source"))
            step = _DURABLE_BEFORE.get(str(event.extra.get("name")))
            if step is not None and isinstance(sent, int):
                name = (source, event.ballot, event.slot if step == "accepted" else 0)
                sent_at[name] = min(sent_at.get(name, sent - model.started_ns), sent - model.started_ns)
        elif event.kind in ("leader", "chosen") and item.agent in acceptors:
            sent_at.setdefault((item.agent, event.ballot, event.slot if event.kind == "chosen" else 0), item.time_ns)
    return sent_at if recorded else None


def _clear_of_notes(arrow: Arrow, durable: Sequence[Durable]) -> Arrow:
    """Shorten the arrow so that no "disk" note hides its ends."""
    x1, x2 = arrow.x1, arrow.x2
    for item in durable:
        if item.left < x1 < item.x and abs(item.y - arrow.y1) < 12:
            x1 = item.left - 2
        if item.left < x2 < item.x and abs(item.y - arrow.y2) < 12:
            x2 = item.left - 2
    return replace(arrow, x1=x1, x2=x2)


def _durable(
    wanted: Sequence[ProtocolEvent], sent_at: _SentAt, reader: Reader, layout: Layout, slots: tuple[int, ...]
) -> Iterator[Durable]:
    """A "disk" note for each drawn promise and vote, placed at the first message that reports it."""
    for item in wanted:
        kind = item.event.kind
        ballot = item.event.ballot
        if ballot is None or kind not in _DURABLE_BEFORE.values():
            continue
        sent = sent_at.get((item.agent, ballot, item.event.slot if kind == "accepted" else 0))
        if sent is not None and item.time_ns <= sent <= layout.end_ns:
            letter = reader.letters.of(item.event.value)
            slot = f" {item.event.slot}:" if len(slots) > 1 and letter else ""
            text = f"disk{slot} {letter + ' ' if letter else ''}{ballot_name(ballot)}"
            yield Durable(layout.xs[item.agent], layout.y_at(sent), text)


def _remarks(model: RunModel, wanted: Sequence[ProtocolEvent], sent_at: _SentAt | None) -> tuple[list[Remark], Reader]:
    """A remark on each step in ``wanted``. The steps in between only update the ``Reader``'s state."""
    acceptors = {item.agent for item in model.protocol if item.event.kind in ("promised", "accepted")}
    reader = Reader(len(acceptors), sent_at)
    explained = {id(item) for item in wanted}
    remarks: list[Remark] = []
    others = (item for item in model.protocol if id(item) not in explained)
    for item in merge(others, wanted, key=_time):
        if id(item) in explained:
            remarks.append(reader.remark(item))
        else:
            reader.read(item)
        if len(remarks) == len(wanted):
            break
    return remarks, reader


def _label(item: ProtocolEvent, slots: tuple[int, ...]) -> str:
    if item.event.kind == FAULT:
        return f"{shown(item.event.extra['kind'], 12)} {item.event.extra['word']}"
    _, word = _MARKS[item.event.kind]
    if item.event.kind == "recovered":
        ballot = item.event.ballot
        state = [f"promise {ballot_name(ballot)}" if ballot is not None and ballot[0] >= 0 else "no promise"]
        if slots and item.event.slot < slots[-1]:
            vote = votes_recovered(item).get(slots[-1])
            state.append("no vote" if vote is None else f"vote {ballot_name(vote)}")
        return f"{word}: {', '.join(state)}"
    where = f" {item.event.slot}" if len(slots) > 1 and item.event.kind in _SLOT_KINDS | {"applied"} else ""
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
        stop = x1 + 0.8 * (x2 - x1) if lost else x2 - side
        yield Arrow(x1 + side, y1=layout.y_at(sent), x2=stop, y2=layout.y_at(item.time_ns), lost=lost, title=title)
