"""Finds the line of the user's code at which an error arose."""

import inspect
import linecache
import sysconfig
import traceback
from collections.abc import Mapping
from pathlib import Path
from types import CodeType
from typing import NamedTuple
from weakref import WeakKeyDictionary

_ROOT = Path(__file__).parents[3]
_OUR_PACKAGES = tuple(f"{_ROOT}/{package}/" for package in ("harness", "nemesis", "paxos_impl", "reports"))
_OUR_SYSTEMS = (f"{_ROOT}/harness/systems/bundled/", f"{_ROOT}/harness/examples/")
_pickled_lines: WeakKeyDictionary[CodeType, Mapping[int, str]] = WeakKeyDictionary()


class Place(NamedTuple):
    file: str
    line: int
    source: str = ""
    """The text of the line, if it is known."""

    def __str__(self) -> str:
        return f"{self.file}, line {self.line}"

    def short(self) -> str:
        """Without the file's directory."""
        return f"{Path(self.file).name}, line {self.line}"


def place_of(error: BaseException) -> Place | None:
    """The innermost line of the user's own files, or else of the installed package that the harness has called."""
    frames = [(frame.f_code, line) for frame, line in traceback.walk_tb(error.__traceback__)]
    called = [(code, line) for code, line in frames if not _is_ours_or_pythons(code.co_filename)]
    if not called:
        return None
    entry_file = called[0][0].co_filename
    own = [(code, line) for code, line in called if code.co_filename == entry_file or not _is_library(code.co_filename)]
    code, line = own[-1]
    source = _pickled_lines.get(code, {}).get(line) or linecache.getline(code.co_filename, line)
    return Place(code.co_filename, line, source.strip())


def definition_of(function: object) -> Place | None:
    """Where a function or method of the user begins."""
    code = getattr(inspect.unwrap(function), "__code__", None) if callable(function) else None
    if code is None or _is_ours_or_pythons(code.co_filename):
        return None
    return Place(code.co_filename, code.co_firstlineno)


def line_of(error: BaseException, filename: str) -> str:
    """Returns ", line N" for the line of the file that led to the error, or "" if none did."""
    if isinstance(error, SyntaxError) and error.filename == filename:
        return f", line {error.lineno}"
    frames = traceback.walk_tb(error.__traceback__)
    lines = [line for frame, line in frames if frame.f_code.co_filename == filename]
    return f", line {lines[-1]}" if lines else ""


def with_source(code: CodeType, filename: str, lines: Mapping[int, str]) -> CodeType:
    """Give unpickled code its file and source lines back. Stored plans name this function."""
    named = code.replace(co_filename=filename)
    _pickled_lines[named] = lines
    return named


def _is_ours_or_pythons(file: str) -> bool:
    if file.startswith(_OUR_PACKAGES):
        return not file.startswith(_OUR_SYSTEMS)
    is_standard = file.startswith(("<frozen ", f"{sysconfig.get_path('stdlib')}/"))
    return is_standard and "-packages/" not in file


def _is_library(file: str) -> bool:
    """A name such as ``<string>`` is that of code which a library has generated."""
    return "-packages/" in file or file.startswith("<")
