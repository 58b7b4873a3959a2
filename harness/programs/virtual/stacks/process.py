"""The memory and the files of a stopped process."""

import os
import struct
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from harness.host import procfs
from harness.programs.virtual.questions import ThreadState
from harness.programs.virtual.runtimes.record import executable
from harness.systems.root_files.paths import resolve_in


class Region(NamedTuple):
    start: int
    end: int
    permissions: str
    offset: int
    path: str
    """As the process sees it. Empty unless a file is mapped."""


class StoppedProcess:
    """``pid`` is the id on the host. The constructor and all methods may raise OSError."""

    def __init__(self, pid: int, threads: tuple[ThreadState, ...]) -> None:
        self.pid = pid
        self.threads = [thread for thread in threads if thread.registers]
        self.program = executable(pid)
        self.program_file = Path(f"/proc/{pid}/exe")
        self._root = Path(f"/proc/{pid}/root")
        self._memory = os.open(f"/proc/{pid}/mem", os.O_RDONLY)

    def close(self) -> None:
        os.close(self._memory)

    def read(self, address: int, size: int) -> bytes:
        """Shorter than ``size``, or empty, where the memory is not mapped."""
        try:
            return os.pread(self._memory, size, address)
        except OSError, OverflowError:
            return b""

    def words(self, address: int, count: int) -> tuple[int, ...]:
        """Zeros where the memory is not mapped."""
        return struct.unpack(f"{count}Q", self.read(address, 8 * count).ljust(8 * count, b"\0"))

    def file(self, path: str) -> Path:
        """Where the harness finds a file of the process, which may have its own root directory."""
        return self.program_file if path == self.program else resolve_in(self._root, path)

    @cached_property
    def regions(self) -> list[Region]:
        root = str(self._root.readlink()).rstrip("/")
        regions = []
        for line in os.fsdecode(Path(f"/proc/{self.pid}/maps").read_bytes()).splitlines():
            # For example: 00400000-00452000 r-xp 00000000 08:02 173521 /usr/bin/server
            span, permissions, offset, _device, _inode, *name = line.split(maxsplit=5)
            start, end = (int(address, 16) for address in span.split("-"))
            path = name[0] if name and name[0].startswith("/") else ""
            if path.startswith(f"{root}/"):
                path = path.removeprefix(root)
            regions.append(Region(start, end, permissions, int(offset, 16), path))
        return regions

    def region_at(self, address: int) -> Region | None:
        return next((region for region in self.regions if region.start <= address < region.end), None)

    @property
    def entry_point(self) -> int:
        at_entry = 9
        vector = Path(f"/proc/{self.pid}/auxv").read_bytes()
        return int(dict(struct.iter_unpack("QQ", vector))[at_entry])


def host_pids(tracer: int) -> dict[int, int]:
    """For each process below the tracer: its id in the tracer's namespace -> its id here."""
    pids = {}
    for pid in procfs.descendants(tracer):
        with suppress(OSError):  # it has just exited
            *_, innermost = procfs.status_field(pid, "NSpid")
            pids[int(innermost)] = pid
    return pids
