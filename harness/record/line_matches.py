"""Finds the matches of a user's pattern in one printed line, which may report several steps."""

import re
from functools import lru_cache

_ESCAPE_OR_CLASS = re.compile(r"\\.|\[\^?\]?(?:\\.|[^\]])*\]")
_NAMED_GROUP = re.compile(r"\(\?P<\w+>(?:[^()]|\([^()]*\))*\)")
_SYNTAX_WITH_LETTERS = re.compile(r"\(\?(?:P[<=]\w+|[a-zA-Z-]+)")
_LETTER = re.compile(r"[^\W\d_]")
_WORD_CHARACTER = re.compile(r"\w")


def matches_from(first: re.Match[str]) -> list[re.Match[str]]:
    r"""The first match of a line, and those that follow it.

    A pattern without a keyword, such as ``(?P<value>\d+)``, also fits the remark in ``1000007 (took 12 ms)``. Its later
    matches therefore count only if the rest of the line is a list of them, as in ``1000007, 1000008``.
    """
    later = [match for match in first.re.finditer(first.string, first.end()) if match[0].strip()]
    if not later:
        return [first]
    matches = [first, *later]
    return matches if has_keyword(first.re.pattern) or is_list(matches) else [first]


@lru_cache(maxsize=64)
def has_keyword(pattern: str) -> bool:
    """Whether the pattern has a literal letter outside its named groups."""
    literal = pattern
    for syntax in (_ESCAPE_OR_CLASS, _NAMED_GROUP, _SYNTAX_WITH_LETTERS):
        literal = syntax.sub("", literal)
    return bool(_LETTER.search(literal))


def is_list(matches: list[re.Match[str]]) -> bool:
    """Whether only spaces and punctuation are between these matches of one line, and after the last."""
    line = matches[0].string
    gap_ends = [*(match.start() for match in matches[1:]), len(line)]
    return not any(_WORD_CHARACTER.search(line, match.end(), end) for match, end in zip(matches, gap_ends, strict=True))
