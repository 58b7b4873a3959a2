"""Assertions that nodes write in the JSON-lines format of the Antithesis SDKs.

An SDK writes to the file named by ``ANTITHESIS_SDK_LOCAL_OUTPUT`` and truncates it at start, so each incarnation gets
its own: ``assertions/<name>.<incarnation>.jsonl``. A backend adds ``environment(...)`` to a node's environment and lets
the node write that file directly, outside the disk that faults reach. Child processes inherit the variable, so the
backend moves the file aside (``….jsonl.1``, ``….jsonl.2``) before another process can truncate it.
"""

from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any

import msgspec

from harness.host.files import names_in

FOLDER = "assertions"
VARIABLE = "ANTITHESIS_SDK_LOCAL_OUTPUT"
KEY = "antithesis_assert"
PARTS_MAX = 1000
"""How often a file is moved aside at most. After that all processes share one file: such a program usually appends."""
SHARED = b'{"shared_by_processes": true}\n'
"""The first line of that shared file. If it is missing, the file was truncated."""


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
    make_folder(folder)
    return {VARIABLE: str(folder / file_name(name, incarnation))}


def make_folder(folder: Path) -> None:
    folder.mkdir(exist_ok=True)
    folder.chmod(0o1777)  # a node may run as another user


def file_name(name: str, incarnation: int) -> str:
    return f"{name}.{incarnation}.jsonl"


def part(path: Path, number: int) -> Path:
    return path.with_name(f"{path.name}.{number}")


def move_aside(path: Path) -> None:
    """Keep the file, if there is one, under the next free name. Processes that have it open go on writing to it."""
    if path.exists():
        candidates = (part(path, number) for number in count(1))
        path.rename(next(candidate for candidate in candidates if not candidate.exists()))


def truncated(directory: Path) -> list[str]:
    """The names of the shared files that have lost lines."""
    names = []
    for last_part in names_in(f"{directory}/{FOLDER}"):
        if not last_part.endswith(f".jsonl.{PARTS_MAX}"):
            continue
        path = (directory / FOLDER / last_part).with_suffix("")
        is_shared = not part(path, PARTS_MAX + 1).exists()  # ``move_aside`` itself has no limit
        is_intact = path.exists() and path.read_bytes().startswith(SHARED)
        if is_shared and not is_intact:
            names.append(path.name)
    return names


def parse(line: str | bytes) -> Assertion | None:
    """None for the SDK's other messages. Raises ``msgspec.DecodeError``."""
    return msgspec.json.decode(line, type=_Line).assertion


def recorded_lines(directory: Path) -> Iterator[tuple[str, int, bytes]]:
    """(name, incarnation, line) of every line. A last line that a kill cut off has no newline."""
    for file_name in names_in(f"{directory}/{FOLDER}"):
        name, _, incarnation = file_name.rpartition(".jsonl")[0].rpartition(".")
        if incarnation.isdecimal():
            with (directory / FOLDER / file_name).open("rb") as file:
                yield from ((name, int(incarnation), line) for line in file if line.strip())
