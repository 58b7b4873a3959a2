"""The releases, and the fixed bugs that they have. A campaign is made from a release alone, so it gets no hint."""

from pathlib import Path
from typing import Literal

import msgspec

FOLDER = Path(__file__).parent


class Release(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    system: str
    """The value of ``--system``."""
    version: str
    registry: str
    """``pypi``, ``conda-forge`` or ``debian/SUITE``."""
    package: str
    programs: tuple[str, ...] = ()
    """Their paths in the package. A Python library has none."""
    settings: tuple[str, ...] = ()
    """The values of ``--set`` for the safest configuration that the program documents."""
    newest: bool = False
    """Whether it is searched for false alarms."""

    @property
    def id(self) -> str:
        return f"{self.system}-{self.version}"


class Bug(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    id: str
    buggy: str
    """The id of the release whose campaign should find it."""
    fixed: str
    """The id of a release with the fix."""
    since: str = ""
    """The version that introduced it, if that is known."""
    source: str = ""
    link: str = ""
    defect: str = ""
    trigger: str = ""
    fix: str = ""
    needs: str = ""
    """What the system file or the load must offer."""
    evidence: str = ""
    """What shows that one release has the bug and the other the fix. A ``link`` that it does not name was not opened."""
    unconfirmed: str = ""
    """What is only inferred. The symptom always is, unless a written plan triggers the bug."""

    shows: tuple[str, ...]
    """The checks or rules that detect it."""
    sentence: str = ""
    """A regular expression that must match the violation."""
    logged: str = ""
    """A regular expression that must match the output of one incarnation of a node."""
    after: str = ""
    """A regular expression that must match the faults and actions before the violation, as in "pause compact kill"."""
    not_after: str = ""
    """A regular expression that must not match them."""
    nodes: int | None = None
    """The only size of a cluster that has the bug."""
    sign: str = ""
    """A function in ``signs/`` that must accept the run, as PROGRAM.FUNCTION."""
    tell_apart: str = ""
    """If another bug could meet all these conditions too: what to look for in the run."""

    triggered: Literal["yes", "no", "not tried"] = "not tried"
    """Whether a written plan triggers it."""
    plan: str = ""
    """The options of ``torture run --backend virtual`` that run this plan."""
    obstacle: str = ""
    """If no written plan triggers it: which fault, load or check is missing."""


class _File(msgspec.Struct, forbid_unknown_fields=True):
    release: tuple[Release, ...] = ()
    bug: tuple[Bug, ...] = ()


def read_releases() -> dict[str, Release]:
    return {release.id: release for release in _read("releases.toml").release}


def may_have(release: Release, bug: Bug) -> bool:
    """Whether a run of this release that shows the bug is credited with it."""
    if release.id == bug.buggy:
        return True
    system, _, fixed = bug.fixed.rpartition("-")
    return release.system == system and _numbers(bug.since or "0") <= _numbers(release.version) < _numbers(fixed)


def _numbers(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]


def bugs_in_view() -> tuple[Bug, ...]:
    files = sorted(FOLDER.glob("bugs/*.toml"))
    return tuple(bug for file in files for bug in _read(f"bugs/{file.name}").bug)


def bugs_set_aside() -> tuple[Bug, ...]:
    """The bugs that nobody looks at while working on the search."""
    return _read("set_aside.toml").bug


def _read(name: str) -> _File:
    return msgspec.toml.decode((FOLDER / name).read_bytes(), type=_File)
