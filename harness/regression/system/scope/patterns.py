"""Compares two patterns by applying both to the same lines.

Those are the lines that the runs have printed. Only if there are none are lines generated from the older pattern.
"""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from harness.record.line_matches import count_matches
from harness.record.pattern_search import first_match
from harness.regression.system.scope.aspects import Aspect, Evidence, Line, Loss
from harness.regression.system.scope.examples import examples
from harness.systems.loading.hooks import log_files_of
from harness.systems.system import System
from reports.wording import shown

OFTEN = 10
"""Fewer lines than this say nothing about how often a program prints them."""
_WORD = re.compile(r"[^\W_]+")
_MAX_SHOWN_CHARACTERS = 80


class Fields(NamedTuple):
    """The groups of a pattern, by the start of their names."""

    compared: Sequence[str] = ()
    """A check sees less if these capture less."""
    grouping: Sequence[str] = ()
    """A check compares only lines that are equal in these, so it sees less if they capture more."""


KEY_AND_VALUE = Fields(compared=("value",), grouping=("key",))


class Reading(NamedTuple):
    """A pattern, and where it is applied."""

    pattern: str
    roles: Sequence[str] = ()
    """Empty for all."""
    log_files: Sequence[str] = ()

    def steps_in(self, line: Line) -> int:
        if self.roles and line.role not in self.roles:
            return 0
        return count_matches(re.compile(self.pattern), f"{line.text}\n")

    def reads(self, lines: Iterable[Line]) -> list[Line]:
        return [line for line in lines if self.steps_in(line)]


def text_of(pattern: object) -> str:
    if isinstance(pattern, re.Pattern):
        return f"(?i:{pattern.pattern})" if pattern.flags & re.IGNORECASE else str(pattern.pattern)
    return str(pattern or "")


def reading_of(system: System, pattern: object, roles: Iterable[str] = ()) -> Reading:
    return Reading(text_of(pattern), sorted(roles), sorted(log_files_of(system)))


def quoted(text: str) -> str:
    return f"`{shown(text.replace('`', chr(39)), _MAX_SHOWN_CHARACTERS)}`"


# -- aspects


def one_pattern(name: str, fields: Fields = Fields(), roles: str = "") -> Aspect:  # noqa: B008
    """``roles`` names the member that restricts it to some roles."""

    def read(system: System, _: object) -> Reading:
        return reading_of(system, getattr(system, name), getattr(system, roles) if roles else ())

    def compare(old: Any, new: Any, evidence: Evidence | None) -> Iterator[Loss]:
        if why := why_reads_less(Reading(*old), Reading(*new), fields, evidence):
            yield Loss(f"the pattern `{name}` {why}")

    return Aspect(name, [name, roles] if roles else [name], read, compare, lambda value: [Reading(*value).pattern])


def named_patterns(name: str, fields: Fields = Fields(), stricter: str = "") -> Aspect:  # noqa: B008
    """A pattern may get another name, or move to the member ``stricter``."""

    def read(system: System, _: object) -> list[dict[str, Reading]]:
        members = (getattr(system, name), getattr(system, stricter) if stricter else {})
        return [{key: reading_of(system, pattern) for key, pattern in member.items()} for member in members]

    def compare(old: Any, new: Any, evidence: Evidence | None) -> Iterator[Loss]:
        own, others = new
        for key, reading in old[0].items():
            candidates = [Reading(*one) for one in (*own.values(), *others.values())]
            if any(not why_reads_less(Reading(*reading), one, fields, evidence) for one in candidates):
                continue
            successor = Reading(*own.get(key, [""]))
            yield Loss(
                f"the pattern {quoted(key)} of `{name}` {why_reads_less(Reading(*reading), successor, fields, evidence)}",
                key,
            )

    def patterns(value: Sequence[Mapping[str, Any]]) -> list[str]:
        return [Reading(*reading).pattern for member in value for reading in member.values()]

    return Aspect(name, [name], read, compare, patterns)


def text_pattern(name: str, sentence: str, *, is_excuse: bool) -> Aspect:
    """An excuse must match no more than it did, and another pattern no less. ``sentence`` has a ``{}`` for an example."""

    def compare(old: str, new: str, _: object) -> Iterator[Loss]:
        inner, outer = (new, old) if is_excuse else (old, new)
        for text in matched_only_by(inner, outer)[:1]:
            yield Loss(f"`{name}` {sentence.format(quoted(text))}")

    return Aspect(name, [name], lambda system, _: text_of(getattr(system, name)), compare)


def matched_only_by(pattern: str, other: str, matches: Callable[[str, str], object] = re.search) -> list[str]:
    """Examples. An empty pattern matches nothing."""
    texts = [text for text in examples(pattern) if matches(pattern, text)] if pattern else []
    return [text for text in texts if not (other and matches(other, text))]


