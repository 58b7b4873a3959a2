"""Reads the command of a node as Python would, if it starts the Python that runs the harness."""

import os
import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Literal, NamedTuple

from harness.backends.restored_files import as_restored

_FLAGS = frozenset("uBSsEIPq")
_HARMLESS_VARIABLES = re.compile(
    "PYTHON(PATH|UNBUFFERED|DONTWRITEBYTECODE|HASHSEED|SAFEPATH|FAULTHANDLER|NOUSERSITE|HOME|PYCACHEPREFIX)"
)


class NotThisPython(Exception):
    """The message is a clause that says why."""


class Invocation(NamedTuple):
    kind: Literal["script", "-m", "-c"]
    target: str
    arguments: tuple[str, ...]
    flags: frozenset[str]


def candidates(program: str, environment: Mapping[str, str]) -> list[str]:
    """The paths at which exec looks for a program."""
    if "/" in program:
        return [program]
    return [f"{folder}/{program}" for folder in environment.get("PATH", "").split(os.pathsep)]


def read_command(paths: Iterable[str], command: Sequence[str], environment: Mapping[str, str]) -> Invocation:
    """``paths``: where to look for the program. Raises NotThisPython."""
    for name, value in environment.items():
        is_unknown = name.startswith("PYTHON") and not _HARMLESS_VARIABLES.fullmatch(name) and value
        if is_unknown or name == "LD_PRELOAD" or (name == "TZ" and value != "UTC"):
            raise NotThisPython(f"it runs with the variable {name}")
    program = next((path for path in paths if path.startswith("/") and os.access(as_restored(path), os.X_OK)), "")
    if program and _is_this_python(program):
        return _read_arguments(list(command[1:]))
    if program and (interpreter := _first_line(program)):
        if Path(interpreter[0]).name == "env" and len(interpreter) == 2:
            interpreter = interpreter[1:]
        if (found := _program_of(interpreter[0], environment)) and _is_this_python(found):
            return _read_arguments([*interpreter[1:], program, *command[1:]])
    raise NotThisPython(f"it runs {program or command[0]}, which is not the Python of the harness (sys.executable)")


def _program_of(name: str, environment: Mapping[str, str]) -> str:
    return next((path for path in candidates(name, environment) if os.access(path, os.X_OK)), "")


@cache
def _is_this_python(path: str) -> bool:
    """The same binary in another folder has other packages."""
    own = Path(sys.executable)
    return Path(path).parent.samefile(own.parent) and own.samefile(path)


def _first_line(path: str) -> list[str]:
    """The interpreter of a script, with its argument."""
    with suppress(OSError), Path(as_restored(path)).open("rb") as file:
        line = file.readline(256)
        if line.startswith(b"#!"):
            return os.fsdecode(line[2:]).strip().split(maxsplit=1)
    return []


def _read_arguments(words: list[str]) -> Invocation:
    flags: set[str] = set()
    while words and words[0].startswith("-"):
        letters = words.pop(0)[1:]
        for position, letter in enumerate(letters):
            if letter in "mc" and (words := [*filter(None, [letters[position + 1 :]]), *words]):
                return Invocation("-m" if letter == "m" else "-c", words[0], tuple(words[1:]), frozenset(flags))
            if letter not in _FLAGS:
                raise NotThisPython(f"it starts Python with the option -{letters}")
            flags.add(letter)
        if not letters:
            break
    else:
        if words:
            return Invocation("script", words[0], tuple(words[1:]), frozenset(flags))
    raise NotThisPython("Python reads the program from its standard input")
