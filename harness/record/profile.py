"""The contents of profile.json: the service that one or more systems gave under lasting faults."""

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Literal

import msgspec

from harness.errors import UserError
from harness.host.files import write_atomically
from harness.record.results import Verdict, worst

VERSION = 1
FILE_NAME = "profile.json"
QUEUED_PER_CLIENT = 10
"""How many operations can wait for each client. Stored profiles rely on this value for how long their faults lasted."""

Outcome = Literal["measured", "no effect", "inconclusive", "error", "failed"]
VERDICTS: dict[Outcome, Verdict] = {
    "measured": Verdict.PASS,
    "no effect": Verdict.INCONCLUSIVE,
    "inconclusive": Verdict.INCONCLUSIVE,
    "error": Verdict.ERROR,
    "failed": Verdict.FAIL,
}
"""From the best outcome to the worst."""


class Cell(msgspec.Struct, frozen=True):
    """One fault at one strength, held on some nodes."""

    fault: str
    on: str
    """``leader``, ``follower``, ``node`` (a random one), ``all``, or ``all+kill`` (and the leader is killed)."""
    strength: float | None = None
    unit: str = ""
    """The unit of the strength: ``ns``, ``share``, ``per_second`` or ``factor``."""


HEALTHY = Cell("none", "")


class Service(msgspec.Struct, frozen=True):
    """What the clients got in one run. Latencies count from an operation's scheduled start."""

    due: Annotated[int, msgspec.Meta(ge=1)]
    """The operations that were due in the second half of the hold time, whether or not they started."""
    served: int
    """The due operations that succeeded before the fault was healed."""
    prompt: int
    """The served operations that succeeded within the profile's ``prompt_ns``."""
    median_ns: int | None
    p99_ns: int | None
    """The latencies of the served operations; None if there are none."""
    longest_gap_ns: int
    """The longest time without a success, in the whole hold time."""
    normal_after_ns: int | None
    """The time from the fault's start after which operations were prompt again; None if they never were."""

    @property
    def served_share(self) -> float:
        return self.served / self.due


class Impact(msgspec.Struct, frozen=True):
    """The figures that every run reports, by the same definitions. Unlike ``Service``, they include the failover."""

    p99_ns: int | None
    """It covers the operations that were due in the hold time; None if all of them were refused."""
    availability: float
    """The share of the hold time without an outage."""
    longest_stop_ns: int
    """The longest stop before the heal, which may be after the hold time."""


class CellRun(msgspec.Struct, frozen=True):
    cell: Cell
    seed: int
    outcome: Outcome
    plan: str
    """The plan file, relative to the profile's ``directory``."""
    service: Service | None = None
    """None unless the outcome is ``measured``."""
    elections: int | None = None
    """How many leaders were elected during the hold time; None if that is not known."""
    why: str = ""
    """Why the run has no figures."""
    kept: str = ""
    """The run's record, relative to the profile's ``directory``, if it was kept."""
    impact: Impact | None = None
    """None unless the outcome is ``measured``, and in older profiles."""


class Setup(msgspec.Struct, frozen=True):
    """What must be equal for the profiles of two systems to be comparable."""

    backend: str
    nodes: int
    clients: int
    rate: Annotated[float, msgspec.Meta(gt=0)]
    workload: str
    hold_ns: int
    """The measured time, from the start of the fault."""
    timeout_ns: int

    @property
    def fault_ns(self) -> int:
        """How long each fault lasts: until the last measured operation has waited for a client, and for its timeout.

        Healing it sooner would let operations succeed that the faulty system would not have served.
        """
        queued_ns = int(QUEUED_PER_CLIENT * self.clients / self.rate * 1e9)
        return self.hold_ns + min(queued_ns, self.hold_ns // 2) + self.timeout_ns


class Profile(msgspec.Struct, frozen=True):
    name: str
    system: str
    """With its arguments and settings."""
    setup: Setup
    prompt_ns: int
    """Twice the healthy median latency, or the healthy 99th percentile if that is more; 0 if they were not measured."""
    runs: tuple[CellRun, ...]
    planned_runs: int
    """More than there are ``runs``, if the measurement was interrupted."""
    notes: tuple[str, ...]
    directory: str
    date: str


def verdict_of(profiles: Sequence[Profile]) -> Verdict:
    """The worst verdict of all runs; at best INCONCLUSIVE if some are missing. Poor service is no failure."""
    verdicts = [VERDICTS[run.outcome] for profile in profiles for run in profile.runs]
    if any(len(profile.runs) < profile.planned_runs for profile in profiles):
        verdicts.append(Verdict.INCONCLUSIVE)
    return worst(verdicts)


class _Versioned(msgspec.Struct, frozen=True):
    version: int


class _File(_Versioned, frozen=True):
    profiles: tuple[Profile, ...]


def is_profile(directory: Path) -> bool:
    return (directory / FILE_NAME).is_file()


def write_profiles(directory: Path, profiles: tuple[Profile, ...]) -> None:
    write_atomically(directory / FILE_NAME, msgspec.json.format(msgspec.json.encode(_File(VERSION, profiles))))


def read_profiles(path: Path) -> tuple[Profile, ...]:
    """``path`` is a profile.json or its directory. Raises UserError."""
    file = path / FILE_NAME if path.is_dir() else path
    if not file.is_file():
        raise UserError(
            f"{path} is not a stored profile; name a directory below store/profile, or measure with --system"
        )
    data = file.read_bytes()
    try:
        version = msgspec.json.decode(data, type=_Versioned).version
        if version > VERSION:
            raise UserError(f"{file} has format version {version}, but this release reads {VERSION}; upgrade it")
        profiles = msgspec.json.decode(data, type=_File).profiles
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise UserError(f"{file} is damaged or not a profile ({error}); `torture profile` writes {FILE_NAME}") from None
    if not profiles:
        raise UserError(f"{file} holds no profile; measure one with `torture profile --system NAME`")
    return profiles
