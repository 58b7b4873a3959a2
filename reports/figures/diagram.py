"""The space-time diagram of a violation, made from the record alone, and drawn like an explanation.

``reports/paxos/diagram.py`` chooses its steps for the built-in Paxos, and ``wire_diagram.py`` for other systems.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from harness.record.explanation import Event
from harness.text.plurals import count
from reports.figures.explanation_drawing import Drawing
from reports.model import RunModel

MAX_STEPS = 48


class Diagram(NamedTuple):
    drawing: Drawing
    notes: Sequence[str]
    """What the drawing leaves out."""
    letters: Sequence[tuple[str, str]] = ()
    """(letter, the value for which it stands)"""


def notes_on_omissions(drawn: int, total: int) -> list[str]:
    return [f"{drawn} of {count(total, 'step')} are drawn."] if drawn < total else []


def fault_events(model: RunModel, lanes: Collection[str], steps: Sequence[Event]) -> Iterator[Event]:
    """The faults that were in effect on these lanes between the first and the last step."""
    for fault in model.all_faults:
        targets = tuple(name for name in fault.targets if name in lanes)
        if fault.begin_ns is None or not fault.landed or not targets:
            continue
        end_ns = max(model.duration_ns, steps[-1].time_ns) if fault.end_ns is None else fault.end_ns
        if fault.begin_ns <= steps[-1].time_ns and end_ns >= steps[0].time_ns:
            yield Event(fault.begin_ns, "", fault.describe, "fault", until_ns=end_ns, nodes=targets)
