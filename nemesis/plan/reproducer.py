"""A shrunk plan's description of the failure that it reproduces.

With it, the plan file alone is enough for a retest.
"""

from typing import Annotated, Final, Literal

import msgspec

Count = Annotated[int, msgspec.Meta(ge=0, le=10**9)]
BEFORE_FAILURE: Final = "before the failure"
AFTER_FAILURE: Final = "with or after the failure"
NEVER: Final = "never"


class Spelling(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The message and the place of a symptom."""

    message: str = ""
    """The program's message."""
    place: str = ""
    """The top frame."""


class Symptom(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The part of a violation that stays the same from run to run."""

    rule: str
    """The rule that was broken."""
    kind: str
    """`crash`, `outage`, `wrong data`, `disagreement`, or else the rule."""
    anomaly: str = ""
    """The usual name of what went wrong, such as `Lost write`."""
    message: str = ""
    """The program's message, with `*` for numbers, ids and random names."""
    place: str = ""
    """The function that crashed, or the invariant on which the nodes disagreed."""
    version: int = 1
    """The version of the rules that extracted the message and the place. 2 skips generic lines and error helpers."""
    former: Spelling | None = None
    """How version 1 spells them, if that differs. Symptoms of that version are compared with this."""


class SourceLine(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The position of a `line:` site within its function, by which it is found again after an edit."""

    site: str
    """The site, as the plan's triggers write it."""
    function: str
    """The function that contained the line."""
    layout: Annotated[str, msgspec.Meta(pattern=r"^[0-9]{1,9}:[0-9]{1,9}( [0-9]{1,9}:[0-9]{1,9})*$")]
    """`NUMBER:SIZE` for each line of that function, where the size is that of its compiled code."""


class FailingBuild(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What a failing run tested, apart from the system file, arguments and settings, which its plan holds."""

    files: dict[str, str] = {}
    """Path -> the start of the SHA-256 of each program and file that the run loaded."""
    variables: dict[str, str] = {}
    """The variables that those may have read. The value of a secret is not stored."""
    directory: str = ""
    """The working directory."""


class Packs(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How often a *pack* fails: a run that holds several variations, one after the other."""

    size: Annotated[int, msgspec.Meta(ge=2, le=100)]
    """The number of variations in each pack."""
    runs: Count = 0
    """How many packs were measured."""
    reached: Count = 0
    """How many of them reached the plan's sites."""
    failed: Count = 0
    """How many of those failed in the same way."""


class Wait(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Whether the `until` event of a fault came on the failing build. The first four fields identify the fault."""

    kind: str
    """The fault's kind."""
    target: str
    """Its target."""
    until: str
    """The event that it waits for."""
    stage: int
    """Its stage in an episode, or 0."""
    came: Literal["before the failure", "with or after the failure", "never"]
    """Unless this is `never`, a variation counts only if the event comes."""


class Reproducer(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How a shrunk plan fails, and how often. `torture shrink` writes it, and `torture retest` reads it."""

    symptoms: tuple[Symptom, ...]
    """The plan's symptom, followed by those of the same kind that its variations showed."""
    backend: str
    """The backend on which the plan was shrunk."""
    variations: int = 0
    """How many variations were run after the plan was final."""
    reached: int = 0
    """How many of them reached the plan's sites."""
    failed: int = 0
    """How many of those failed in the same way."""
    lines: tuple[SourceLine, ...] = ()
    """The source lines that the plan's triggers name."""
    build: FailingBuild | None = None
    """The build on which the plan failed. A retest of the same build cannot pass."""
    packs: Packs | None = None
    """Without this, a retest gives each variation a run of its own."""
    waits: tuple[Wait, ...] = ()
    """A fault with `until` that is not listed here must be ended by its event."""
