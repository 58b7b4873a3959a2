"""Counts the steps of a node's disk, and finds the calls that must be held for a trigger (``nemesis/triggers/single_call.py``).

The harness begins its fault while the call is held. The thread then runs before any other, so the fault meets exactly
that call. Holding takes no virtual time.
"""

import errno
from collections import Counter
from collections.abc import Callable, Container
from dataclasses import dataclass, field

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.volume import Volume
from harness.programs.virtual.disk.file_calls import FileCall
from harness.programs.virtual.disk.situations import Situations
from nemesis.faults.disk_full import SHORT_WRITE
from nemesis.triggers.call_marks import Call, Marks
from nemesis.triggers.file_names import FileNames
from nemesis.triggers.single_call import StepSighting
from nemesis.triggers.sites import FILE, RENAMED_TO, SIGHTINGS_MAX, SiteWatcher


@dataclass
class _Tally:
    first: FileCall
    marks: Marks
    times: int = 0
    ways: Counter[str] = field(default_factory=Counter)


class FileSteps:
    """``report(node, event)`` passes an event to the triggers. ``mapped``: the files with a writable mapping."""

    def __init__(
        self,
        node: int,
        sites: SiteWatcher,
        report: Callable[[int, str], None],
        volume: Volume,
        mapped: Container[Inode],
    ) -> None:
        self._node = node
        self._sites = sites
        self._report = report
        self._volume = volume
        self._mapped = mapped
        self.names = FileNames()
        self.situations: Situations | None = None
        """Set if the run takes crash images."""
        self._is_counting = False
        self._tallies: dict[str, _Tally] = {}
        self._latest = Call()
        self.previous = Call()
        """The call before the latest one."""
        self.causes: dict[str, FileCall] = {}
        """Watched event -> the call that caused it last."""
        self.shortage = ""
        """The parameter ``calls`` of a ``disk_full`` that is to hit only the held call."""
        self._cut_off: Inode | None = None
        """That fault has cut a write to this file short, and must still refuse the rest."""
        self.reads_fail = False
        """Whether the active ``io_error`` began at a read."""

    @property
    def are_followed(self) -> bool:
        """If not, frequent calls need not be described."""
        return self._is_counting or self._sites.watches_calls or self.reads_fail or self.situations is not None

    def seen(self) -> list[StepSighting]:
        """The steps are named anew, since later calls may have shown which files belong together."""
        merged: dict[str, _Tally] = {}
        for tally in self._tallies.values():
            total = merged.setdefault(self.name(tally.first), _Tally(tally.first, tally.marks))
            total.times += tally.times
            total.ways += tally.ways
        self._is_counting = True
        self._tallies.clear()
        return [
            StepSighting(self._node, step, total.times, dict(total.ways), total.marks.by_name())
            for step, total in merged.items()
        ]

    def name(self, call: FileCall) -> str:
        paths = map(self._sites.without_secrets, call.paths)
        return f"{FILE}{call.operation} {RENAMED_TO.join(map(self.names.name, paths))}"

    def announce(self, call: FileCall) -> bool:
        """Report that the call is about to run. Returns whether it must be held."""
        if self._is_counting:
            self._count(call)
        events = self._sites.file_call(self._node, call.moments(), call.operation, call.paths)
        self.report(call, events)
        awaits_image = self.situations is not None and self.situations.before(call)
        return bool(events) or awaits_image

    def report(self, call: FileCall, events: list[str]) -> None:
        for event in events:
            self.causes[event] = call
            self._report(self._node, event)

    def _count(self, call: FileCall) -> None:
        step = self.name(call)
        self.previous, self._latest = self._latest, Call(step, call.length)
        if step not in self._tallies:
            if len(self._tallies) >= SIGHTINGS_MAX:
                return
            self._tallies[step] = _Tally(call, Marks(step))
        inode = call.inode
        is_dirty = inode is not None and (inode in self._mapped or self._volume.risks.has_unsynced_data(inode))
        self._tallies[step].times += 1
        self._tallies[step].marks.add(self.previous, call.length, needs_space=call.room is not None)
        self._tallies[step].ways.update(call.ways(has_unsynced_data=is_dirty))

    def release(self, call: FileCall) -> int:
        """Apply a fault that is meant for this held call. Returns how many bytes it may write, or raises OSError."""
        if call.operation == "read" and self._volume.failures_left:
            self.reads_fail = True
            self._volume.check_io()
        if not self.shortage or call.room is None:
            return call.length
        shortage, self.shortage = self.shortage, ""
        length = call.short_length if shortage == SHORT_WRITE else call.room
        if not length:
            raise self._refusal(call.inode)
        self._volume.count_refusal()
        if shortage != SHORT_WRITE:
            self._cut_off = call.inode
        return length

    def check_rest(self, inode: Inode, offset: int) -> None:
        """Linux first writes what fits, and reports ENOSPC when the program tries to write the rest."""
        if inode is self._cut_off and self._volume.missing_pages(inode, offset, offset + 1):
            self._cut_off = None
            raise self._refusal(inode)

    def _refusal(self, inode: Inode | None) -> OSError:
        self._volume.count_refusal()
        if inode is not None:
            self._volume.risks.failed(inode)
        return OSError(errno.ENOSPC, "no space left")

    def end_shortage(self) -> None:
        self.shortage = ""
        self._cut_off = None
