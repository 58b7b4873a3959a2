"""Why a program does not serve its clients: looked at from outside, and told to who wrote its system's file.

Beginners meet the same few things: a program that is not installed, ends at once, goes into the background, listens on
localhost or ignores its folder. Each has a message that names it and says what to do.
"""

from __future__ import annotations

import os
import re
import socket
import struct
from pathlib import Path
from typing import Any

from harness.backends.contract import BlackBoxBackend
from harness.backends.output import FIRST_BYTES
from harness.errors import UserError
from harness.systems.system import System
from nemesis.port import Evidence

LISTENS = "0A"
"""State of a listening socket in /proc/net/tcp."""
ANYWHERE = ("0.0.0.0", "::")
NOT_THERE = re.compile(r"not found|could not find", re.IGNORECASE)
"""How a shell, or Java, says that a program is missing."""


class SetUp:
    """What is known of a run's start, and the message if it failed."""

    def __init__(self, system: System, world: BlackBoxBackend, directory: Path) -> None:
        self.system = system
        self.world = world
        self.logs = directory / "logs"
        self.name = system.name or type(system).__name__
        self.ended: dict[str, Evidence] = {}
        """Node -> how its program ended before it was ready."""
        self.background: dict[str, Evidence] = {}
        """Node -> what was left when its program's first process ended."""

    def hear(self, kind: str, node: str, evidence: Evidence) -> None:
        (self.ended if kind == "exit" else self.background)[node] = evidence

    def not_started(self, error: Exception) -> UserError:
        """A program that could not even be run, most likely since it is not there."""
        return UserError(f"{self.name}: {error}{self._install(str(error))}")

    def _install(self, said: str) -> str:
        """What to install, if that is what is wrong."""
        return f"; install it: {self.system.missing}" if self.system.missing and NOT_THERE.search(said) else ""

    def settled(self) -> bool:
        """All nodes are there and somebody serves, or it is clear that they never will."""
        return bool(self.ended) or self._ready()

    def _ready(self) -> bool:
        states = set(self.world.nodes.values())
        return "ready" in states and states <= {"ready", "refuses"} and bool(self.world.offered)

    def must_be_ready(self) -> None:
        """Raises UserError with what is wrong, and what to do about it."""
        for node, how in self.ended.items():
            said = str(how.get("said") or "").strip()
            last = f"; it said last:\n  {said.replace(chr(10), chr(10) + '  ')}" if said else " and printed nothing"
            install = self._install(said).replace("; ", "\n  ")
            raise UserError(
                f"{self.name}: {node} exited with code {how.get('code')} before it was ready{last}{install}"
            )
        if self._ready():
            return
        waited = f"not ready within {self.system.start_timeout_s:g} s (start_timeout_s)"
        for node, state in self.world.nodes.items():
            if state not in ("ready", "refuses"):
                more = self._look_at(node) if self.world.nodes_listen else f"; see {self.logs}"
                raise UserError(f"{self.name}: {node} was {waited}: {state}{more}")
        if not self.world.nodes:
            raise UserError(f"{self.name}: {waited}, and nobody could ask; see {self.logs}")
        raise UserError(f"{self.name}: {waited}: every node refuses its clients; see {self.logs}")

    def _look_at(self, name: str) -> str:
        """What the program of a node that cannot be used does instead."""
        node = next(node for node in self.world.cluster.nodes if node.name == name)
        if name in self.background:
            return (
                f"\n  its program went into the background (its first process ended with code "
                f"{self.background[name].get('code')}): start it in the foreground; see {self.logs}"
            )
        places = [place for pid in self.world.processes(name) for place in listening(pid)]
        if not places:
            return (
                f"\n  its program runs and listens on no TCP port; it is to listen on {node.address}; see {self.logs}"
            )
        if not any(address in (node.address, *ANYWHERE) for address, _ in places):
            where = ", ".join(f"{address}:{port}" for address, port in sorted(set(places)))
            return (
                f"\n  its program listens on {where}, where no client can reach it; let it listen on {node.address}, its "
                "node.address"
            )
        ports = ", ".join(str(port) for port in sorted({port for _, port in places}))
        return f"\n  its program listens on port {ports}; does the client ask there? See {self.logs}"

    def disks(self) -> dict[str, Any]:
        """Node -> how much its program wrote into its folder; and files that it holds open for writing elsewhere."""
        found: dict[str, Any] = {}
        for node in self.world.cluster.nodes:
            counts = self.world.disk_counts(node.name)
            if counts is None:
                continue
            elsewhere = [] if counts["writes"] else written_elsewhere(self.world.processes(node.name), node.folder)
            found[node.name] = {"writes": counts["writes"], "syncs": counts["syncs"], "writes_elsewhere": elsewhere}
        return found

    def floods(self) -> list[str]:
        """Nodes that printed more than is kept."""
        logs = {node.name: self.logs.glob(f"{node.name}.*.log") for node in self.world.cluster.nodes}
        return [name for name, paths in logs.items() if any(path.stat().st_size > FIRST_BYTES for path in paths)]


def listening(pid: int) -> list[tuple[str, int]]:
    """(address, port) of every TCP socket that listens in the network namespace of that process."""
    places = []
    for name, family in (("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6)):
        try:
            lines = Path(f"/proc/{pid}/net/{name}").read_text().splitlines()[1:]
        except OSError:
            continue
        for line in lines:
            _, local, _, state, *_ = line.split()
            if state == LISTENS:
                address, port = local.split(":")
                words = [int(address[at : at + 8], 16) for at in range(0, len(address), 8)]
                places.append((socket.inet_ntop(family, struct.pack(f"={len(words)}I", *words)), int(port, 16)))
    return places


def written_elsewhere(pids: list[int], folder: Path) -> list[str]:
    """Ordinary files outside of the folder that these processes hold open for writing."""
    found = set()
    for pid in pids:
        try:
            descriptors = list(Path(f"/proc/{pid}/fd").iterdir())
        except OSError:
            continue
        for descriptor in descriptors:
            try:
                target = descriptor.readlink()
                flags = Path(f"/proc/{pid}/fdinfo/{descriptor.name}").read_text().split("flags:")[1].split()[0]
            except (OSError, IndexError):
                continue
            writable = int(flags, 8) & (os.O_WRONLY | os.O_RDWR)
            if (
                writable
                and str(target).startswith("/")
                and not str(target).startswith(("/dev/", "/proc/", str(folder)))
            ):
                found.add(str(target))
    return sorted(found)
