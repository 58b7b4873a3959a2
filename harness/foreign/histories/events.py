"""The format-independent history event (an invocation or a completion).

This module also has the canonical names of functions and types.
"""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal
from unicodedata import normalize

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, freeze
from harness.text.ansi import CONTROL_SEQUENCE

Fails = Literal["did-not-happen", "differed", "unknown"]
"""What a failed compare-and-set means: it did not run, it ran and found another value, or it may have taken effect."""
Nothing = Literal["strict", "unknown"]
"""The meaning of a nil read: the key had no value, or the client does not know it."""

MAX_NOTES = 20


class FormatError(ValueError):
    """An unreadable file. The message says where, what was found and what was expected."""

    def __init__(self, path: Path | str, line: int, what: str) -> None:
        if len(what) > 3000:
            what = f"{what[:1500]} … {what[-1000:]}"
        super().__init__(f"{path}, line {line}: {what}")
        self.path = str(path)
        self.line = line


class AmbiguousField(FormatError):
    """The file has a field of unknown meaning that could change the verdict."""

    def __init__(self, path: Path | str, line: int, what: str, field: str) -> None:
        super().__init__(path, line, what)
        self.field = field


class NeedsGeneralReader(ValueError):
    """A fast path met a record that it cannot interpret.

    The file must be read again with ``ReadTask.general_reader``.
    """


def decode_utf8(data: bytes, path: Path | str, line: int = 1, hint: str = "") -> str:
    """Decode text that starts at this line. Raises FormatError with the line of the first bad byte."""
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        raise FormatError(path, line + data.count(b"\n", 0, error.start), f"expected UTF-8 text{hint}") from None


class Event(msgspec.Struct, gc=False):
    """An invocation or a completion. ``value`` is already hashable."""

    type: str
    process: Any
    f: str
    value: Any
    line: int = 0
    """0 if the line number follows from the event's position in its ``Block``."""
    time: int | None = None
    key: Any = None
    applied: bool | None = None
    """Whether a completed compare-and-set swapped; None if the file does not say."""
    seen: Any = UNKNOWN
    """The value that a failed compare-and-set found, or the length that an append returned."""
    error: bool = False
    """Whether a ``fail`` event has an error message. If so, the operation did not run, whatever the format."""
    index: int | None = None


ALIASES = {
    alias: function
    for function, aliases in {
        "read": "r get",
        "write": "w put set",
        "cas": "compare-and-swap compareandswap compare-and-set compareandset compare_and_set",
        "add": "broadcast",
        "delete": "del",
        "acquire": "lock trylock try-lock",
        "release": "unlock",
        "inc": "increment incr",
        "dec": "decrement decr sub subtract",
        "inc-and-get": "increment-and-get incr-and-get add-and-get",
        "dec-and-get": "decrement-and-get decr-and-get",
        "enqueue": "enq",
        "dequeue": "deq",
    }.items()
    for alias in aliases.split()
}
NEMESIS_NAMES = frozenset({":nemesis", "nemesis"})
TYPES = ("invoke", "ok", "fail", "info")
NEMESIS = "nemesis"
"""The ``process`` value of events that record faults."""


_INVISIBLE = re.compile(rf"{CONTROL_SEQUENCE.pattern}|[\x00-\x08\x0b-\x1f\x7f\u200b-\u200f\u2060\ufeff]")


def strip_invisible(word: Any) -> str:
    """The word without terminal colours and zero-width characters, and with full-width letters as ASCII."""
    text = str(word)
    is_clean = text.isascii() and text.isprintable()
    return (text if is_clean else _INVISIBLE.sub("", normalize("NFKC", text))).strip()


IGNORED = "ignore"
"""Operations whose function is mapped to this name (``--names f=ignore``) are dropped."""


class FunctionNames(dict[Any, str]):
    """Maps a function as written (``:compare-and-set``, ``GET``, ``compareAndSet``) to its canonical name.

    The user's mappings (``own``) take precedence; mapping to ``ignore`` drops an operation.
    Unknown names are kept as they are.
    """

    def __init__(self, own: Mapping[str, str] | None = None) -> None:
        super().__init__()
        self.own = {str(name).removeprefix(":"): meant.removeprefix(":") for name, meant in (own or {}).items()}

    def __missing__(self, token: Any) -> str:
        written = strip_invisible(token).removeprefix(":")
        name = self.own.get(written, written)
        lower = name.lower().replace("_", "-").replace(" ", "-")
        known = ALIASES.get(name) or ALIASES.get(lower) or (lower if lower in KNOWN_FUNCTIONS else name)
        self[token] = known
        return known


LITERAL = "literal:"
"""Marks a function whose operations are read as written. No rule for a known function matches such a name."""


class LiteralNames(FunctionNames):
    """Applies only the user's mappings, and marks each name as ``LITERAL``."""

    def __missing__(self, token: Any) -> str:
        written = strip_invisible(token).removeprefix(":")
        name = self.own.get(written, written)
        self[token] = name if name in (IGNORED, "txn") else LITERAL + name
        return self[token]


def is_literal(function: str) -> bool:
    return function.startswith(LITERAL)


KNOWN_FUNCTIONS = frozenset(ALIASES.values()).union(
    {"append", "txn", "drain", "transfer", "generate", "send", "poll", "watch", "leader", "assign", "subscribe"},
    {"vread", "vwrite", "vcas", "vdelete", "final-watch", "renew"},
)
"""Functions that are recognised in any capitalisation."""


def frozen(value: Any) -> Any:
    return value if value is None or type(value) in (int, str) else freeze(value)
