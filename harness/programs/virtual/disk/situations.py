"""Notices when a node is in a situation that the campaign has not seen, and which trigger would stop it there.

There is a *situation* after each change of the disk, after a reply while data is unsynced, and at the end of a series
of writes: before its sync, or before a rename. It is new if its step has not been seen with one of these:

* the kinds of file in which the node has data;
* what the node is doing, its previous step, and what is unsynced.

While the clients send large values, some later writes are new too, because only those values replace earlier ones.
"""

import hashlib
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from functools import lru_cache
from itertools import islice

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.ranges import PAGE
from harness.backends.disk_model.unsynced import SECTOR_BYTES
from harness.backends.disk_model.volume import Volume
from harness.programs.virtual.crash_images import Situation
from harness.programs.virtual.disk.file_calls import FileCall
from nemesis.triggers import ordinal
from nemesis.triggers.disk_risks import SEND_UNSYNCED
from nemesis.triggers.file_names import shape_of
from nemesis.triggers.single_call import AFTER, FILE_WAYS
from nemesis.triggers.sites import BEFORE, CALLS, FILE, file_pattern, operation_of

RECOVERY = "recovery"
SENT = "sent"
_NAME_CHANGES = ("create", "rename", "remove")
MAX_FILES = 2000
"""Only this many files describe a situation, which bounds the cost of a call."""
REPLIES = 3
"""So many replies count as different situations, because some acknowledge nothing."""
LARGE_VALUES = "large values"
LATER_WRITES = (4, 7, 10, 13, 16)
"""Their positions among the writes that span pages."""


