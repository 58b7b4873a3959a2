"""Names a statement by its verb and its first table, such as ``INSERT INTO orders``.

The tokenizer follows each database's quoting, so that no part of a literal is ever taken for a name. Generic SQL lexers do
not: they treat a backslash alike in plain strings and in ``E'...'``.
"""

import re
from collections.abc import Iterator
from itertools import pairwise

POSTGRES = re.compile(
    r"""
      --[^\n]*+ | /\* .*? (?:\*/|\Z)
    | [eE]' (?:[^'\\]++|\\.|'')*+ '?
    | ' [^']*+ '?
    | (?P<tag>\$(?:[^\W\d]\w*+)?\$) .*? (?:(?P=tag)|\Z)
    | (?P<word> (?:"[^"]*+"|\w[\w$]*+) (?:\.(?:"[^"]*+"|\w[\w$]*+))*+ | [();] )
    """,
    re.VERBOSE | re.DOTALL,
)
MYSQL = re.compile(
    r"""
      (?:--(?=\s)|\#)[^\n]*+ | /\* .*? (?:\*/|\Z)
    | ' (?:[^'\\]++|\\.)*+ '?
    | " (?:[^"\\]++|\\.)*+ "?
    | (?i:IGNORE|LOW_PRIORITY)\b
    | (?P<word> (?:`[^`]*+`|\w[\w$]*+) (?:\.(?:`[^`]*+`|\w[\w$]*+))*+ | [();] )
    """,
    re.VERBOSE | re.DOTALL,
)
_WITHOUT_QUOTES = str.maketrans("", "", '"`')
_BEFORE_TABLE = {
    "REPLACE": "INTO",
    "SELECT": "FROM",
    "INSERT": "INTO",
    "MERGE": "INTO",
    "DELETE": "FROM",
    "UPDATE": "UPDATE",
}
_SESSION_VERBS = ("SET", "SHOW", "RESET", "DISCARD", "DEALLOCATE", "USE")


def statements_in(
    text: str, dialect: re.Pattern[str] = POSTGRES, *, unwraps: bool = False
) -> Iterator[tuple[str, str]]:
    """The verb and the table of each statement, except those that only set up the session.

    ``unwraps``: MariaDB's ``SET STATEMENT … FOR statement`` counts as that statement.
    """
    for words in _outer_words(text, dialect):
        upper = [word.upper() for word in words]
        while unwraps and upper[:2] == ["SET", "STATEMENT"] and "FOR" in upper[:-1]:
            start = upper.index("FOR") + 1
            del words[:start], upper[:start]
        if upper[0] in _SESSION_VERBS:
            continue
        verb = upper[0]
        if verb == "WITH":
            verb = next((word for word in upper if word in _BEFORE_TABLE), verb)
        keyword = _BEFORE_TABLE.get(verb)
        table = next((word for before, word in pairwise(words) if before.upper() == keyword), "(")
        if table != "(":
            yield (verb if verb == keyword else f"{verb} {keyword}"), table.translate(_WITHOUT_QUOTES)
        elif verb in ("SELECT", "CALL") and words[2:3] == ["("]:  # a function, such as pg_advisory_lock
            yield verb, words[1].translate(_WITHOUT_QUOTES)
        else:
            yield (verb if verb.isalpha() else "SQL"), ""


def _outer_words(text: str, dialect: re.Pattern[str]) -> list[list[str]]:
    """The words of each statement. A pair of parentheses counts as the one word "("."""
    statements: list[list[str]] = [[]]
    depth = 0
    for token in dialect.finditer(text):
        word = token["word"]
        if word == ";":
            statements.append([])
        elif word == ")":
            depth = max(0, depth - 1)
        elif word:
            if not depth:
                statements[-1].append(word)
            if word == "(":
                depth += 1
    return [words for words in statements if words]
