"""Names the files in steps, so that a step is the same with another seed or build.

A path's *shape* has ``#`` for each number or id: ``wal/#.log``, ``metadata#``. Files of one shape share their steps, as
the segments of a log do, unless the node is seen to use them side by side. Each of those keeps its own name.

A random name need not contain a digit. It is recognized when ever new names are renamed to the same file.
"""

import re
from collections import Counter
from dataclasses import dataclass, field
from functools import lru_cache
from typing import NamedTuple

from harness.text.prefixes import common_prefix

NUMBER = "#"
TURNS = 4
"""A file keeps its name from this turn on. A log may return to a segment once, to seal it, and then to its successor."""
MOST_SIBLINGS = 8
"""More files of one shape than this would crowd out the other steps."""
MOST_SHAPES = 2000
MOST_PENDING = 10_000

_WORD = re.compile(r"[^\W_]+")
_NUMBERED = re.compile(r"([a-z]+|[A-Z]+|[A-Z]?[a-z]{2,}(?:[A-Z][a-z]{2,})*)\d+")
_PLAIN = re.compile(r"[^A-Z]+|[^a-z]+|(?:[A-Z]?[a-z]{2,})(?:[A-Z][a-z]{2,})*")
_HEXADECIMAL = re.compile(r"[\da-f]+|[\dA-F]+")
_SHORTEST_ID = 4
_SHORTEST_RANDOM = 6
"""mkstemp(3) draws six characters."""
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
        return word if len(word) < _SHORTEST_RANDOM or _PLAIN.fullmatch(word) else NUMBER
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


class _RandomName(NamedTuple):
    prefix: str
    suffix: str
    length: int


def _common_name(one: str, other: str) -> _RandomName:
    """Only whole words count, because two random ones may begin or end alike."""
    prefix = common_prefix(one, other)
    suffix = common_prefix(one[::-1], other[::-1])[::-1]
    whole_prefix = re.sub(r"[^\W_]*$", "", prefix)
    return _RandomName(re.sub(r"(?<=[\W_])_$", "", whole_prefix), re.sub(r"^\w*", "", suffix), len(one))


class FileNames:
    """Watches the file operations of one node."""

    def __init__(self) -> None:
        self._siblings: dict[str, _Siblings] = {}
        self._pending: list[tuple[str, str, str]] = []
        """Most runs never ask for a name, so operations wait here."""
        self._first_sources: dict[str, str] = {}
        """The shape of a rename's target -> the first file that was renamed to it."""
        self._random: dict[str, _RandomName] = {}
        """The same shape -> what its sources have in common, if their shapes differ."""

    def observe(self, operation: str, path: str, new_path: str = "") -> None:
        self._pending.append((operation, path, new_path))
        if len(self._pending) > MOST_PENDING:
            self._catch_up()

    def _catch_up(self) -> None:
        for operation in self._pending:
            self._learn(*operation)
        self._pending.clear()

    def _learn(self, operation: str, path: str, new_path: str) -> None:
        if operation == "rename" and len(self._first_sources) < MOST_SHAPES:
            self._compare_sources(path, shape_of(new_path))
        shape = shape_of(path)
        siblings = self._siblings.get(shape)
        if siblings is None:
            if shape == path or len(self._siblings) >= MOST_SHAPES:
                return
            siblings = self._siblings[shape] = _Siblings()
        if not siblings.is_series:
            siblings.observe(operation, path)

    def _compare_sources(self, source: str, target: str) -> None:
        first = self._first_sources.setdefault(target, source)
        if len(first) == len(source) and shape_of(first) != shape_of(source):
            random = _common_name(first, source)
            if random.prefix.rpartition("/")[2] or random.suffix:  # otherwise it would fit every file
                self._random[target] = random

    def name(self, path: str) -> str:
        self._catch_up()
        for random in self._random.values():
            if len(path) == random.length and path.startswith(random.prefix) and path.endswith(random.suffix):
                return f"{random.prefix}*{random.suffix}"
        shape = shape_of(path)
        siblings = self._siblings.get(shape)
        if siblings is None or siblings.is_series or siblings.turns[path] < TURNS or _UNWRITABLE.search(path):
            return shape
        return " ".join(path.split())
