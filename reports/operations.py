"""A violation's operations, and others on the same key, as bars over time.
Each has its own row, so labels never overlap."""

import math
from collections.abc import Callable
from dataclasses import dataclass

from harness.record.results import Violation
from harness.record.rows import client_name
from reports.lanes import leader_lane
from reports.model import RunModel, device, fault_name
from reports.wording import joined, shown

WIDTH = 900
GUTTER = 132
ROW = 36
TOP = 20
MAX_CONTEXT = 6
"""The most other operations on the key to draw."""
MAX_FAULTS = 6
LETTER_WIDTH = 7.6
"""The width of a letter in pixels, generous enough for bold text in a wide font."""
TICK_ROOM = 40


@dataclass(frozen=True)
class OperationBar:
    """A bar from an operation's invocation to its completion. An operation with an unknown outcome has an open end."""

    x: float
    y: float
    width: float
    label: str
    title: str
    outcome: str
    forcing: int
    """The operation's number in the explanation; 0 if it is only context."""
    label_x: float = 0.0


@dataclass(frozen=True)
class ContextBar:
    """A fault or a leadership. ``device`` selects the colour: the fault's category, or ``leader``."""

    x: float
    y: float
    width: float
    label: str
    label_x: float
    title: str
    device: str


@dataclass(frozen=True)
class OperationDiagram:
    """Ready to be drawn; lengths in pixels."""

    width: float
    height: float
    lanes: tuple[tuple[str, float], ...]
    bars: tuple[OperationBar, ...]
    ticks: tuple[tuple[float, str], ...]
    left_out: int
    """How many other operations on the key fall in the diagram's interval but are not drawn."""
    context: tuple[ContextBar, ...] = ()
    faults_left_out: int = 0


