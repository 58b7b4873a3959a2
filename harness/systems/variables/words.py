"""Splits a command into words as Compose does.

Unlike in ``shlex``, a backslash inside double quotes escapes any character, and a shell operator ends the command.
"""

import re
from typing import NamedTuple

_PIECE = re.compile(
    r"""(?P<space>[ \t\r\n]+)
      | (?P<operator>[;&|<>])
      | '(?P<literal>[^']*)'
      | "(?P<quoted>(?:\\.|[^"\\])*+)"
      | (?P<plain>\\.|`[^`]*`|\$\([^()]*\)|[^'"`()\\])
      | (?P<unmatched>.)""",
    re.VERBOSE | re.DOTALL,
)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_ESCAPES = {"n": "\n", "t": "\t"}


class Command(NamedTuple):
    words: list[str]
    cut_at: str
    """The shell operator at which the command was cut off, or ""."""


def split_command(text: str) -> Command:
    """Raises ValueError."""
    words: list[list[str]] = [[]]
    cut_at = ""
    for piece in _PIECE.finditer(text):
        if piece["unmatched"]:
            raise ValueError(f"the command has an unmatched quotation mark, bracket or backslash: {piece[0]}")
        if piece["operator"]:
            cut_at = piece[0]
            break
        if piece["space"]:
            words.append([])
        elif piece["literal"] is not None:
            words[-1].append(piece["literal"])
        else:
            words[-1].append(_ESCAPE.sub(_unescape, piece["plain"] or piece["quoted"]))
    if cut_at == ">" and "".join(words[-1])[:1].isdigit():  # the descriptor in 2>file
        words.pop()
    return Command(["".join(pieces) for pieces in words if pieces], cut_at)


def _unescape(escape: re.Match[str]) -> str:
    return _ESCAPES.get(escape[1], escape[1])
