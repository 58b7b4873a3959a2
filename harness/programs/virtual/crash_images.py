"""What the harness and the tracer exchange about *crash images*: copies of the disks, from which a run can be resumed.

The harness sends an ``ImageOrder``. The tracer reports each new ``Situation``, with the disks if the order has room.
"""

from collections import Counter
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.backends.disk_model.copies import VolumeCopy


class DiskImage(NamedTuple):
    volume: VolumeCopy
    owners: dict[int, tuple[int, ...]]
    """The user and group of the model's inodes."""
    boots: int


@dataclass
class ImageOrder:
    """Which situations a run reports, and for which it copies the disks. The tracer updates its own copy."""

    known: set[str] = field(default_factory=set)
    """The keys of the situations to leave out."""
    held: Counter[str] = field(default_factory=Counter)
    """How many images wait for their tests, by ``Situation.shares``."""
    situations_left: int = 0
    bytes_left: int = 0


class Situation(NamedTuple):
    """A moment at which a node's disk is in a state that the campaign has not tested; see ``disk/situations.py``."""

    node: str
    context: str
    step: str
    trigger: str
    time_ns: int
    keys: tuple[str, ...] = ()
    """One for each respect in which it is new."""
    error: str = ""
    """If set, this is instead the first call that this way of failing fits."""
    files: str = ""
    """A hash of the kinds of file that the node has."""
    has_unsynced_data: bool = False
    needs_power_cut: bool = False
    """Whether a kill would leave the same as in the situation before."""
    leaves_new_file: bool = False
    reply_ns: int = 0
    """When the reply that the node has just sent reaches its client."""
    disks: tuple[DiskImage, ...] = ()
    next_reply_ns: int = 0
    """When the first message that was sent after it reaches a client; 0 if none does."""

    @property
    def key(self) -> str:
        return self.keys[0]

    @property
    def shares(self) -> tuple[str, str]:
        """The two shares of the disk space that its image counts towards."""
        return self.files, f"{self.files} {self.step}"
