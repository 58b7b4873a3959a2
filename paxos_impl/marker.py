"""Marker: a small file beside the log, by which a node notices that it has forgotten something.

Rules (Paxos Made Live, section 5.1)
* Whoever creates a cluster leaves a marker on each disk. So a disk with neither marker nor log was lost.
* The marker says **how far the log was durable**; 0: this node has never voted. A damaged record at the end of a log looks
  like a write that a power cut tore. Only the marker tells that it was durable.
* A node that has forgotten something **takes no part**: it may have promised or voted what it does not know any more. It
  neither promises nor votes nor tries to lead, also not after further restarts, until it is a new member by decree
  (``members.py``). It still learns what is chosen.
* A log without a marker was written by an earlier release. Its node has forgotten nothing, and gets a marker.

Its lines are not synced, which would make every vote wait twice. So after a power cut it may say less than was durable, but
never more: damage in the very last record goes unnoticed if the power fails before the operating system has written the
marker back by itself (on Linux after half a minute).

What must not be lost is in its name: ``marker-7`` belongs to a node that remembers everything since its incarnation 7,
``marker-7-90`` to the same node when it votes again, in slots from 90 on, and ``marker-0`` to one that has never forgotten
anything.
"""

from __future__ import annotations

import re

from paxos_impl.files import Files

FIRST_MARKER = "marker-0"
"""What whoever creates a cluster leaves on each disk, as an empty file."""
MOST_LINES = 4096
"""Then the file begins anew."""
_LINE = re.compile(rb"(\d+) \1")
"""The number stands there twice, so that a torn or damaged line is not read."""
_NAME = re.compile(r"marker-(\d+)(?:-(\d+))?")


def is_marker(name: str) -> bool:
    """Whether a file of an agent is a marker."""
    return name.startswith("marker-")


class Marker:
    """The marker of one node. ``open`` before the log is read, ``compare`` after it, ``note`` after each sync."""

    def __init__(self, files: Files, incarnation: int) -> None:
        self.files = files
        self.incarnation = incarnation
        self.since = 0
        """This node remembers everything since this incarnation."""
        self.votes_from = 0
        """As a new member it votes in slots from here on; 0: it is none."""
        self.durable = 0
        """The log was durable up to here, at least."""
        self.forgot = ""
        """Why this node may have forgotten what it promised or voted; empty: it has not."""
        self.name = FIRST_MARKER
        self._lines = 0
        self._line_end = b""
        """Ends a torn last line before the next one is written. Otherwise the pieces of several could read as a larger
        number."""

    def open(self) -> None:
        """Read what earlier incarnations noted. The log must not have made any file yet."""
        names = self.files.names()
        found = [(int(match[1]), int(match[2] or 0)) for match in map(_NAME.fullmatch, names) if match]
        if found:
            self.since, self.votes_from = max(found)
            self._name_file()
            self.durable = self.read()
            if self.since and not self.votes_from:
                self.forgot = f"it has forgotten what it did before its incarnation {self.since}"
        elif self.is_lost(names):
            self.begin_anew("its disk is empty")
        else:
            self.files.create(self.name)

    def compare(self, end: int) -> None:
        """The log was read up to ``end``."""
        if self.lacks(end):
            self.begin_anew(f"its log ends at byte {end}, though {self.durable} bytes were durable")

    def is_lost(self, names: list[str]) -> bool:
        """There is no marker. With a log the disk comes from an earlier release; without one it was lost."""
        return not any(name.startswith(("log-", "checkpoint-")) for name in names)

    def lacks(self, end: int) -> bool:
        """The log ends before what was durable once."""
        return end < self.durable

    def begin_anew(self, why: str) -> None:
        """From now on this node remembers everything again, but not what was before. The new name is durable before anything
        is written behind the end of the log, since names are kept in the order in which they were made."""
        self.forgot = why
        self.since, self.votes_from = self.incarnation, 0
        self._begin_file()

    def rejoin(self, slot: int) -> None:
        """This node is a new member and votes in slots from ``slot`` on. If a power cut takes the new name, the node asks again
        what the decrees say."""
        self.forgot = ""
        self.votes_from, durable = slot, self.durable
        self._begin_file()
        self.note(durable)

    def _name_file(self) -> None:
        self.name = f"marker-{self.since}-{self.votes_from}" if self.votes_from else f"marker-{self.since}"

    def _begin_file(self) -> None:
        self._name_file()
        self.durable = self._lines = 0
        self.files.create(self.name)

    def read(self) -> int:
        """The number in the last line that is whole: it is the largest."""
        lines = self.files.read(self.name).split(b"\n")
        self._lines, self._line_end = len(lines), b"\n" if lines[-1] else b""
        return next((int(line.split()[0]) for line in reversed(lines) if _LINE.fullmatch(line)), 0)

    def note(self, durable: int) -> None:
        """A sync has ended: the log is durable up to here. If there is no space for that, the marker goes on saying less."""
        if durable <= self.durable:
            return
        self.durable = durable
        try:
            if self._lines >= MOST_LINES:
                self.files.truncate(self.name, 0)
                self._lines = 0
            self._lines += 1
            self.files.append(self.name, b"%b%d %d\n" % (self._line_end, durable, durable))
            self._line_end = b""
        except OSError:
            self._line_end = b"\n"
