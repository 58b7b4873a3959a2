"""Reads a ballot from its printed text, such as ``7``, ``3.1``, ``(2, 'p1')`` or ``3:9f3c``.

Only its numbers and words count, so ``(3,1)`` and ``[3, 1]`` are one ballot. They are compared from left to right.
The scheduler uses the likeliest order. The checks also try every other plausible one.
"""

import re
from collections.abc import Callable, Collection
from decimal import Decimal
from functools import lru_cache
from itertools import zip_longest
from typing import NamedTuple

Ballot = tuple[tuple[Decimal, str], ...]
Reading = dict[str, Ballot]
"""The text of a ballot -> its key for comparing."""
NodeId = tuple[str, ...]
"""Its words. A UUID has five."""

_SIGN = r"(?:(?<!\w)-)?"
_LETTERS = r"([^\W\d_]+)"
_WHOLE_NUMBERS = re.compile(rf"({_SIGN}\d+)|{_LETTERS}")
_FRACTIONS = re.compile(rf"({_SIGN}\d+(?:\.\d+)?)|{_LETTERS}")
_WORD = re.compile(r"[^\W_]+")
_DIGITS = re.compile(r"\d+")


@lru_cache(maxsize=1024)
def parts_of(text: str) -> Ballot:
    """Equal for all spellings of one ballot."""
    return _read(text, _WHOLE_NUMBERS)


def as_fraction(text: str) -> Ballot:
    """Like ``parts_of``, but ``1.10`` is one number."""
    return _read(text, _FRACTIONS)


def _read(text: str, parts: re.Pattern[str]) -> Ballot:
    return tuple((Decimal(number or 0), word) for number, word in parts.findall(text))


class TextualIds(NamedTuple):
    """Ballots that are a round followed by an id which is no plain number."""

    split: dict[str, tuple[Ballot, NodeId]]
    are_numbered: bool
    """Whether the ids differ only in their numbers, like ``p1`` and ``p2``."""

    @property
    def ids(self) -> list[NodeId]:
        return sorted({node_id for _, node_id in self.split.values()})

    def ordered_by(self, key: Callable[[NodeId], object]) -> Reading:
        in_order = sorted(self.ids, key=key)  # type: ignore[arg-type]
        ranks = {node_id: Decimal(rank) for rank, node_id in enumerate(in_order)}
        return {text: (*number, (ranks[node_id], "")) for text, (number, node_id) in self.split.items()}


def textual_ids(texts: Collection[str]) -> TextualIds | None:
    """The id begins at the first word after a number that differs between the ballots, and is quoted or has letters."""
    words = {text: list(_WORD.finditer(text)) for text in texts}
    has_round = False
    for position, column in enumerate(zip_longest(*words.values())):
        present = [word for word in column if word is not None]
        spellings = {word[0] for word in present}
        shapes = {_DIGITS.sub("0", spelling) for spelling in spellings}
        is_quoted = all(map(_is_quoted, present))
        if has_round and len(spellings) > 1 and (shapes != {"0"} or is_quoted):
            split = {text: _split(text, own[position:]) for text, own in words.items()}
            id_shapes = {_DIGITS.sub("0", " ".join(node_id)) for _, node_id in split.values()}
            return TextualIds(split, are_numbered=len(id_shapes) == 1)
        has_round |= all("0" in shape for shape in shapes)
    return None


def _is_quoted(word: re.Match[str]) -> bool:
    return any(word.string.count(quote, 0, word.start()) % 2 for quote in "'\"")


def _split(text: str, id_words: list[re.Match[str]]) -> tuple[Ballot, NodeId]:
    before_id = text[: id_words[0].start()] if id_words else text
    return parts_of(before_id), tuple(word[0] for word in id_words)


def likeliest_reading(texts: Collection[str]) -> Reading:
    """Ids such as ``9f3c`` are compared as text, and everything else by its parts."""
    found = textual_ids(texts)
    if found is None or found.are_numbered:
        return {text: parts_of(text) for text in texts}
    return found.ordered_by(lambda node_id: node_id)
