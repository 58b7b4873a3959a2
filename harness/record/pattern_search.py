r"""Searches a long line for a user's pattern. The matches are those of ``re``, which still decides each of them.

``re`` tries every position, so ``\w+ learned`` takes quadratic time in a long word. Two filters leave out the attempts
that must fail:

* A match contains the pattern's keywords, in order. The search ends if the rest of the line does not.
* A failed attempt has tried each end of the pattern's first repetition. An attempt that enters the same repetition
  later in the same run of characters has only those ends, so it fails too.

A single attempt is as slow as in ``re``. ``\w+\w+`` can divide a word in many ways, and tries them all.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import groupby, islice
from re import _compiler, _parser  # type: ignore[attr-defined]
from typing import Any, AnyStr, NamedTuple

SHORT_LINE = 200
"""Up to this length, the filters cost more than they save."""
MAX_OPENINGS = 32
"""A pattern that can begin in more ways is filtered only by its keywords."""

_Item = tuple[Any, Any]
"""An operator of ``re``'s syntax tree, and its argument."""
_CHARACTERS = (_parser.LITERAL, _parser.NOT_LITERAL, _parser.IN, _parser.ANY)
_ASSERTIONS = (_parser.AT, _parser.ASSERT, _parser.ASSERT_NOT)
_REPETITIONS = (_parser.MAX_REPEAT, _parser.MIN_REPEAT, _parser.POSSESSIVE_REPEAT)
_UNKNOWN: _Item = (None, None)
"""Stands for a part of the pattern that is not analyzed."""


class _Opening(NamedTuple):
    """One way in which a match can begin."""

    prefix: re.Pattern[Any]
    run: re.Pattern[Any] | None = None
    """The repetition of one character that follows the prefix, which then has a fixed width."""

    def next_start(self, failed: re.Match[AnyStr], end: int) -> int:
        """Where the search goes on after the pattern has failed at this match of the prefix."""
        run = self.run.match(failed.string, failed.end(), end) if self.run else None
        return failed.start() + 1 + (run.end() - run.start() if run else 0)


class _Filters(NamedTuple):
    keywords: list[re.Pattern[Any]]
    openings: list[_Opening]

    def has_keywords(self, line: AnyStr, start: int, end: int) -> bool:
        for keyword in self.keywords:
            found = keyword.search(line, start, end)
            if found is None:
                return False
            start = found.start()
        return True


def first_match[AnyStr: (bytes, str)](
    pattern: re.Pattern[AnyStr], line: AnyStr, start: int = 0, end: int | None = None
) -> re.Match[AnyStr] | None:
    """The same as ``pattern.search``."""
    if end is None:
        end = len(line)
    if end - start <= SHORT_LINE:
        return pattern.search(line, start, end)
    return next(all_matches(pattern, line, start, end), None)


def all_matches[AnyStr: (bytes, str)](
    pattern: re.Pattern[AnyStr], line: AnyStr, start: int = 0, end: int | None = None
) -> Iterator[re.Match[AnyStr]]:
    """The same as ``pattern.finditer``."""
    if end is None:
        end = len(line)
    filters = _filters(pattern) if end - start > SHORT_LINE else None
    if filters is None:
        return pattern.finditer(line, start, end)
    return _filtered_matches(pattern, filters, line, start, end)


def _filtered_matches[AnyStr: (bytes, str)](
    pattern: re.Pattern[AnyStr], filters: _Filters, line: AnyStr, start: int, end: int
) -> Iterator[re.Match[AnyStr]]:
    if not filters.has_keywords(line, start, end):
        return
    upcoming: dict[_Opening, re.Match[AnyStr]] = {}

    def advance(opening: _Opening, position: int) -> None:
        found = opening.prefix.search(line, position, end) if position < end else None
        if found:
            upcoming[opening] = found
        else:
            upcoming.pop(opening, None)

    for opening in filters.openings:
        advance(opening, start)
    while upcoming:
        opening, candidate = min(upcoming.items(), key=lambda entry: entry[1].start())
        if candidate.start() < start:
            advance(opening, start)
        elif match := pattern.match(line, candidate.start(), end):
            yield match
            start = match.end()
            if not filters.has_keywords(line, start, end):
                return
        else:
            advance(opening, opening.next_start(candidate, end))


