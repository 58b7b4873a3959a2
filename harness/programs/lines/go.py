"""Selects the functions and lines of a Go program that are the system's own code (see ``own_code.py``)."""

import re
from collections import Counter
from posixpath import dirname
from typing import NamedTuple
from urllib.parse import unquote

from harness.programs.lines.elf import Bytes, Elf
from harness.programs.lines.go_statements import statement_addresses
from harness.programs.lines.go_table import GoFunction, GoTable, find_go_table, is_go
from harness.programs.lines.meetings import mark_meetings, synchronizing
from harness.programs.lines.own_code import OwnCode, is_local_go_package, own_go_packages
from harness.programs.lines.symbols import Routine

_BUILD_INFORMATION = re.compile(rb"\xe6\xd6\x18\xe6path\t(?P<package>\S+)\n(?:mod\t(?P<module>\S+))?")
"""The end of Go's marker, and the first lines of what ``go version -m`` prints."""
_GENERATED_FUNCTION = re.compile(r"(type|go)[.:]+(eq|hash|itab|struct|\()")


def go_routines(image: bytes, own: OwnCode) -> list[Routine] | None:
    """The functions that ``own`` selects, with their lines; None if the binary has no Go table."""
    elf = Elf(image)
    table = find_go_table(elf) if is_go(elf) else None
    if table is None:
        return None
    functions = [function for function in table.functions() if function.has_lines]
    selection = _Selection(table, functions, main_names(image), own)
    routines = []
    for function in filter(selection.has_function, functions):
        routine = Routine(function.name, function.address, function.size)
        line_table = list(table.lines(function))
        for address, file, line in line_table:
            if selection.has_file(file):
                routine.lines.setdefault((file, line), address)
        routine.lines |= statement_addresses(routine, line_table, elf)
        if routine.lines:
            routines.append(routine)
    # Mark the lines at which goroutines can meet, such as those that take a lock.
    synchronizing_functions = synchronizing((function.symbol, function.address) for function in functions)
    mark_meetings(routines, image, synchronizing_functions)
    return routines


class _Origin(NamedTuple):
    """A function's package, and the directory of its first line."""

    package: str
    directory: str


class _Selection:
    """Own code is chosen by package, but a line names only its file. This class translates one into the other."""

    def __init__(self, table: GoTable, functions: list[GoFunction], main: list[str], own: OwnCode) -> None:
        self._table = table
        self._own = own
        self._files: dict[str, bool] = {}
        origins = [_Origin(package_of(function.name), dirname(table.first_file(function))) for function in functions]
        self._packages = _own_packages(origins, main)
        self._directories = _own_directories(origins, self._packages)

    def has_function(self, function: GoFunction) -> bool:
        return package_of(function.name) in self._packages or self.has_file(self._table.first_file(function))

    def has_file(self, file: str) -> bool:
        if file not in self._files:
            is_in_own_directory = dirname(file) in self._directories
            self._files[file] = self._own.has_file(file, default=is_in_own_directory)
        return self._files[file]


def _own_packages(origins: list[_Origin], main: list[str]) -> set[str]:
    functions_by_package = Counter(origin.package for origin in origins)
    local = {package for package, directory in set(origins) if is_local_go_package(package, directory)}
    return own_go_packages(functions_by_package, main) | local


def _own_directories(origins: list[_Origin], own_packages: set[str]) -> set[str]:
    """Those in which most functions belong to own packages.

    It takes a majority, because a function may begin with code that was inlined from elsewhere.
    """
    own = Counter(origin.directory for origin in origins if origin.package in own_packages)
    foreign = Counter(origin.directory for origin in origins if origin.package not in own_packages)
    return {directory for directory in own if own[directory] > foreign[directory]}


def main_names(data: Bytes) -> list[str]:
    """The paths that the build information gives for the program itself."""
    build_info = _BUILD_INFORMATION.search(data)
    if build_info is None:
        return []
    return [name.decode(errors="replace") for name in build_info.groups() if name]


def package_of(function: str) -> str:
    """A function's package: go.etcd.io/bbolt for go.etcd.io/bbolt.(*DB).Close.

    Returns "" for generated ones such as type:.eq.T.
    """
    if _GENERATED_FUNCTION.match(function):
        return ""
    directory, slash, qualified_name = function.rpartition("/")
    package, _, _ = qualified_name.partition(".")
    return unquote(directory + slash + package)  # a dot in the last element is written as %2e
