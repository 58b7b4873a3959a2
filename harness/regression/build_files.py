"""Classifies the files of a project and of its build: sources, programs, tests and dependencies."""

import os
import re
import struct
from collections import defaultdict
from pathlib import Path

DOCUMENTS = (".md", ".rst", ".adoc")
COMPILED_SOURCES = (
    *(".c", ".h", ".cc", ".cpp", ".cxx", ".hh", ".hpp", ".go", ".rs", ".zig", ".swift"),
    *(".java", ".kt", ".scala", ".cs", ".erl", ".ex", ".hs", ".ml"),
)
SCRIPTS = (".py", ".js", ".mjs", ".cjs", ".ts", ".rb", ".pl", ".php", ".lua", ".clj", ".exs")
_BYTECODE = (".jar", ".class", ".pyc", ".pyz", ".beam", ".dll", ".wasm")
_LIBRARY_FOLDERS = frozenset(("site-packages", "dist-packages", "node_modules"))
_TEST = re.compile(r"(^|/)(tests?/|test_|conftest\.py$)|[_.]test\.\w+$")
_INTERPRETER = re.compile(r"(python|pypy|node|deno|bun|ruby|perl|php|lua|java|uv)[\d.]*t?")
_SHELL_SCRIPT = re.compile(rb"#!.*\b(ba|da|z|k)?sh\b")
_UNCHECKED_BYTECODE = struct.pack("<I", 1)


def is_source(name: str) -> bool:
    """Whether this path in a repository is program text, and no test."""
    return name.endswith((*COMPILED_SOURCES, *SCRIPTS)) and not _TEST.search(name)


def is_code(file: Path) -> bool:
    return is_binary(file) or is_script(file)


def is_binary(file: Path) -> bool:
    return file.name.endswith(_BYTECODE) or _first_bytes(file).startswith(b"\x7fELF")


def is_script(file: Path) -> bool:
    """Whether the file is a script. A shell script does not count, because it only starts the real program."""
    start = _first_bytes(file)
    return file.name.endswith(SCRIPTS) or (start.startswith(b"#!") and not _SHELL_SCRIPT.match(start))


def is_compiled_program(file: Path) -> bool:
    """Whether the file is a binary, other than a shared library or an interpreter."""
    return is_binary(file) and ".so" not in file.suffixes and not _INTERPRETER.fullmatch(file.name)


def is_installed(file: Path) -> bool:
    """Whether it is in a folder of libraries, or is a command of a Python environment."""
    return not _LIBRARY_FOLDERS.isdisjoint(file.parts) or is_environment(file.parent.parent)


def is_environment(directory: Path) -> bool:
    return any(os.path.lexists(directory / marker) for marker in ("pyvenv.cfg", "conda-meta"))


def code_by_name(tree: Path) -> dict[str, list[str]]:
    """File name -> the paths of the scripts, programs and libraries of that name, without installed dependencies."""
    paths = defaultdict(list)
    for directory, folders, names in os.walk(tree):
        own = set(folders) - _LIBRARY_FOLDERS - {".git", "__pycache__"}
        folders[:] = sorted(name for name in own if not is_environment(Path(directory, name)))
        for name in names:
            path = f"{directory}/{name}"
            if name.endswith((*SCRIPTS, ".jar", ".so")) or os.access(path, os.X_OK):
                paths[name].append(path)
    return dict(paths)


def import_path(script: Path) -> tuple[str, ...]:
    """The end of its path that stays the same wherever it is installed, such as ("store", "log.py")."""
    for folder in script.parents:
        if folder.name in _LIBRARY_FOLDERS:
            return script.relative_to(folder).parts
    outside = (folder for folder in script.parents if not os.path.lexists(folder / "__init__.py"))
    return script.relative_to(next(outside, script.parent)).parts


def stale_bytecode(source: Path) -> Path | None:
    """A cached file that Python would load, although it was compiled before the source last changed."""
    status = source.stat()
    matching_header = struct.pack("<3I", 0, int(status.st_mtime) & 0xFFFFFFFF, status.st_size)
    for cached in source.parent.glob(f"__pycache__/{source.stem}.*.pyc"):
        is_accepted = _first_bytes(cached)[4:].startswith((matching_header, _UNCHECKED_BYTECODE))
        if is_accepted and changed_ns(cached) < status.st_ctime_ns:
            return cached
    return None


def changed_ns(file: Path) -> int:
    """When it was last written; 0 if it is missing. Unlike the modification time, no tool can set this back."""
    try:
        return file.stat().st_ctime_ns
    except OSError:
        return 0


def _first_bytes(file: Path) -> bytes:
    try:
        with file.open("rb") as stream:
            return stream.read(128)
    except OSError:
        return b""