class Situations:
    """Follows one disk. ``report`` gets the keys of each situation, and returns whether it is new."""

    def __init__(
        self,
        node: str,
        role: str,
        volume: Volume,
        mapped: Collection[Inode],
        name_step: Callable[[FileCall], str],
        report: Callable[[Sequence[str], Callable[[], Situation]], bool],
    ) -> None:
        self.is_active = False
        """False while no trigger could fire."""
        self._node = node
        self._role = role
        self._volume = volume
        self._mapped = mapped
        self._name_step = name_step
        self._report = report
        self._context = ""
        self._events: Counter[tuple[str, str, tuple[str, ...]]] = Counter()
        """How often each moment, operation and paths have occurred since ``begin``."""
        self._sends = 0
        self._replies: Counter[str] = Counter()
        self._previous: dict[str, str] = {}
        """The latest step on each file, and under "" the latest change of a name. Other threads' writes do not count."""
        self._files: frozenset[str] | None = None
        self._first_files: frozenset[str] = frozenset()
        self._has_changed_since_reply = False
        self._unsynced_at_send = ""
        self._in_series: dict[str, bool] = {}
        """For each file: whether its latest two steps were the same."""
        self._written: Counter[str] = Counter()
        """The writes to each file since the latest change of a name."""
        self._value_bytes = 0
        self._large_writes: Counter[str] = Counter()
        """The number of large writes at each step since ``begin``."""
        self._is_recovering = False
        """From a restart to the first reply."""

    def begin(self, context: str, value_bytes: int = 0) -> None:
        """Triggers count their events from now on. ``value_bytes``: the size of the largest values that will come."""
        self._value_bytes = value_bytes
        self._large_writes.clear()
        self._context = context
        self._events.clear()
        self._sends = 0
        self._first_files = self._kinds_of_files()

    def on_restart(self) -> None:
        self._is_recovering = True
        self._previous.clear()
        self._files = None

    def before(self, call: FileCall) -> bool:
        """Returns whether the call must be held for an image."""
        if not self.is_active:
            return False
        step = self._name_step(call)
        for moment in call.moments():
            self._events[moment, call.operation, call.paths] += 1
        for way in call.ways(has_unsynced_data=False):
            if FILE_WAYS[way].moment != AFTER:
                self._offer_error(step, way)
        return self._ends_series(call, step) and self._offer(step, BEFORE + step)

    def _ends_series(self, call: FileCall, step: str) -> bool:
        """Only the first writes of a series are new situations, but the last one may complete a record."""
        if call.operation == "rename":
            return any(writes > 1 for path, writes in self._written.items() if path != call.paths[0])
        return call.operation == "sync" and (call.inode in self._mapped or self._in_series.get(_file_of(step), False))

    def after(self, operation: str, paths: tuple[str, ...]) -> None:
        is_first_data = operation == "write" and _kind_at(paths[0]) not in (self._files or ())
        if is_first_data or operation in (*_NAME_CHANGES, "truncate", "allocate"):
            self._files = None
        if not self.is_active or operation not in (*CALLS, SEND_UNSYNCED):
            return
        self._events[AFTER, operation, paths] += 1
        step = self._name_step(FileCall(operation, paths))
        if operation == SEND_UNSYNCED:
            self._unsynced_at_send = step
            return
        self._has_changed_since_reply = True
        is_sync = operation == "sync"
        if not is_sync or self._can_lose():
            self._offer(step, step, needs_power_cut=is_sync)
        file = _file_of(step)
        self._in_series[file] = step == self._previous.get(file)
        self._previous[file] = step
        if operation in _NAME_CHANGES:
            self._previous[""] = step
            self._written.clear()
        elif operation == "write":
            self._written[paths[0]] += 1
            self._offer_large_write(step)

    def sent(self, reaches_client_ns: int | None) -> None:
        step, self._unsynced_at_send = self._unsynced_at_send, ""
        if not self.is_active:
            return
        self._sends += 1
        self._is_recovering &= reaches_client_ns is None
        if reaches_client_ns is None or not (self._has_changed_since_reply or self._mapped):
            return
        self._has_changed_since_reply = False
        if self._can_lose():
            self._offer_reply(step, step or SENT, reaches_client_ns)

    def after_reads(self, event: str) -> None:
        """The clients have read what a recovery has found. It may still be unsynced."""
        if self._can_lose():
            self._offer_reply("", event, reply_ns=0)

    @property
    def _activity(self) -> str:
        return RECOVERY if self._is_recovering else self._context

    def _can_lose(self) -> bool:
        return self._volume.has_uncommitted_names or bool(self._unsynced_files())

    def _unsynced_files(self) -> list[Inode]:
        return [*islice(self._volume.dirty_files, MAX_FILES), *self._mapped]

    def _kinds_of_files(self) -> frozenset[str]:
        if self._files is None:
            inodes = islice(self._volume.top.walk(), MAX_FILES)
            self._files = frozenset(_kind(inode.name) for inode in inodes if inode.size)
        return self._files

    def _offer_reply(self, step: str, event: str, reply_ns: int) -> None:
        path = min((inode.relative_path() for inode in self._unsynced_files()), default=".")
        step = step or self._name_step(FileCall(SEND_UNSYNCED, (path,)))
        self._offer(step, event, needs_power_cut=True, reply_ns=reply_ns)

    def _offer(self, step: str, event: str, *, needs_power_cut: bool = False, reply_ns: int | None = None) -> bool:
        files = self._kinds_of_files()
        unsynced = {_kind(inode.name): inode for inode in self._unsynced_files()}
        previous = self._previous.get("" if operation_of(step) in _NAME_CHANGES else _file_of(step))
        is_large = _spans_sectors(unsynced.get(_kind_at(_file_of(step))))
        key = key_of(self._role, self._activity, previous, event, frozenset(unsynced), is_large)
        if reply_ns is not None:
            self._replies[key] += 1
            key = key_of(key, self._replies[key] % REPLIES)

        def describe() -> Situation:
            return self._situation(step, event)._replace(
                files=key_of(self._role, files),
                has_unsynced_data=bool(unsynced),
                needs_power_cut=needs_power_cut,
                leaves_new_file=any(step.endswith(kind) for kind in files - self._first_files),
                reply_ns=reply_ns or 0,
            )

        return self._report((key_of(self._role, event, files), key), describe)

    def _offer_large_write(self, step: str) -> None:
        """It gets only a kill, because the first such write has had the power cuts."""
        if self._value_bytes <= PAGE:
            return
        kind = _kind_at(_file_of(step))
        inodes = (inode for inode in self._unsynced_files() if _kind(inode.name) == kind)
        if not any(inode.unsynced and inode.unsynced[-1].length > PAGE for inode in inodes):
            return
        self._large_writes[step] += 1
        position = self._large_writes[step]
        if position in LATER_WRITES:
            files = key_of(self._role, LARGE_VALUES, self._value_bytes.bit_length())
            situation = self._situation(step, step)._replace(context=LARGE_VALUES, files=files)
            self._report((key_of(files, step, position),), lambda: situation)

    def _offer_error(self, step: str, way: str) -> None:
        event = FILE_WAYS[way].moment + step
        self._report((key_of(step, way),), lambda: self._situation(step, event)._replace(error=way))

    def _situation(self, step: str, event: str) -> Situation:
        return Situation(self._node, self._activity, step, self._trigger(event), self._volume.now_ns())

    def _fits(self, event: str, operation: str, paths: tuple[str, ...]) -> bool:
        """A step has a wildcard in place of a secret."""
        return file_pattern(event).fits(paths) or event.endswith(self._name_step(FileCall(operation, paths)))

    def _trigger(self, event: str) -> str:
        if event == SENT:
            count = self._sends
        elif FILE in event:
            pattern = file_pattern(event)
            similar = (one for one in self._events if one[:2] == (pattern.moment, pattern.operation))
            count = sum(self._events[one] for one in similar if self._fits(event, *one[1:]))
        else:
            return event
        trigger = f"agent {self._node} {event}"
        return f"{ordinal(count)} {trigger}" if count > 1 else trigger


@lru_cache(maxsize=4096)
def key_of(*features: object) -> str:
    ordered = [sorted(feature) if isinstance(feature, frozenset) else feature for feature in features]
    return hashlib.blake2b(repr(ordered).encode(), digest_size=6).hexdigest()


def _kind(name: bytes) -> str:
    return shape_of(name.decode(errors="replace"))


def _kind_at(path: str) -> str:
    return shape_of(path.rpartition("/")[2])


def _file_of(step: str) -> str:
    return step.partition(" ")[2]


def _spans_sectors(inode: Inode | None) -> bool:
    return inode is not None and bool(inode.unsynced) and inode.unsynced[-1].length > SECTOR_BYTES
