"""Which lines have run: in one run, or merged over a campaign."""

import zlib
from collections.abc import Iterable
from pathlib import Path

import msgspec

from harness.programs.lines.table import Outline

FILE = "coverage.json"
"""The file's name in a run directory."""


class ProgramCoverage(msgspec.Struct, frozen=True):
    """``reached`` and ``without_faults`` are bit sets, with one bit for each line of the outline."""

    packed_outline: bytes
    """The binary's compressed list of files, functions and lines, so that a report can be built without the binary."""
    reached: bytes = b""
    without_faults: bytes = b""
    """The lines that were executed before any fault was injected."""

    def outline(self) -> Outline:
        return msgspec.msgpack.decode(zlib.decompress(self.packed_outline), type=Outline)


class Coverage(msgspec.Struct, frozen=True):
    programs: dict[str, ProgramCoverage] = {}
    """The coverage of each binary, keyed by the hash that identifies its line table (``LineTable.key``)."""
    partial: bool = False
    """Whether the run did not track lines that earlier runs of its campaign had already reached."""

    def merge(self, other: Coverage) -> Coverage:
        """Return the union of both coverages, to add a run to its campaign or to combine two campaigns."""
        programs = dict(self.programs)
        for key, new in other.programs.items():
            old = programs.get(key, new)
            reached = _union(old.reached, new.reached)
            without_faults = _union(old.without_faults, new.without_faults)
            programs[key] = ProgramCoverage(old.packed_outline, reached, without_faults)
        return Coverage(programs)


def read_coverage(directory: Path) -> Coverage:
    """A run's coverage; empty if it has recorded none, or if the file is damaged."""
    try:
        return msgspec.json.decode((directory / FILE).read_bytes(), type=Coverage)
    except OSError, msgspec.DecodeError:
        return Coverage()


def pack_outline(outline: Outline) -> bytes:
    return zlib.compress(msgspec.msgpack.encode(outline))


def to_bits(lines: Iterable[int], count: int) -> bytes:
    bits = bytearray((count + 7) // 8)
    for line in lines:
        bits[line >> 3] |= 1 << (line & 7)
    return bytes(bits)


def from_bits(bits: bytes) -> set[int]:
    return {8 * index + bit for index, byte in enumerate(bits) if byte for bit in range(8) if byte >> bit & 1}


def _union(first: bytes, second: bytes) -> bytes:
    union = int.from_bytes(first, "little") | int.from_bytes(second, "little")
    return union.to_bytes(max(len(first), len(second)), "little")