def operation_diagram(model: RunModel, violation: Violation) -> OperationDiagram | None:
    """None if the violation names no operation of the history."""
    numbers = operation_rows(model, violation)
    if not numbers:
        return None
    table = model.operations
    invoke: list[int] = table["invoke_ns"].tolist()
    ended: list[int] = table["end_ns"].tolist()
    outcome = table["outcome"].tolist()
    begin = min(invoke[row] for row in numbers)
    end = max(invoke[row] if outcome[row] == "info" else ended[row] for row in numbers)
    margin = max(1_000, (end - begin) // 12)
    begin = max(0, begin - margin)
    end += margin
    keys = set(table["key"][list(numbers)])
    same_keys = [row for row, key in enumerate(table["key"].tolist()) if key in keys and row not in numbers]
    others = [row for row in same_keys if ended[row] >= begin and invoke[row] <= end]

    def distance_ns(row: int) -> int:
        return min(abs(invoke[row] - invoke[named]) for named in numbers)

    others.sort(key=lambda row: (outcome[row] != "ok", distance_ns(row)))  # successful and near ones first
    drawn = sorted([*numbers, *others[:MAX_CONTEXT]], key=lambda row: invoke[row])

    def x(time_ns: int) -> float:
        clamped_ns = min(max(time_ns, begin), end)
        return GUTTER + (WIDTH - GUTTER) * (clamped_ns - begin) / (end - begin)

    lanes, context = _context(model, violation, begin, end, x)
    bars = []
    for row in drawn:
        op = table.iloc[row]
        y = _y(len(lanes))
        text = operation_text(op["f"], op["key"], op["value"], answered=outcome[row] == "ok")
        client = f"client {client_name(int(op['process']))}"
        node = model.node_name(int(op["node"]))
        lanes.append((f"{client} → {shown(node, 6)}" if node else client, y))
        right = float(WIDTH) if outcome[row] == "info" else x(ended[row])
        label = shown(text, 60)
        when = f"{invoke[row] / 1e9:.6f} s to {ended[row] / 1e9:.6f} s"
        title = f"{client}, operation {op['seq']}: {text}; {outcome[row]}; {when}"
        left = x(invoke[row])
        width = max(4.0, right - left)
        label_x = _label_x(left, f"1. {label}")
        bars.append(OperationBar(left, y, width, label, title, outcome[row], numbers.get(row, 0), label_x))
    return OperationDiagram(
        width=WIDTH,
        height=_y(len(lanes)) + 6,
        lanes=tuple(lanes),
        bars=tuple(bars),
        ticks=tuple((x(time), label) for time, label in time_ticks(begin, end) if x(time) <= WIDTH - TICK_ROOM),
        left_out=max(0, len(others) - MAX_CONTEXT),
        context=tuple(context),
        faults_left_out=max(0, len(model.fault_spans(begin, end)) - MAX_FAULTS),
    )


def _y(row: int) -> float:
    return TOP + 6 + ROW * row


def _label_x(x: float, label: str) -> float:
    """Where a label starts so that it ends inside the diagram."""
    return max(GUTTER, min(x, WIDTH - LETTER_WIDTH * len(label)))


def _context(
    model: RunModel, violation: Violation, begin: int, end: int, x: Callable[[int], float]
) -> tuple[list[tuple[str, float]], list[ContextBar]]:
    """A row for the leader, if the system names one, and one per fault in the interval (preferring likely causes)."""
    lanes: list[tuple[str, float]] = []
    bars: list[ContextBar] = []
    terms = [bar for bar in leader_lane(model).bars if bar.begin_ns < end and bar.end_ns > begin]
    for bar in terms:
        left = x(bar.begin_ns)
        width = x(bar.end_ns) - x(bar.begin_ns)
        name = shown(joined(bar.targets), 24)
        label = name if width > LETTER_WIDTH * (len(name) + 1) else ""
        bars.append(
            ContextBar(
                left,
                _y(0),
                width=max(2.0, width - 1),
                label=label,
                label_x=left,
                title=f"{name} is the leader",
                device="leader",
            )
        )
    if terms:
        lanes.append(("leader", _y(0)))
    named = {event["fault"]: event.get("suspect", False) for event in violation.events if event["kind"] == "fault"}
    # Suspects come first, then the other faults that the violation names, then the rest.
    spans = sorted(model.fault_spans(begin, end), key=lambda span: -named.get(span[0].index, -1))
    for fault, start, until in sorted(spans[:MAX_FAULTS], key=lambda span: span[1]):
        y = _y(len(lanes))
        label = shown(fault_name(fault), 60)
        title = shown(fault.describe, 200)
        left = x(start)
        width = max(3.0, x(until) - left)
        lanes.append(("fault", y))
        bars.append(
            ContextBar(left, y, width, label, label_x=_label_x(left, label), title=title, device=device(fault.kind))
        )
    return lanes, bars


def time_ticks(begin_ns: int, end_ns: int) -> list[tuple[int, str]]:
    """At most seven round times. Ticks less than 1 ms apart are labelled as offsets, to keep the labels short."""
    rough = max(1.0, (end_ns - begin_ns) / 6)
    power = 10 ** math.floor(math.log10(rough))
    step = int(next(factor * power for factor in (1, 2, 5, 10) if factor * power >= rough))
    first = (begin_ns + step - 1) // step * step
    times = range(first, end_ns + 1, step)
    if step >= 1_000_000:
        decimals = max(0, 9 - math.floor(math.log10(step)))
        return [(time, f"{time / 1e9:.{decimals}f} s") for time in times]
    origin = times[0] // 1_000_000 * 1_000_000
    labels = [f"+{(time - origin) / 1e6:g} ms" for time in times]
    labels[0] = f"{origin / 1e9:.3f} s {labels[0]}"
    return list(zip(times, labels, strict=True))


def operation_rows(model: RunModel, violation: Violation) -> dict[int, int]:
    """Row of the operations table -> its number in the explanation, from 1."""
    numbers: dict[int, int] = {}
    explained = [event for event in violation.events if event.get("kind") == "operation"]
    for fields in explained or violation.operations:
        process = fields.get("process")
        seq = fields.get("seq")
        if isinstance(process, int) and isinstance(seq, int) and (process, seq) in model.commands:
            numbers.setdefault(model.commands[process, seq], len(numbers) + 1)
    return numbers


def operation_text(f: object, key: object, value: object, answered: bool = True) -> str:
    """``write k1 = v7``, ``read k1 → v7``, ``cas k1: a → b``."""
    name = f"{shown(f, 16)} {shown(key, 24)}" if key != "" else shown(f, 16)
    if f == "read":
        return f"{name} → {shown(value, 32)}" if answered else name
    if f == "cas" and isinstance(value, list | tuple) and len(value) == 2:
        expected, new = value
        return f"{name}: {shown(expected, 24)} → {shown(new, 24)}"
    return name if value is None else f"{name} = {shown(value, 32)}"
