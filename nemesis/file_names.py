"""Names the files in steps, so that a step is the same with another seed or build.

A path's *shape* has ``#`` for each number or id: ``wal/#.log``, ``metadata#``. Files of one shape share their steps, as
the segments of a log do, unless the node is seen to use them side by side. Each of those keeps its own name.
"""

import re
from collections import Counter
from dataclasses import dataclass, field
from functools import lru_cache

NUMBER = "#"
TURNS = 4
"""A file keeps its name from this turn on. A log may return to a segment once, to seal it, and then to its successor."""
MOST_SIBLINGS = 8
"""More files of one shape than this would crowd out the other steps."""
MOST_SHAPES = 2000

_WORD = re.compile(r"[^\W_]+")
_NUMBERED = re.compile(r"([a-z]+|[A-Z]+|(?:[A-Z]?[a-z]{2,})+)\d+")
_HEXADECIMAL = re.compile(r"[\da-f]+|[\dA-F]+")
_SHORTEST_ID = 4
_RANDOM_NAME = re.compile(r"(?<=tmp)[^/.]{6,}")
_UNWRITABLE = re.compile(r"[\x00-\x1f\x7f-\x9f\ufffd*]")
_NUMBERS = re.compile(r"#(?:[-_]?#)+")


@lru_cache(maxsize=4096)
def shape_of(path: str) -> str:
    text = _RANDOM_NAME.sub(NUMBER, _UNWRITABLE.sub(NUMBER, path))
    masked = _WORD.sub(lambda word: _word_shape(word[0]), text)
    return " ".join(_NUMBERS.sub(NUMBER, masked).split()) or NUMBER


def _word_shape(word: str) -> str:
    if _HEXADECIMAL.fullmatch(word) and (len(word) >= _SHORTEST_ID or not word.isalpha()):
        return NUMBER
    if word.isalpha():
        return word
    numbered = _NUMBERED.fullmatch(word)
    return numbered[1] + NUMBER if numbered else NUMBER


@dataclass
class _Siblings:
    """The files of one shape. A file takes a *turn* when it is written and synced after another one was."""

    written: set[str] = field(default_factory=set)
    turns: Counter[str] = field(default_factory=Counter)
    latest: str = ""
    is_series: bool = False
    """Whether files of this shape come and go."""

    def observe(self, operation: str, path: str) -> None:
        if operation == "write":
            self.written.add(path)
        elif operation == "sync" and path in self.written:
            self.written.remove(path)
            self.turns[path] += path != self.latest
            self.latest = path
        are_many = max(len(self.turns), len(self.written)) > MOST_SIBLINGS
        self.is_series = are_many or operation in ("remove", "rename")


class FileNames:
    """Watches the file operations of one node."""

    def __init__(self) -> None:
        self._siblings: dict[str, _Siblings] = {}

    def observe(self, operation: str, path: str) -> None:
        shape = shape_of(path)
        if shape not in self._siblings:
            if shape == path or len(self._siblings) >= MOST_SHAPES:
                return
            self._siblings[shape] = _Siblings()
        if not self._siblings[shape].is_series:
            self._siblings[shape].observe(operation, path)

    def name(self, path: str) -> str:
        shape = shape_of(path)
        siblings = self._siblings.get(shape)
        if siblings is None or siblings.is_series or siblings.turns[path] < TURNS or _UNWRITABLE.search(path):
            return shape
        return " ".join(path.split())
