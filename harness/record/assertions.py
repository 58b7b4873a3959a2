"""Assertions that nodes write in the JSON-lines format of the Antithesis SDKs.

An SDK writes to the file named by ``ANTITHESIS_SDK_LOCAL_OUTPUT`` and truncates it at start, so each incarnation gets its own:
``assertions/<name>.<incarnation>.jsonl``. A backend adds ``environment(...)`` to a node's environment and lets the node
write that file directly, outside the disk that faults reach.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec

FOLDER = "assertions"
VARIABLE = "ANTITHESIS_SDK_LOCAL_OUTPUT"
KEY = "antithesis_assert"


class Assertion(msgspec.Struct, frozen=True):
    """One evaluation of an assertion, or with ``hit`` false only its declaration."""

    assert_type: str
    """always, sometimes or reachability"""
    hit: bool = True
    must_hit: bool = True
    condition: bool = False
    message: str = ""
    id: str = ""
    location: dict[str, Any] | None = None
    details: Any = None

    @property
    def name(self) -> str:
        return self.message or self.id


class _Line(msgspec.Struct):
    assertion: Assertion | None = msgspec.field(default=None, name=KEY)


def environment(directory: Path, name: str, incarnation: int) -> dict[str, str]:
    """The variable that sends an incarnation's assertions to the run directory. Creates the folder."""
    folder = directory.resolve() / FOLDER
    folder.mkdir(exist_ok=True)
    folder.chmod(0o1777)  # a node may run as another user
    return {VARIABLE: str(folder / f"{name}.{incarnation}.jsonl")}


def parse(line: str | bytes) -> Assertion | None:
    """None for the SDK's other messages. Raises ``msgspec.DecodeError``."""
    return msgspec.json.decode(line, type=_Line).assertion


def recorded_lines(directory: Path) -> Iterator[tuple[str, int, bytes]]:
    """(name, incarnation, line) of every line. A last line that a kill cut off has no newline."""
    for path in sorted((directory / FOLDER).glob("*.jsonl")):
        name, _, incarnation = path.stem.rpartition(".")
        if incarnation.isdecimal():
            with path.open("rb") as file:
                yield from ((name, int(incarnation), line) for line in file if line.strip())