# -- comparing


def why_reads_less(old: Reading, new: Reading, fields: Fields, evidence: Evidence | None) -> str:
    """A clause about the newer pattern. Empty if nothing shows that it reads less."""
    if not old.pattern or old == new:
        return ""
    if not new.pattern:
        return "is gone"
    if evidence is None:
        return ""
    printed = evidence.head.lines
    before = None if evidence.base is None else old.reads(evidence.base.lines)
    has_new_format = bool(new.reads(printed)) if before is None else bool(before)
    if not has_new_format and not old.reads(printed):
        generated = [Line("", text) for text in examples(old.pattern)]
        old, new = Reading(old.pattern), Reading(new.pattern)
        return _why_missed(old, new, generated) or _why_captures_less(old, new, fields, generated)
    # The program may have added a field to its lines, so the base's lines show best what the old groups were for.
    return (
        _why_missed(old, new, printed)
        or _why_rarer(old, new, before or [], printed)
        or _why_other_groups(old, new, fields)
        or _why_captures_less(old, new, fields, printed if before is None else before)
        or _why_cut(old, new, fields, before or [], printed)
    )


def _why_missed(old: Reading, new: Reading, lines: Iterable[Line]) -> str:
    for line in lines:
        if new.steps_in(line) < old.steps_in(line):
            return f"no longer reads {quoted(line.text)}" + (f" of the role {quoted(line.role)}" if line.role else "")
    return ""


def _why_rarer(old: Reading, new: Reading, before: Sequence[Line], printed: Sequence[Line]) -> str:
    old_steps = sum(map(old.steps_in, before))
    new_steps = sum(map(new.steps_in, printed))
    if (old_steps and not new_steps) or (old_steps >= OFTEN and 2 * new_steps <= old_steps):
        return f"matched {new_steps:,} times in the runs in which the base's matched {old_steps:,} times"
    return ""


def _groups(reading: Reading, field: str) -> list[str]:
    return [name for name in re.compile(reading.pattern).groupindex if name.startswith(field)]


def _why_other_groups(old: Reading, new: Reading, fields: Fields) -> str:
    for field in fields.compared:
        if _groups(old, field) and not _groups(new, field):
            return f"has lost its group `{field}`"
    for field in (*fields.compared, *fields.grouping):
        is_one_per_key = fields == KEY_AND_VALUE and field == "value"  # without it, only one node may print a key
        if _groups(new, field) and not _groups(old, field) and (is_one_per_key or field not in fields.compared):
            return f"has a new group `{field}`, so fewer lines contradict each other"
    return ""


def _why_captures_less(old: Reading, new: Reading, fields: Fields, lines: Sequence[Line]) -> str:
    texts = [f"{line.text}\n" for line in new.reads(old.reads(lines))]
    for field in fields.compared:
        if text := varying_remainder({text: (_span(old, field, text), _span(new, field, text)) for text in texts}):
            return f"captures less of {quoted(text.strip())} in its group `{field}`"
    for field in fields.grouping:
        if text := varying_remainder({text: (_span(new, field, text), _span(old, field, text)) for text in texts}):
            return f"captures more of {quoted(text.strip())} in its group `{field}`, so fewer lines are compared"
    return ""


def _span(reading: Reading, field: str, text: str) -> set[int]:
    """The positions that the field's groups capture."""
    match = first_match(re.compile(reading.pattern), text)
    assert match is not None
    return {position for name in _groups(reading, field) for position in range(*match.span(name))}


def varying_remainder(captured: Mapping[str, tuple[Collection[int], Collection[int]]]) -> str:
    """Takes text -> the positions of two captures, and returns a text in which only the first has some information.

    Punctuation has none, and neither have words that are the same in all texts.
    """
    remainders = {}
    for text, (first, second) in captured.items():
        left = "".join(letter if at in first and at not in second else " " for at, letter in enumerate(text))
        remainders[text] = frozenset(_WORD.findall(left))
    if len(set(remainders.values())) <= 1:
        return ""
    return next(text for text, words in remainders.items() if words)


def _why_cut(old: Reading, new: Reading, fields: Fields, before: Sequence[Line], printed: Sequence[Line]) -> str:
    """This needs no line that both patterns read."""
    for field in fields.compared:
        if before and not _cut_number(old, field, before) and (text := _cut_number(new, field, printed)):
            return f"captures only a part of a number of {quoted(text)} in its group `{field}`"
    return ""


def _cut_number(reading: Reading, field: str, lines: Sequence[Line]) -> str:
    for line in reading.reads(lines):
        captured = _span(reading, field, f"{line.text}\n")
        numbers = (set(range(*number.span())) for number in re.finditer(r"\d+", line.text))
        if any(number & captured and number - captured for number in numbers):
            return line.text
    return ""
