"""The stacks of C, C++ and Rust.

elfutils' eu-stack unwinds them. The tracer is attached already, so it gets a core file. The lines come from binutils'
addr2line, because eu-stack misses the inlined functions of Rust and then pairs a function with another one's line.
"""

import mmap
import re
from posixpath import basename
from tempfile import NamedTemporaryFile
from typing import NamedTuple

from harness.programs.lines.demangling import demangled
from harness.programs.lines.elf import Elf
from harness.programs.lines.own_code import GENERIC_NAME, OwnCode
from harness.programs.virtual.questions import MAX_DEPTH
from harness.programs.virtual.stacks.core_file import core_file
from harness.programs.virtual.stacks.process import StoppedProcess
from harness.programs.virtual.stacks.stack import Call, Origin, Stack, origin_of
from harness.programs.virtual.stacks.tools import ADDR2LINE, EU_STACK

_THREAD = re.compile(r"^TID (?P<id>\d+):\n(?P<body>(?:#.*\n)*)", re.MULTILINE)
_FRAME = re.compile(r"^#\d+ +0x(?P<address>[0-9a-f]+) *(?P<symbol>.*)", re.MULTILINE)
_ADDRESS = re.compile(r"^0x[0-9a-f]+\n", re.MULTILINE)
_LINE = re.compile(r"(?P<symbol>.*)\n(?P<file>.*):(?P<line>\d+|\?).*\n")
_SYMBOL_SUFFIX = re.compile(r"@.*|\.(cold|part|isra|constprop|lto_priv|llvm)\b.*")


class _Place(NamedTuple):
    binary: str
    """Its path; empty for generated code."""
    offset: int
    symbol: str


class NativeStacks:
    """For one run."""

    def __init__(self) -> None:
        self._calls: dict[tuple[int, _Place], list[Call]] = {}
        """By the process's id and the place."""

    def read(self, process: StoppedProcess, own: OwnCode) -> list[Stack]:
        threads = _unwind(process)
        new = {place for places in threads.values() for place in places if (process.pid, place) not in self._calls}
        for binary in {place.binary for place in new}:
            places = [place for place in new if place.binary == binary]
            for place, calls in zip(places, _calls_at(places, process, own), strict=True):
                self._calls[process.pid, place] = calls
        return [
            Stack(tuple(call for place in places for call in self._calls[process.pid, place]), tid)
            for tid, places in threads.items()
        ]


def _unwind(process: StoppedProcess) -> dict[int, list[_Place]]:
    with NamedTemporaryFile(prefix="torture-core-") as core:
        core.write(core_file(process))
        core.flush()
        output = EU_STACK.run(f"--core={core.name}", "--raw", "-n", str(MAX_DEPTH))
    return {
        int(thread["id"]): [_place(frame, process) for frame in _FRAME.finditer(thread["body"])]
        for thread in _THREAD.finditer(output)
    }


def _place(frame: re.Match[str], process: StoppedProcess) -> _Place:
    address = int(frame["address"], 16) - 1  # the instruction before it has made the call
    region = process.region_at(address)
    if region is None or not region.path:
        return _Place("", address, frame["symbol"])
    return _Place(region.path, address - region.start + region.offset, frame["symbol"])


def _calls_at(places: list[_Place], process: StoppedProcess, own: OwnCode) -> list[list[Call]]:
    """For each of these places in one binary: its function, after those that are inlined there."""
    binary = places[0].binary
    is_program = binary == process.program
    if not binary or (not is_program and own.has_library(binary, process.program) is False):
        return [[Call(_name(place.symbol, place), "", "", 0, Origin.GENERIC)] for place in places]
    file = process.file(binary)
    built_ns = file.stat().st_mtime_ns
    with file.open("rb") as opened, mmap.mmap(opened.fileno(), 0, prot=mmap.PROT_READ) as image:
        elf = Elf(image)
        addresses = [hex(elf.address_of(place.offset)) for place in places]
    output = ADDR2LINE.run("--addresses", "--functions", "--inlines", f"--exe={file}", *addresses)

    def call(function: str, source: str, line: int) -> Call:
        is_own = own.has_file(source) if source else not GENERIC_NAME.match(function)
        origin = origin_of(is_own, source if is_program else basename(binary))
        return Call(function, _short_name(function), source, line, origin, built_ns)

    result = []
    for place, text in zip(places, _ADDRESS.split(output)[1:], strict=True):
        known = [one for one in _LINE.finditer(text) if one["line"] not in ("?", "0")]
        calls = [call(_name(one["symbol"], place), one["file"], int(one["line"])) for one in known]
        result.append(calls or [call(_name(place.symbol, place), "", 0)])
    return result


def _name(symbol: str, place: _Place) -> str:
    return demangled(_SYMBOL_SUFFIX.sub("", symbol)) or f"{basename(place.binary)}+{place.offset:#x}"


def _short_name(function: str) -> str:
    """``Log::append`` for ``store::raft::Log::append``, and ``append`` for ``<Log_as_Storage>::append``."""
    _, _, after_type = function.rpartition(">::")
    return "::".join(after_type.split("::")[-2:])
