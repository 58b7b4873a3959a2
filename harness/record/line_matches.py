"""Finds the matches of a user's pattern in one printed line, which may report several steps."""

import re
from functools import lru_cache

from harness.record.pattern_search import all_matches, first_match, longest_keyword

_ESCAPE_OR_CLASS = re.compile(r"\\.|\[\^?\]?(?:\\.|[^\]])*\]")
_NAMED_GROUP = re.compile(r"\(\?P<\w+>(?:[^()]|\([^()]*\))*\)")
_SYNTAX_WITH_LETTERS = re.compile(r"\(\?(?:P[<=]\w+|[a-zA-Z-]+)")
_LETTER = re.compile(r"[^\W\d_]")
_WORD_CHARACTER = re.compile(r"\w")
_NO_QUANTIFIER = r"(?![*+?{])"
_PLACE_FOR_PADDING = re.compile(
    rf"""(?P<separator> (?:\\s|\\?[ ])++ {_NO_QUANTIFIER})
    | (?P<end> \\n | \$)
    | {_ESCAPE_OR_CLASS.pattern}
    | (?P<group> (?<=[^^]) \(\?P< | (?<=\^) \(\?P< (?=\w+>(?:\\d|\[0-9)))
    | (?P<after_group> (?<=\)) [:=,;])""",
    re.VERBOSE,
)
"""Places in a pattern's source. An indented word is no padding, because ``^`` may be meant to skip it."""


def matches_from(first: re.Match[str]) -> list[re.Match[str]]:
    r"""The first match of a line, and those that follow it.

    A pattern without a keyword, such as ``(?P<value>\d+)``, also fits the remark in ``1000007 (took 12 ms)``. Its later
    matches therefore count only if the rest of the line is a list of them, as in ``1000007, 1000008``.
    """
    if first.string[first.end() :] in ("", "\n"):
        return [first]
    later = [match for match in all_matches(first.re, first.string, first.end()) if match[0].strip()]
    if not later:
        return [first]
    matches = [first, *later]
    return matches if has_keyword(first.re.pattern) or _is_list(matches) else [first]


@lru_cache(maxsize=64)
def has_keyword(pattern: str) -> bool:
    """Whether the pattern has a literal letter outside its named groups."""
    literal = pattern
    for syntax in (_ESCAPE_OR_CLASS, _NAMED_GROUP, _SYNTAX_WITH_LETTERS):
        literal = syntax.sub("", literal)
    return bool(_LETTER.search(literal))


def _is_list(matches: list[re.Match[str]]) -> bool:
    """Whether only spaces and punctuation are between these matches of one line, and after the last."""
    line = matches[0].string
    gap_ends = [*(match.start() for match in matches[1:]), len(line)]
    return not any(_WORD_CHARACTER.search(line, match.end(), end) for match, end in zip(matches, gap_ends, strict=True))


def count_matches(pattern: re.Pattern[str], line: str) -> int:
    first = first_match(pattern, line)
    return len(matches_from(first)) if first else 0


@lru_cache(maxsize=64)
def allowing_padding(pattern: re.Pattern[str]) -> re.Pattern[str]:
    """A variant of the pattern that allows more spaces around its fields, as ``%3d`` prints them."""

    def widened(place: re.Match[str]) -> str:
        if place["separator"]:
            return r"[ \t]++"
        return r"[ \t]*+" + place[0] if place.lastgroup else place[0]

    if pattern.flags & re.VERBOSE:
        return pattern
    try:
        return re.compile(_PLACE_FOR_PADDING.sub(widened, pattern.pattern), pattern.flags)
    except re.error:  # a look-behind must have a fixed width
        return pattern


@lru_cache(maxsize=64)
def keywords_of(pattern: re.Pattern[str]) -> tuple[str, str]:
    """A text that each match contains, and one that each match with more padding does. Either may be empty."""
    return longest_keyword(pattern), longest_keyword(allowing_padding(pattern))


def is_near_miss(pattern: re.Pattern[str], line: str, *, is_matched: bool) -> bool:
    """Whether the line would have more matches without its NUL bytes, or if the pattern allowed more spaces."""
    would_match = count_matches(allowing_padding(pattern), line.replace("\0", ""))
    if not is_matched:
        return would_match > 0
    return would_match > 1 and would_match > count_matches(pattern, line)


def swallows_another(match: re.Match[str]) -> bool:
    """Whether a greedy part of the pattern has covered another match: in its last group, or before its first."""
    pattern, line = match.re, match.string
    starts = _group_starts(match)
    if not starts or not has_keyword(pattern.pattern):
        return False
    in_last_group = first_match(pattern, line, max(starts), match.end())
    if in_last_group and min(_group_starts(in_last_group), default=0) > max(starts):
        return True
    before_first_group = first_match(pattern, line, match.start(), min(starts))
    return bool(before_first_group and _group_starts(before_first_group))


def _group_starts(match: re.Match[str]) -> list[int]:
    return [match.start(name) for name, text in match.groupdict().items() if text]
