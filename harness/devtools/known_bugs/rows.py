"""The list of known bugs: ``rows.toml`` has a row for each bug, documented limitation or control.

A row names the system, its settings, the workload and the load.
It never names faults or their times: the default strategy must find those.
"""

import shlex
from pathlib import Path
from typing import Literal

import msgspec

from harness.runs.system_plan import PlanOptions
from nemesis.plan import SECOND

FILE = Path(__file__).with_name("rows.toml")
DEFAULTS_S = 150
SEEDS_PER_TRIAL = 1000
"""A trial in virtual time is a search through its own range of seeds."""


class Row(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    id: str
    kind: Literal["limitation", "weak promise", "bug", "new", "planted", "control"]
    """What a row is expected to show.

    ``limitation`` (formerly ``weak promise``): documented, or evidently by design. ``bug``: publicly known. ``new``:
    found here, with no known public report. ``planted``: in the example Raft server. ``control``: must raise no alarm.
    """
    system: str
    """The value of ``--system``."""
    settings: dict[str, str] = {}
    nodes: int | None = None
    workload: str
    rate: float | None = None
    """Operations per second."""
    clients: int | None = None
    duration_s: int = 15
    """The duration of one run; 0 means the default."""
    search_s: int = 0
    """If not 0, a trial is a search in virtual time, limited to this many seconds of processor time."""
    try_defaults: bool = False
    """The row's options may only speed up the search, so each trial first searches without them, for ``DEFAULTS_S``."""
    seen_in: str = ""
    """The version in which the failure was first reproduced."""
    versions: str = ""
    """A regular expression for the affected versions. With another one installed, the row is skipped."""
    install: str = ""
    unaffected: str = ""
    """The result of the same command with a version that does not have the bug."""
    promised: str
    """The behaviour that a user expects, or that the manual promises."""
    seen: str = ""
    """The actual behaviour."""
    shows: tuple[str, ...] = ("durability", "linearizability")
    """The checks or rules that detect this row's failure. Others may fail for other reasons."""
    sentence: str = ""
    """If two bugs break the same rule: a regular expression that matches the violation of this one."""
    logged: str = ""
    """For the same purpose: a regular expression that must match the output of a node."""
    cause: str = ""
    """The cause, according to the system's source or manual."""
    file_systems: str = ""
    """The real file systems on which the failure was tried, and the results."""
    broken_by: str = ""
    """For a control that turned out to have a bug: that bug's row. Such a control is no longer run."""
    source: str = ""
    """Where the behaviour is publicly described."""
    link: str = ""
    quick: bool = False
    """Whether CI runs this row (``--gate``)."""
    why_not: str = ""
    """Why the failure is unconfirmed. The row then does not count as found, whatever its trials show."""

    @property
    def options(self) -> list[str]:
        """The row's changes to the defaults of the bundled system. Planting a bug is not a change."""
        numbers = {"nodes": self.nodes, "clients": self.clients, "rate": self.rate}
        options = [] if self.kind == "planted" else self.system.split(maxsplit=1)[1:]
        options += [f"{name}={value}" for name, value in self.settings.items()]
        options += [f"--{name} {value:g}" for name, value in numbers.items() if value is not None]
        return options

    @property
    def in_virtual_time(self) -> bool:
        return self.search_s > 0

    @property
    def system_name(self) -> str:
        return self.system.split()[0]

    def with_defaults(self) -> Row:
        plain = msgspec.structs.replace(self, system=self.system_name, settings={}, nodes=None, clients=None, rate=None)
        return msgspec.structs.replace(plain, search_s=min(self.search_s, DEFAULTS_S))

    def asked(self, seed: int) -> PlanOptions:
        """The options of one run of this row."""
        return PlanOptions(
            self.system,
            tuple(f"{name}={value}" for name, value in self.settings.items()),
            self.workload,
            seed=seed,
            nodes=self.nodes,
            duration_ns=self.duration_s * SECOND or None,
            clients=self.clients,
            rate=self.rate,
            name=self.id,
            virtual=self.in_virtual_time,
        )

    @property
    def command(self) -> str:
        """The equivalent command line."""
        words = ["torture", "simulate" if self.in_virtual_time else "run", "--system", self.system]
        for name, value in self.settings.items():
            words += ["--set", f"{name}={value}"]
        if self.nodes is not None:
            words += ["--nodes", str(self.nodes)]
        words += ["--workload", self.workload]
        if self.clients is not None:
            words += ["--clients", str(self.clients)]
        if self.rate is not None:
            words += ["--rate", f"{self.rate:g}"]
        if self.duration_s:
            words += ["--duration", f"{self.duration_s}s"]
        if self.in_virtual_time:
            words += ["--jobs", "1", "--for", f"{self.search_s}s"]
        return shlex.join(words)


class _File(msgspec.Struct, forbid_unknown_fields=True):
    row: tuple[Row, ...]


def read_rows(path: Path = FILE) -> tuple[Row, ...]:
    return msgspec.toml.decode(path.read_bytes(), type=_File).row
