"""An explanation as text. The terminal, summary.md, bundles and pytest show the same lines."""

from heapq import merge
from pathlib import PurePosixPath

from msgspec.structs import replace

from harness.record.explanation import Event, Explanation, Frame
from harness.text.plurals import count
from harness.text.times import instant
from reports.wording import printed, shown

MAX_FRAMES = 3
MAX_PRINT_FRAMES = 4
"""For a log line. Its innermost frame is often a helper."""
MAX_REPLY_FRAMES = 5
"""For a wrong reply. Its innermost frames may be the transport, and the line that decided on it comes after them."""
LEFT_COLUMN_WIDTH = 24
MAX_TEXT = 320
MAX_SENTENCE = 600
NOTE = "note: "
MORE = "more: "
INEXACT = "This is not an exact replay of the run."


def explanation_lines(explanation: Explanation) -> list[tuple[str, str]]:
    """Each line as a label and a text. A terminal wraps the text."""
    lines = [("", sentence) for sentence in lead_sentences(explanation)]
    lines += event_lines(explanation)
    if explanation.more_events:
        lines.append((MORE, f"The report also has {left_out(explanation)}."))
    return lines + [(NOTE, printed(note, MAX_SENTENCE)) for note in explanation.notes]


def left_out(explanation: Explanation) -> str:
    """Such as ``12 other events and 3 other faults``."""
    faults = sum(event.lane == "fault" for event in explanation.more_events)
    others = len(explanation.more_events) - faults
    parts = [count(number, noun) for number, noun in ((others, "other event"), (faults, "other fault")) if number]
    return " and ".join(parts)


def event_lines(explanation: Explanation) -> list[tuple[str, str]]:
    width = max((len(event.node) for event in explanation.events), default=0)
    return [(_label(event, width), event_line(event)) for event in explanation.events]


def lead_sentences(explanation: Explanation) -> list[str]:
    return [printed(sentence, MAX_SENTENCE) for sentence in (explanation.headline, *explanation.summary)]


def abridged(explanation: Explanation) -> Explanation:
    """Only the headline and the summary, and a warning if they are not about the recorded run."""
    return replace(explanation, events=(), more_events=(), notes=() if explanation.exact else (INEXACT,))


def unfolded(explanation: Explanation) -> Explanation:
    """With the further events among the others."""
    events = merge(explanation.events, explanation.more_events, key=lambda event: event.time_ns)
    return replace(explanation, events=tuple(events), more_events=())


def explanation_text(explanation: Explanation) -> str:
    return "\n".join(label + text for label, text in explanation_lines(explanation))


def _label(event: Event, width: int) -> str:
    margin = f"{'│':>{LEFT_COLUMN_WIDTH}} " if event.column > 1 else ""
    return f"{instant(event.time_ns):>10}  {margin}{shown(event.node) if event.node else '':{width}}  "


def event_line(event: Event) -> str:
    text = printed(event.text, MAX_TEXT)
    if event.breaks:
        text += f"   <- {broken_rule(event)}"
    return f"{text}   [{place_of(event)}]" if event.stack else text


def broken_rule(event: Event) -> str:
    return f"the first step that breaks a rule: {shown(event.breaks, 60)}"


def place_of(event: Event) -> str:
    """A column has room for one frame, and for its caller in another package."""
    if not event.column:
        return short_stack(event.stack, _frame_limit(event))
    own = [frame for frame in event.stack if frame.is_own]
    return short_stack(event.stack, len({PurePosixPath(frame.file).parent for frame in own[:2]}) or 1)


def _frame_limit(event: Event) -> int:
    if event.is_key and event.peer:
        return MAX_REPLY_FRAMES
    return MAX_PRINT_FRAMES if event.text.startswith("logged `") else MAX_FRAMES


def short_stack(stack: tuple[Frame, ...], limit: int = MAX_FRAMES) -> str:
    """``append log.go:88 < onAppend raft.go:412``: the innermost frames of the system's own code."""
    frames = [frame for frame in stack if frame.is_own] or list(stack)
    return " < ".join(map(frame_text, frames[:limit]))


def frame_text(frame: Frame) -> str:
    function = shown(frame.function, 60)
    if not frame.file:
        return function
    file = shown(PurePosixPath(frame.file).name, 40)
    return f"{function} {file}:{frame.line}" if frame.line else f"{function} {file}"
