"""The marker: a small file beside the log, with which a node detects that it has lost durable data ("lost its memory").

Rules (Paxos Made Live, section 5.1)
* Creating a cluster puts a marker on each disk, so a disk with neither marker nor log has been lost.
* The marker records **how far the log was durable**; 0 means that the node has never voted. Without it, a damaged
  record at the end of the log would look like a torn write.
* A node that has lost data **abstains**, because it may have forgotten promises or votes. It does not promise, vote or
  campaign, even after further restarts, until a decree readmits it as a new member (``members.py``). It still learns
  chosen values.
* A log without a marker comes from an earlier release. Its node has lost nothing, and gets a marker.

The marker's contents are not synced, because every vote would then wait for two syncs. After a power cut it may
therefore understate what was durable, but never overstate it. Damage in the last records goes unnoticed if the power
fails before the kernel has written the marker back (on Linux, after about 30 s).

Facts that must survive a power cut are stored in the file's name. ``marker-0`` belongs to a node that has never lost
data. ``marker-7`` belongs to one that remembers everything since its incarnation 7, and ``marker-7-90`` to the same
node once it votes again, from slot 90 on.
"""

import re

from paxos_impl.storage.files import Files
from paxos_impl.storage.log import StorageFault

FIRST_MARKER = "marker-0"
"""The empty file that is put on each disk when a cluster is created."""
MAX_LINES = 4096
"""The file is truncated when it has this many lines."""
_LINE = re.compile(rb"(\d+) \1")
"""A line holds its number twice, so that a torn or damaged line is ignored."""
_NAME = re.compile(r"marker-(\d+)(?:-(\d+))?")


def is_marker(name: str) -> bool:
    return name.startswith("marker-")


class Marker:
    """The marker of one node.

    Call ``open`` before reading the log, ``compare`` after that, and ``note`` after each sync.
    """

    def __init__(self, files: Files, incarnation: int) -> None:
        self.files = files
        self.incarnation = incarnation
        self.since = 0
        """This node remembers everything since this incarnation."""
        self.votes_from = 0
        """The first slot after this node's readmission; 0 if it was not readmitted."""
        self.durable = 0
        """A lower bound of the log's durable offset."""
        self.forgot = ""
        """Why this node may have forgotten promises or votes; empty if it has not."""
        self.name = FIRST_MARKER
        self._lines = 0
        self._line_end = b""
        """Terminates a torn last line before the next is written.

        That way, fragments cannot join into a larger number.
        """

    def open(self) -> None:
        """Read the marker of earlier incarnations. Call it before the log creates any file."""
        names = self.files.names()
        found = []
        for name in names:
            if match := _NAME.fullmatch(name):
                since, votes_from = match.group(1, 2)
                found.append((int(since), int(votes_from or 0)))
        if found:
            self.since, self.votes_from = max(found)
            self._name_file()
            self.durable = self.read()
            if self.since and not self.votes_from:
                self.forgot = f"it has forgotten what it did before its incarnation {self.since}"
        elif self.is_lost(names):
            self.record_data_loss("its disk is empty")
        else:
            self.files.create(self.name)

    def compare(self, end: int) -> None:
        """Check the marker against a log that ends at ``end``."""
        if self.is_log_truncated(end):
            self.record_data_loss(f"its log ends at byte {end}, though {self.durable} bytes were durable")

    def is_lost(self, names: list[str]) -> bool:
        """There is no marker. With a log the disk comes from an earlier release; without one it was lost."""
        return not any(name.startswith(("log-", "checkpoint-")) for name in names)

    def is_log_truncated(self, end: int) -> bool:
        """The log ends before an offset that was once durable."""
        return end < self.durable

    def record_data_loss(self, why: str) -> None:
        """Record that this node remembers only what happens from now on.

        Names become durable in order of creation, so the new name is durable before anything is appended to the log.
        """
        self.forgot = why
        self.since, self.votes_from = self.incarnation, 0
        self._begin_file()

    def rejoin(self, slot: int) -> None:
        """Record the readmission from ``slot`` on. If a power cut loses this, replaying the decrees restores it."""
        self.forgot = ""
        self.votes_from, durable = slot, self.durable
        try:
            self._begin_file()
        except OSError as error:
            raise StorageFault(
                f"cannot create {self.name}: {error}; free space or repair the disk, then restart the agent"
            ) from error
        self.note(durable)

    def _name_file(self) -> None:
        self.name = f"marker-{self.since}-{self.votes_from}" if self.votes_from else f"marker-{self.since}"

    def _begin_file(self) -> None:
        self._name_file()
        self.durable = self._lines = 0
        self.files.create(self.name)

    def read(self) -> int:
        """The number in the last intact line, which is the largest."""
        lines = self.files.read(self.name).split(b"\n")
        self._lines = len(lines)
        self._line_end = b"\n" if lines[-1] else b""
        return next((int(line.split()[0]) for line in reversed(lines) if _LINE.fullmatch(line)), 0)

    def note(self, durable: int) -> None:
        """Record the durable offset after a sync. If the disk is full, the marker keeps its lower value."""
        if durable <= self.durable:
            return
        self.durable = durable
        try:
            if self._lines >= MAX_LINES:
                self.files.truncate(self.name, 0)
                self._lines = 0
            self._lines += 1
            self.files.append(self.name, b"%b%d %d\n" % (self._line_end, durable, durable))
            self._line_end = b""
        except OSError:
            self._line_end = b"\n"
