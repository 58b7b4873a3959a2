"""The tracer's side of a preparation: what the node has read, and whether its disk holds all that it has done."""

import os
from collections.abc import Iterator
from pathlib import Path

from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.messages import SCRATCH
from harness.programs.virtual.prepared.contents import Entry, read_contents

MAX_DISK_BYTES = 512 << 20
_RUNTIME_CACHES = ("__pycache__", "hsperfdata_")
"""Python and the JVM make these directories for any program, and do without them."""


class Capture:
    def __init__(self, nodes: list[Machine]) -> None:
        self._nodes = nodes
        self._before: set[tuple[Path, int | None]] = set()

    def begin(self, node: int) -> None:
        """Call this before the node's program runs."""
        machine = self._nodes[node]
        machine.consulted = {}
        self._before = set(_outside_disk(machine))

    def has_sought_peer(self, node: int) -> bool:
        return self._nodes[node].has_sought_peer

    def consulted(self, node: int) -> dict[bytes, bool]:
        return self._nodes[node].consulted or {}

    def contents(self, node: int, *, will_run_again: bool) -> list[Entry] | None:
        """None if the disk is too large, or the node has left something elsewhere.

        Empty directories do not count if the program that has made them ``will_run_again``.
        """
        machine = self._nodes[node]
        assert machine.disk is not None
        changes = set(_outside_disk(machine)) - self._before
        if any(changed_ns is not None or not will_run_again for _, changed_ns in changes):
            return None
        if machine.disk.space.occupied() > MAX_DISK_BYTES:
            return None
        return list(read_contents(machine.disk.mirror.files, machine.file_metadata.owners))


def _outside_disk(machine: Machine) -> Iterator[tuple[Path, int | None]]:
    """The node's private files with their times of change, and its empty directories with None."""
    for parent, directories, files in os.walk(SCRATCH / machine.name):
        if not directories and not files:
            yield Path(parent), None
        links = [name for name in directories if Path(parent, name).is_symlink()]
        for path in (Path(parent, name) for name in (*files, *links)):
            yield path, path.lstat().st_ctime_ns
        directories[:] = [name for name in directories if not name.startswith(_RUNTIME_CACHES)]