@lru_cache(maxsize=256)
def _filters(pattern: re.Pattern[Any]) -> _Filters | None:
    """Returns None for a pattern that can match the empty string, since ``re`` has its own rules for such matches."""
    tree = _parser.parse(pattern.pattern, pattern.flags)
    shortest, _ = tree.getwidth()
    if shortest == 0:
        return None

    def compiled(items: list[_Item]) -> re.Pattern[Any]:
        part: re.Pattern[Any] = _compiler.compile(_parser.SubPattern(tree.state, items), pattern.flags)
        return part

    keywords = [compiled(keyword) for keyword in _keywords(list(tree), tree.state)]
    ways = list(islice(_openings([], list(tree)), MAX_OPENINGS + 1))
    if len(ways) > MAX_OPENINGS or not any(run for _, run in ways) or _refers_to_group(tree):
        return _Filters(keywords, [_Opening(pattern)])
    return _Filters(keywords, [_Opening(compiled(prefix), compiled(run) if run else None) for prefix, run in ways])


def longest_keyword(pattern: re.Pattern[str]) -> str:
    """An ASCII text that each match contains; empty if none is known."""
    if pattern.flags & re.IGNORECASE:
        return ""
    tree = _parser.parse(pattern.pattern, pattern.flags)
    literals = (keyword for keyword in _keywords(list(tree), tree.state) if keyword[0][0] is _parser.LITERAL)
    texts = ("".join(chr(code) for _, code in keyword) for keyword in literals)
    return max(filter(str.isascii, texts), key=len, default="")


def _ungrouped(items: list[_Item]) -> Iterator[_Item]:
    """The items, with each group replaced by its content. A group that changes flags stays."""
    for operator, argument in items:
        if operator is _parser.SUBPATTERN:
            _, added_flags, removed_flags, content = argument
            if not added_flags and not removed_flags:
                yield from _ungrouped(content)
                continue
        yield operator, argument


def _keywords(items: list[_Item], state: Any) -> Iterator[list[_Item]]:
    """The literal texts that each match contains, in order. Alternatives give a choice of texts."""
    for operator, neighbours in groupby(_ungrouped(items), key=lambda item: item[0]):
        if operator is _parser.LITERAL:
            yield list(neighbours)
        elif operator is _parser.BRANCH:
            for _, (_, alternatives) in neighbours:
                longest = [max(_keywords(one, state), key=len, default=[]) for one in alternatives]
                if all(longest):
                    yield [(_parser.BRANCH, (None, [_parser.SubPattern(state, keyword) for keyword in longest]))]


def _openings(prefix: list[_Item], items: list[_Item]) -> Iterator[tuple[list[_Item], list[_Item]]]:
    """Each way to begin ``items`` after ``prefix``: a part of fixed width, and the repetition after it, if any."""
    items = list(_ungrouped(items))
    for position, (operator, argument) in enumerate(items):
        if operator in _CHARACTERS or operator in _ASSERTIONS:
            prefix = [*prefix, (operator, argument)]
            continue
        rest = items[position + 1 :]
        if operator is _parser.BRANCH:
            _, alternatives = argument
            for alternative in alternatives:
                yield from _openings(prefix, [*alternative, *rest])
        elif operator in _REPETITIONS:
            yield from _openings_of_repetition(prefix, (operator, argument), rest)
        else:
            yield prefix, []
        return
    yield prefix, []


def _openings_of_repetition(
    prefix: list[_Item], repetition: _Item, rest: list[_Item]
) -> Iterator[tuple[list[_Item], list[_Item]]]:
    operator, (fewest, most, body) = repetition
    content = list(_ungrouped(body))
    is_character = len(content) == 1 and content[0][0] in _CHARACTERS
    is_possessive = operator is _parser.POSSESSIVE_REPEAT
    if is_character and fewest == most:
        yield from _openings([*prefix, repetition], rest)
    elif is_character and most == _parser.MAXREPEAT:
        if fewest == 0:
            nothing_to_take = [(_parser.ASSERT_NOT, (1, body))] if is_possessive else []
            yield from _openings([*prefix, *nothing_to_take], rest)
            fewest = 1
        yield [*prefix, (_parser.MAX_REPEAT, (fewest, fewest, body))], [(_parser.MAX_REPEAT, (0, most, body))]
    elif is_possessive or most == 0:
        yield prefix, []
    else:
        if fewest == 0:
            yield from _openings(prefix, rest)
        yield from _openings(prefix, [*content, *rest] if most == 1 else [*content, _UNKNOWN])


def _refers_to_group(tree: Any) -> bool:
    """With a back-reference, the rest of a match depends on where it has begun."""
    if tree is _parser.GROUPREF or tree is _parser.GROUPREF_EXISTS:
        return True
    return isinstance(tree, _parser.SubPattern | list | tuple) and any(map(_refers_to_group, tree))
