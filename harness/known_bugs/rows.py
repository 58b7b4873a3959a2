"""What is known of real systems: one row for each bug, weak promise or control, as ``rows.toml`` has them.

A row names the system, its settings, the workload and what clients do. It never names faults or their times: those the default
strategy must find.
"""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Literal

import msgspec

from harness.runs.system_plan import Asked
from nemesis.plan import SECOND

FILE = Path(__file__).with_name("rows.toml")


class Row(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    id: str
    kind: Literal["weak promise", "bug", "new", "control"]
    """``weak promise``: documented, or plainly so by design; no bug. ``new``: found here, and no public source is known.
    ``control``: keeps its promises, so no alarm may come."""
    system: str
    """As behind ``--system``."""
    settings: dict[str, str] = {}
    nodes: int | None = None
    workload: str
    rate: float | None = None
    """Operations a second."""
    clients: int | None = None
    duration_s: int = 15
    promised: str
    """What one would expect, or is told."""
    seen: str = ""
    """What a client sees instead."""
    shows: tuple[str, ...] = ("durability", "linearizability")
    """Checks, or single rules, that find what this row is about. Others may fail for other reasons."""
    sentence: str = ""
    """Where two bugs break the same rule: a regular expression that the sentence of this one's violation holds."""
    logged: str = ""
    """Likewise: one that the output of a node holds."""
    cause: str = ""
    """How it comes about, by the system's own source or manual."""
    broken_by: str = ""
    """Of what was tried as a control and is none: the row of the bug that raised its alarms. It is not run any more."""
    source: str = ""
    """Where it can be read in public."""
    link: str = ""
    quick: bool = False
    """One of the few that CI repeats."""
    why_not: str = ""
    """Why it is not found, or why a run that seems to show it is not believed: the row does not count as found."""

    def asked(self, seed: int) -> Asked:
        return Asked(
            self.system,
            tuple(f"{name}={value}" for name, value in self.settings.items()),
            self.workload,
            seed=seed,
            nodes=self.nodes,
            duration_ns=self.duration_s * SECOND,
            clients=self.clients,
            rate=self.rate,
            name=self.id,
        )

    @property
    def command(self) -> str:
        """What a user types for the same."""
        words = ["torture", "run", "--system", self.system]
        for name, value in self.settings.items():
            words += ["--set", f"{name}={value}"]
        words += [] if self.nodes is None else ["--nodes", str(self.nodes)]
        words += ["--workload", self.workload]
        words += [] if self.clients is None else ["--clients", str(self.clients)]
        words += [] if self.rate is None else ["--rate", f"{self.rate:g}"]
        return shlex.join([*words, "--duration", f"{self.duration_s}s"])


class _File(msgspec.Struct, forbid_unknown_fields=True):
    row: tuple[Row, ...]


def read_rows(path: Path = FILE) -> tuple[Row, ...]:
    return msgspec.toml.decode(path.read_bytes(), type=_File).row
