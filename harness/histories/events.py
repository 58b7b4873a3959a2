"""An event of a history (an invocation or a completion), the same for every format, and the names of functions and types."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal
from unicodedata import normalize

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, freeze

Fails = Literal["did-not-happen", "differed", "unknown"]
"""What a failed compare-and-set means: it did not run, it ran and found another value, or it may have taken effect."""
Nothing = Literal["strict", "unknown"]
"""What reading nothing means: there was nothing, or the client could not tell."""

MOST_NOTES = 20


class FormatError(ValueError):
    """A file that cannot be read: where, what was found, what was expected."""

    def __init__(self, path: Path | str, line: int, what: str) -> None:
        if len(what) > 3000:
            what = f"{what[:1500]} … {what[-1000:]}"
        super().__init__(f"{path}, line {line}: {what}")
        self.path, self.line = str(path), line


class Event(msgspec.Struct, gc=False):
    """One line of a history. ``value`` is frozen already."""

    type: str
    process: Any
    f: str
    value: Any
    line: int = 0
    """0: its block tells (``pairing.Block``)."""
    time: int | None = None
    key: Any = None
    applied: bool | None = None
    """Of a completed compare-and-set; None: not told."""
    seen: Any = UNKNOWN
    """What a failed compare-and-set found, or the length that an append answered."""
    error: bool = False
    """Of a failure: whether an error was told; then it did not run, in any format."""
    index: int | None = None


ALIASES = {
    "r": "read",
    "w": "write",
    "compare-and-swap": "cas",
    "compareandswap": "cas",
    "broadcast": "add",
    "del": "delete",
    "trylock": "acquire",
    "try-lock": "acquire",
    "compare-and-set": "cas",
    "compareandset": "cas",
    "compare_and_set": "cas",
    "put": "write",
    "set": "write",
    "get": "read",
    "increment": "inc",
    "incr": "inc",
    "decrement": "dec",
    "decr": "dec",
    "sub": "dec",
    "subtract": "dec",
    "increment-and-get": "inc-and-get",
    "incr-and-get": "inc-and-get",
    "add-and-get": "inc-and-get",
    "decrement-and-get": "dec-and-get",
    "decr-and-get": "dec-and-get",
    "lock": "acquire",
    "unlock": "release",
    "enq": "enqueue",
    "deq": "dequeue",
}
NO_CLIENTS = frozenset({":nemesis", "nemesis"})
"""Processes whose events are left out."""
READS = frozenset({":read", ":r", "read", "r"})
"""How the steps of a transaction that read are called."""
STEPS = READS | {":w", ":write", ":append", "w", "write", "append"}
"""How the steps of a transaction are called."""
TYPES = ("invoke", "ok", "fail", "info")
NEMESIS = "nemesis"
"""The process of events that tell of faults."""


_UNSEEN = re.compile(r"\x1b\[[\d;]*m|[\x00-\x08\x0b-\x1f\x7f\u200b-\u200f\u2060\ufeff]")


def tidy(word: Any) -> str:
    """A word without what cannot be seen (colours of a terminal, zero-width characters), with wide letters as plain ones."""
    text = str(word)
    return text.strip() if text.isascii() and text.isprintable() else _UNSEEN.sub("", normalize("NFKC", text)).strip()


IGNORED = "ignore"
"""What a function is called whose operations are left out."""


class FunctionNames(dict[Any, str]):
    """A function as it is written (``:compare-and-set``, ``GET``, ``compareAndSet``) -> its name here.

    ``own``: names of the user's, which count first; ``ignore`` leaves the operations out. What nobody knows stays as it is
    written.
    """

    def __init__(self, own: Mapping[str, str] | None = None) -> None:
        super().__init__()
        self.own = {str(name).removeprefix(":"): meant.removeprefix(":") for name, meant in (own or {}).items()}
        """Name in the file -> name here."""

    def __missing__(self, token: Any) -> str:
        written = tidy(token).removeprefix(":")
        name = self.own.get(written, written)
        small = name.lower().replace("_", "-").replace(" ", "-")
        known = ALIASES.get(name) or ALIASES.get(small) or (small if small in KNOWN_FUNCTIONS else name)
        self[token] = known
        return known


KNOWN_FUNCTIONS = frozenset(ALIASES.values()) | frozenset(
    {"read", "write", "cas", "append", "delete", "txn", "add", "enqueue", "dequeue", "drain", "transfer"}
    | {"generate", "send", "poll", "watch", "leader", "assign", "subscribe"}
)
"""Functions that are meant however they are capitalized."""


def is_transaction(value: Any) -> bool:
    """Whether this is ``[[f key value], …]``; a read may leave its value out."""
    return isinstance(value, tuple) and all(
        isinstance(step, tuple)
        and (len(step) == 3 or (len(step) == 2 and step[0] in READS))
        and isinstance(step[0], str)
        and step[0] in STEPS
        for step in value
    )


def frozen(value: Any) -> Any:
    return value if value is None or type(value) in (int, str) else freeze(value)
