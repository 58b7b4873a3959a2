"""Reads the steps that a user's pattern finds in the logs, and says where that reading cannot be trusted.

A *cut* line has no newline, and its process did not finish by itself. A kill or a buffer may have cut it short, so its
last field may be only the beginning of what the program meant to print.
"""

import re
from collections.abc import Callable, Collection
from itertools import repeat

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.programs.checks.facts import FINISHED_NOTE, node_of
from harness.record.excuses import Excuse
from harness.record.line_matches import swallows_another
from harness.record.log_lines import LogLine, Logs, Printed
from harness.record.printed_text import PADDING, captures_nothing
from harness.record.rows import FaultEvent
from harness.text.abridging import shortened
from nemesis.faults import Trait, has_trait
from nemesis.plan import MILLISECOND, SECOND

_ROUNDING_NS = MILLISECOND
_LATE_STAMP_NS = 2 * SECOND
"""In real time, a line may be stamped this long after the kill that has cut it."""
_MAX_SHOWN_CHARACTERS = 80
_LAZY_END = re.compile(r"(?<!\\)[*+]\?\)+\Z")
_WORD_CHARACTER = re.compile(r"\w")
_SPACE = re.compile(r"[ \t]")

LineTest = Callable[[LogLine], bool]


def printed_steps(logs: Logs, pattern: re.Pattern[str], is_whole: LineTest) -> list[Printed]:
    """Every match, ordered by time. ``is_whole`` says whether a line without a newline is complete."""
    steps = logs.steps(pattern)
    if not logs.has_cut_lines:
        return steps
    cut = logs.cut_steps(pattern)
    for position, step in enumerate(cut, 1):
        is_last = position == len(cut) or cut[position].line is not step.line
        is_open = is_last and not is_whole(step.line)
        steps.append(replace(step, open_group=_open_group(step.match)) if is_open else step)
    return sorted(steps, key=lambda step: step.line.time_ns) if cut else steps


def _open_group(match: re.Match[str]) -> str:
    """A value may have spaces. Any other field has ended at one."""
    last = max(match.re.groupindex, key=lambda name: (match.end(name), match.start(name)))
    has_ended = not last.startswith("value") and _SPACE.search(match.string, match.end(last))
    return "" if has_ended else last


def whole_at_clean_exit(case: Case) -> LineTest:
    """A line without a newline is complete if its program has exited with code 0, and nothing has crashed before."""
    rows = case.faults
    started_ns = case.started_ns

    def is_whole(line: LogLine) -> bool:
        printed_ns = started_ns + line.time_ns
        for row in filter(_is_end, rows):
            if row.time_ns < printed_ns - _LATE_STAMP_NS or line.node not in map(node_of, row.targets):
                continue
            if row.edge == "begin" or row.evidence.get("code", 0) != 0:
                return False
            if line.source in row.targets and row.time_ns >= printed_ns - _ROUNDING_NS:
                return True
        return False

    return is_whole


def _is_end(row: FaultEvent) -> bool:
    if row.edge == "begin":
        return has_trait(row.kind, Trait.RESTARTS) or has_trait(row.kind, Trait.CRASHES)
    return row.kind in ("exit", FINISHED_NOTE)


def is_confirmed(open_text: str, whole_texts: Collection[str]) -> bool:
    """Whether a field that may be incomplete equals a complete one, and is the beginning of no other."""
    return {text for text in whole_texts if text.startswith(open_text)} == {open_text}


def must_differ(open_text: str, whole_texts: Collection[str], open_texts: Collection[str]) -> bool:
    """Whether it differs from one of the others, however the incomplete ones would have gone on."""
    if whole_texts:
        return not any(text.startswith(open_text) for text in whole_texts)
    return any(not text.startswith(open_text) and not open_text.startswith(text) for text in open_texts)


def cut_line_excuse(line: LogLine) -> Excuse:
    text = f"{_quote(line)} without a newline; it may have been cut short, and was not checked"
    return Excuse("unchecked/cut-line", text)


def why_misread(logs: Logs, label: str, steps: list[Printed], pattern: re.Pattern[str], is_read: LineTest) -> str:
    """Why the pattern has missed steps, or parts of them; empty if nothing shows that.

    ``label`` names the pattern for the user. ``is_read`` says whether it applies to a line.
    """
    if steps and _LAZY_END.search(pattern.pattern):
        return (
            f"{label} ends in a lazy group, which captures as little as it can of `{_shown(steps[0].line)}`; "
            "remove its `?`"
        )
    near_misses = (file.near_miss(pattern) for file in logs.files)
    line = next((line for line in near_misses if line and is_read(line)), None)
    if line is None:
        return ""
    if "\0" in line.text:
        return f"{_quote(line)} with NUL bytes between its characters, so {label} misses it; print UTF-8"
    return rf"{_quote(line)}, which {label} misses only because of its spaces; allow for them with \s+ or \s*"


def why_empty(label: str, steps: list[Printed], names: list[str], *, may_be_empty: bool) -> str:
    """Why these groups, which make one field, do not capture it. ``may_be_empty``: in some lines, but not in all."""
    if not names or _all_capture_something(steps, names[0]):
        return ""
    whole = [step for step in steps if not step.open_group]
    empty = [step for step in whole if captures_nothing(step.match, names)]
    if may_be_empty and len(empty) < len(whole):
        empty = [step for step in empty if stops_short(step.match, names)]
    if not empty:
        return ""
    return f"the group `{names[0]}` of {label} captures nothing where {_quote(empty[0].line)}; correct the pattern"


def _all_capture_something(steps: list[Printed], name: str) -> bool:
    number = steps[0].match.re.groupindex[name] if steps else 0
    texts = {step.match[number] for step in steps}
    return None not in texts and all(map(str.strip, texts, repeat(PADDING)))


def stops_short(match: re.Match[str], names: list[str]) -> bool:
    """Whether the match ends with an empty group, just before a word that the group was probably meant for."""
    is_at_end = all(match.span(name) == (match.end(), match.end()) for name in names)
    return bool(names) and is_at_end and _WORD_CHARACTER.match(match.string, match.end()) is not None


def why_ambiguous(label: str, steps: list[Printed]) -> str:
    """Names a step that has swallowed another. A value may look like a step, so this matters only with a violation."""
    line = next((step.line for step in steps if swallows_another(step.match)), None)
    if line is None:
        return ""
    return (
        f"{_quote(line)}, where {label} takes several steps for one; print each on a line of its own, "
        r"or use \S+ or \w+ instead of .*"
    )


def _quote(line: LogLine) -> str:
    return f"{line.source} printed `{_shown(line)}`"


def _shown(line: LogLine) -> str:
    return shortened(line.text.replace("\0", ""), _MAX_SHOWN_CHARACTERS)
