"""Read Maelstrom's command line, and explain its mistakes. ``messages`` explains the mistakes of a running node."""

import os
import re
import shutil
import subprocess
import zipfile
from codecs import BOM_UTF8
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from harness.errors import UserError
from harness.foreign.maelstrom.messages import SERVICES

DEFAULT_NODES = 5
LONG_DASHES = "–—−"
"""The dashes that web pages and word processors substitute for ``--``."""
OTHER_COMMANDS = {
    "serve": "open store/index.html in a browser",
    "analyze": "torture check RUN_DIRECTORY checks a run again",
    "demo": "torture maelstrom runs one program at a time",
}

INTERPRETERS = {
    ".py": "python3",
    ".rb": "ruby",
    ".js": "node",
    ".mjs": "node",
    ".clj": "bb",
    ".pl": "perl",
    ".sh": "bash",
}
COMPILED = (".java", ".kt", ".scala", ".go", ".rs", ".c", ".cc", ".cpp", ".cs", ".hs", ".swift", ".zig")
SHELL = "/bin/sh"


class ProgramError(UserError):
    """A program that cannot be started."""


def maelstrom_words(
    words: Sequence[str], options: Collection[str], note: Callable[[str], None], flags: Collection[str] = ()
) -> list[str]:
    """Normalise the command line: drop Maelstrom's leading ``test``, and replace long dashes, with a ``note``.

    ``flags`` are the ``options`` that take no value. Raises UserError for a misspelt option, which would be passed to
    the program by mistake.
    """
    words = list(words)
    if words[:1] == ["test"]:
        del words[0]
    elif words and words[0] in OTHER_COMMANDS:
        raise UserError(f"`maelstrom {words[0]}` is not supported: {OTHER_COMMANDS[words[0]]}")
    is_value = False
    for position, word in enumerate(words):
        if word == "--":  # the rest is for the program
            break
        if word.removeprefix("-").startswith(tuple(LONG_DASHES)):
            words[position] = _with_hyphens(word, options, note)
        elif not is_value:
            _check_word(word, options, note)
        is_value = words[position] in options and words[position] not in flags
    return words


def _with_hyphens(word: str, options: Collection[str], note: Callable[[str], None]) -> str:
    name, equals, value = word.lstrip(LONG_DASHES + "-").partition("=")
    corrected = f"-{name}" if len(name) == 1 else f"--{name}"
    problem = f"{word!r} has a long dash, probably copied from a web page"
    if corrected not in options:
        raise UserError(f"{problem}; type {corrected}")
    note(f"{problem}; it is read as {corrected}, but Maelstrom would ignore it")
    return corrected + equals + value


def _check_word(word: str, options: Collection[str], note: Callable[[str], None]) -> None:
    if f"--{word}" in options:
        raise UserError(f"{word!r} is missing its dashes; type --{word}")
    name, _, _ = word.partition("=")
    if f"-{name}" in options:
        raise UserError(f"{word!r} has one dash; type -{word}")
    if word == "test":
        note("'test' is passed to your program; if you meant Maelstrom's subcommand, put it first or leave it out")


def node_names(count: int | None, listed: Sequence[str], file: Path | None, note: Callable[[str], None]) -> list[str]:
    """The names from ``--node-count``, ``--nodes`` (comma-separated), ``--node`` and ``--nodes-file``.

    Raises UserError.
    """
    if file is not None:
        listed = [*listed, file.read_text(encoding="utf-8-sig", errors="replace")]
    names = [name for text in listed for name in re.split(r"[,\s]+", text) if name]
    if count is not None or not listed:
        if listed:
            note("--node-count overrides --nodes, as it does in Maelstrom")
        return [f"n{number}" for number in range(count or DEFAULT_NODES)]
    if not names or (len(names) == 1 and names[0].isdecimal()):
        raise UserError("--nodes takes names, such as n1,n2,n3; for a number of nodes, use --node-count")
    for name in names:
        if name in SERVICES or re.fullmatch(r"c\d+", name):
            raise UserError(f"--nodes {name}: that is the name of a client or a service; use names such as n1,n2,n3")
    return names


def command_at(name: str) -> tuple[str, ...]:
    """The command that starts the program, ending in its absolute path.

    As in Maelstrom, a script without ``#!`` runs in a shell. Raises ProgramError.
    """
    executable = shutil.which(name) or name
    path = Path(executable).absolute()
    if path.is_dir():
        raise ProgramError(f"--bin {name} is a folder; name the program in it")
    if not path.exists():
        program, *arguments = name.split() or [""]
        if arguments and shutil.which(program):
            raise ProgramError(
                f"--bin {name!r}: give only the program, and put its arguments at the end: "
                f"--bin {program} … -- {' '.join(arguments)}"
            )
        raise ProgramError(f"--bin {name}: no such program in {Path.cwd()}")
    with path.open("rb") as file:
        first = file.readline(200)
    if first[:2] == b"PK":
        raise ProgramError(f"--bin {name} is a Java archive; run it with: --bin java … -- -jar {name}")
    if path.suffix in COMPILED and first[:2] != b"#!":
        raise ProgramError(f"--bin {name} is source code: compile it, and name the executable")
    if not os.access(path, os.X_OK):
        raise ProgramError(f"--bin {name} is not executable; run: chmod +x {name}")
    if first.startswith(BOM_UTF8):
        raise ProgramError(
            f"--bin {name} has a byte order mark before its #! line; remove it: sed -i '1s/^\\xef\\xbb\\xbf//' {name}"
        )
    if first[:2] == b"#!":
        _must_have_interpreter(name, first)
    elif first[:4] != b"\x7fELF" and b"\0" not in first:
        if not _is_for_shell(path):
            line = INTERPRETERS.get(path.suffix, "python3")
            raise ProgramError(
                f"--bin {name} has no #! line; add one as its first line, for example: #!/usr/bin/env {line}"
            )
        return SHELL, str(path)
    return (str(path),)


def _is_for_shell(path: Path) -> bool:
    """Whether a shell can run the file: a valid shell script, or a Java archive with a launcher script prepended."""
    if INTERPRETERS.get(path.suffix, "bash") != "bash":
        return False
    return zipfile.is_zipfile(path) or not subprocess.run([SHELL, "-n", path], capture_output=True).returncode


def _must_have_interpreter(name: str, first: bytes) -> None:
    if first.endswith(b"\r\n"):
        raise ProgramError(
            f"--bin {name} has Windows line endings, so its interpreter is not found: sed -i 's/\\r$//' {name}"
        )
    words = first[2:].decode(errors="replace").split()
    if not words:
        return
    program, *arguments = words
    if Path(program).name == "env":  # skip its options and variables
        program = next((word for word in arguments if not word.startswith("-") and "=" not in word), "")
    if program and not shutil.which(program):
        raise ProgramError(f"--bin {name} needs {program}, which is not installed")
