"""Checks that the real ``Files`` keeps the promises that the simulator's disk keeps.

The simulator shows that the protocol is safe on such a disk. A broken promise of the real one may take a kill and a
power cut within milliseconds to do damage, which runs on real processes seldom have.
"""

import os
import random
import stat
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest import mock

from harness.paxos.meters.requests import Checked
lazy from paxos_impl.process.files import DirectoryFiles

SEQUENCES = 40
STEPS = 40
NAMES = ("log-00000000", "history", "checkpoint-00000001", "checkpoint-00000001.tmp")
"""A node takes these for its own, whatever they hold."""
SIZES = (1, 100, 5000, 200_000)
STEPS_SHOWN = 5


class _Broken(Exception):
    """A promise was not kept."""


class _Disk:
    """What the process's syncs have made durable in one directory. It replaces the real syncs."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.contents: dict[int, bytes] = {}
        """Inode -> its durable content."""
        self.inodes: dict[str, int] = {}
        """The durable entries of the directory."""

    def sync(self, fd: int) -> None:
        status = os.fstat(fd)
        if stat.S_ISDIR(status.st_mode):
            self.inodes = self.entries()
        else:
            self.contents[status.st_ino] = Path(f"/proc/self/fd/{fd}").read_bytes()

    def entries(self) -> dict[str, int]:
        return {path.name: path.stat().st_ino for path in self._directory.iterdir()}


class _Sequence:
    """Applies random operations to the real files and to a dictionary, and compares them after each."""

    def __init__(self, open_files: Callable[[Path], Any], directory: Path, seed: int) -> None:
        self._open_files = open_files
        self._directory = directory
        self._random = random.Random(seed)
        self._files = open_files(directory)
        self._expected: dict[str, bytes] = {}
        self.disk = _Disk(directory)
        self.steps: list[str] = []

    def run(self) -> None:
        """Raises _Broken."""
        on_a_file = (self._append, self._append, self._sync, self._sync, self._truncate, self._rename, self._remove)
        try:
            for _ in range(STEPS):
                name = self._random.choice(NAMES)
                if name not in self._expected:
                    self._create(name)
                elif self._random.random() < 0.25:
                    self._random.choice((self._reopen, self._sync_directory))()
                else:
                    self._random.choice(on_a_file)(name)
                self._compare()
        finally:
            self._files.close()

    def _call(self, method: str, *arguments: Any) -> None:
        shown = (f"{len(one):,} bytes" if isinstance(one, bytes) else str(one) for one in arguments)
        self.steps.append(f"{method}({', '.join(shown)})")
        getattr(self._files, method)(*arguments)

    def _create(self, name: str) -> None:
        self._call("create", name)
        self._expected[name] = b""
        self.disk.contents[self.disk.entries()[name]] = b""  # the inode may have belonged to a removed file

    def _append(self, name: str) -> None:
        data = bytes([self._random.randint(1, 255)]) * self._random.choice(SIZES)
        self._call("append", name, data)
        self._expected[name] += data

    def _truncate(self, name: str) -> None:
        size = self._random.randint(0, len(self._expected[name]))
        self._call("truncate", name, size)
        self._expected[name] = self._expected[name][:size]

    def _rename(self, old: str) -> None:
        new = self._random.choice([name for name in NAMES if name != old])
        self._call("rename", old, new)
        self._expected[new] = self._expected.pop(old)

    def _remove(self, name: str) -> None:
        self._call("remove", name)
        del self._expected[name]

    def _sync(self, name: str) -> None:
        self._call("sync", name)
        durable = self.disk.contents[self.disk.entries()[name]]
        if not _is_padded(durable, self._expected[name]):
            raise _Broken(f"{name} is not durable")

    def _sync_directory(self) -> None:
        self._call("sync_directory")
        if self.disk.inodes != self.disk.entries():
            raise _Broken("the names of the files are not durable")

    def _reopen(self) -> None:
        """As after a kill. The next incarnation sees the padding as content."""
        self.steps.append("a restart")
        self._files.close()
        self._files = self._open_files(self._directory)
        for name, expected in self._expected.items():
            content = self._files.read(name)
            if _is_padded(content, expected):
                self._expected[name] = content

    def _compare(self) -> None:
        if sorted(self._files.names()) != sorted(self._expected):
            raise _Broken(f"the files are {self._files.names()}, not {sorted(self._expected)}")
        for name, expected in self._expected.items():
            if self._files.read(name) != expected:
                raise _Broken(f"{name} does not hold what was written")


def _is_padded(content: bytes, expected: bytes) -> bool:
    return content == expected.ljust(len(content), b"\0")


@contextmanager
def _syncs_go_to(disk: _Disk) -> Iterator[None]:
    with mock.patch("os.fsync", disk.sync), mock.patch("os.fdatasync", disk.sync):
        yield


def check(store: str, first_seed: int = 0) -> Checked:
    for seed in range(first_seed, first_seed + SEQUENCES):
        with tempfile.TemporaryDirectory(dir=store) as directory:
            sequence = _Sequence(DirectoryFiles, Path(directory), seed)
            try:
                with _syncs_go_to(sequence.disk):
                    sequence.run()
            except _Broken as broken:
                steps = ", ".join(sequence.steps[-STEPS_SHOWN:])
                return Checked("library/files", f"in DirectoryFiles, {broken} after {steps}")
    return Checked()
