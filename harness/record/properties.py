"""The properties that a PASS claims, and what a run or a campaign has shown of each."""

from collections.abc import Iterable, Mapping
from enum import StrEnum

import msgspec


class Property(StrEnum):
    AGREEMENT = "agreement"
    VALIDITY = "validity"
    VOTES = "votes"
    ACKNOWLEDGED_WRITES = "acknowledged writes"
    CLIENT_RESULTS = "clients' results"
    PROGRESS = "progress"
    CATCHING_UP = "catching up"
    NO_CRASH = "no crash"


class Status(StrEnum):
    CHECKED = "checked"
    VIOLATED = "violated"
    WAIVED = "waived"
    NOT_APPLICABLE = "not applicable"
    """The declarations or the plan leave nothing to check."""
    BEYOND_MODEL = "beyond the fault model"
    """The plan's faults were more than the system must survive."""
    UNCHECKED = "unchecked"
    """It applies, but no check has evidence. The run cannot pass."""


class PropertyResult(msgspec.Struct, frozen=True):
    name: Property
    status: Status
    why: str
    """If it was checked, the counted evidence. Otherwise the reason for its status."""


class PropertyTally(msgspec.Struct, frozen=True):
    """One property over the runs of a campaign to which it applies."""

    runs: int = 0
    checked: int = 0
    """The runs that had evidence for it, or violated it."""
    why: str = ""
    """The reason of the first run that did not check it."""

    @property
    def is_mostly_checked(self) -> bool:
        return 2 * self.checked > self.runs


def add_run(tallies: dict[str, PropertyTally], results: Iterable[PropertyResult], *, is_generated: bool) -> None:
    """Count one run. Faults beyond the model are the user's choice in a written plan, but a gap in a generated one."""
    for result in results:
        if result.status in (Status.WAIVED, Status.NOT_APPLICABLE):
            continue
        if result.status is Status.BEYOND_MODEL and not is_generated:
            continue
        tally = tallies.get(result.name, PropertyTally())
        if result.status in (Status.CHECKED, Status.VIOLATED):
            tally = PropertyTally(tally.runs + 1, tally.checked + 1, tally.why)
        else:
            tally = PropertyTally(tally.runs + 1, tally.checked, tally.why or result.why)
        tallies[result.name.value] = tally


def seldom_checked(tallies: Mapping[str, PropertyTally]) -> dict[str, PropertyTally]:
    """The properties that keep a campaign from a PASS."""
    return {name: tally for name, tally in tallies.items() if not tally.is_mostly_checked}
