"""Makes sure that a run has seen only the pinned build.

A run uses the host's files as long as those are unchanged, which costs two ``stat`` calls for each. If one changes during
a run, that run is discarded and repeated, and from then on all runs get the copy. Where that is impossible, runs wait
for the file to come back, and then end the command.

The harness has a thousand files of its own. While runs pass, those are looked at only once a second.
"""

import math
import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path

from harness.backends.restored_files import RESTORATION, Original, Restoration, links_and_target
from harness.errors import BuildChanged, Disturbed
from harness.failures.reproducing.pinning.hook_files import reading_pinned_files
from harness.failures.reproducing.pinning.pins import OWN_CODE, PinList, Pins, Stamp, changed_ns, stamp_of
from harness.failures.reproducing.runner import Attempt, discard_record
from harness.record.results import Verdict
from harness.runs.failure_inbox import FailedRun, forward, holding_back
from harness.runs.opened_files import SOUGHT

TRIES = 5
PATIENCE_S = 15.0
"""How long a run waits for a file that cannot be restored."""
POLL_S = 0.2
MAX_NEIGHBOURS = 200
MOUNT_TRIES = 2
NO_MOUNTS = "runs cannot use its copy (that needs overlay mounts, and hooks that do not look for the file)"
IMPORTED = "a hook imports it only when it is called"
OWN_CODE_INTERVAL_S = 1.0
_own_code_unchanged_s: dict[Pins, float] = {}
"""When this process last found all of the harness's files untouched."""


def pinned_attempt(pins: Pins, attempt: Callable[[], Attempt], latest: dict[str, Stamp] | None = None) -> Attempt:
    """Return the result of an attempt that no change has affected.

    Attempts that follow each other at once can share ``latest``, which saves half of the ``stat`` calls. A change between
    two of them then counts as one during the second.

    Raises Disturbed if files keep changing, and BuildChanged if one that cannot be restored stays changed.
    """
    failed_mounts = 0
    latest = {} if latest is None else latest
    for number in range(TRIES):
        run = _GuardedRun(pins, latest, can_mount=failed_mounts < MOUNT_TRIES)
        result = None
        try:
            result = run.execute(attempt)
        except Exception as error:  # such as a node that does not start, because it is half built
            if isinstance(error, Disturbed):
                raise
            changed = run.changed_files(has_passed=False, is_first=number == 0)
            if not changed:
                run.deliver_held_failures()
                raise
        else:
            changed = run.changed_files(has_passed=result.verdict is Verdict.PASS, is_first=number == 0)
            if not changed:
                run.deliver_held_failures()
                return result
        latest.clear()
        if result is not None:
            discard_record(result.directory)
        failed_mounts += run.has_failed_to_mount
        if lost := [path for path in changed if run.obstacle(path)]:
            await_originals(run.pins, {path: run.obstacle(path) for path in lost})
            raise Disturbed(f"{lost[0]} changed during a run")
    raise Disturbed(f"{changed[0]} changed during a run")


def await_originals(pins: PinList, obstacles: Mapping[str, str]) -> None:
    """Wait until the host has the original content of these files again. Raises BuildChanged."""
    ends_s = time.monotonic() + PATIENCE_S
    for path, obstacle in obstacles.items():
        while pins.pins[path].differs_from(path):
            if time.monotonic() >= ends_s:
                raise _build_changed(path, obstacle)
            time.sleep(POLL_S)


def _build_changed(path: str, obstacle: str) -> BuildChanged:
    return BuildChanged(
        f"{path} has changed, and cannot be pinned because {obstacle}; to test the new build, run the command again "
        "(a campaign with --continue), and leave that file alone meanwhile"
    )


class _GuardedRun:
    def __init__(self, shared: Pins, latest: dict[str, Stamp], *, can_mount: bool) -> None:
        self._latest = latest
        """The stamps of the files that were unchanged at the end of the latest run."""
        self._shared = shared
        self.pins = shared.read()
        self._can_mount = can_mount
        self.has_failed_to_mount = False
        self._sought: set[str] = set()
        self._protected: set[str] = set()
        """The files of which the run has seen the copies from start to end."""
        self._imported: set[str] = set()
        self._held_failures: list[FailedRun] = []
        pins = self.pins.pins
        watched = self._used_files(with_own_code=self._is_own_code_due())
        self._stamps = {path: latest.pop(path, ()) or stamp_of(path) for path in watched}
        touched = [path for path, stamp in self._stamps.items() if not pins[path].matches(stamp)]
        await_originals(self.pins, {path: self.obstacle(path) for path in touched if self.obstacle(path)})
        self._stamps |= {path: stamp_of(path) for path in touched}
        self._began_ns = time.time_ns()

    def _is_own_code_due(self) -> bool:
        return time.monotonic() >= _own_code_unchanged_s.get(self._shared, -math.inf) + OWN_CODE_INTERVAL_S

    def _used_files(self, *, with_own_code: bool) -> list[str]:
        pins = self.pins.pins.items()
        return [path for path, pin in pins if pin.is_used and (with_own_code or pin.obstacle != OWN_CODE)]

    def obstacle(self, path: str) -> str:
        """Why the file cannot be restored, or ""."""
        if path not in self.pins.pins:
            return ""
        return self.pins.pins[path].obstacle or ("" if self._can_mount else NO_MOUNTS)

    def execute(self, attempt: Callable[[], Attempt]) -> Attempt:
        files = self._files_to_restore()
        modules = set(sys.modules)
        with ExitStack() as stack:
            stack.callback(self._note_imports, modules)
            if files:
                self._restore(files, stack)
            stack.callback(SOUGHT.reset, SOUGHT.set(self._sought))
            stack.enter_context(reading_pinned_files(self.pins, files, self._sought))
            stack.enter_context(holding_back(self._held_failures, self._is_any_file_touched))
            return attempt()

    def _is_any_file_touched(self) -> bool:
        """Whether a failure must wait for ``changed_files``. Others do not, because a deadline may kill this process."""
        opened = {path for name in self._sought for path in links_and_target(name, {})}
        return any(map(self._is_touched, opened.union(self._used_files(with_own_code=True))))

    def _is_touched(self, path: str) -> bool:
        stamp = stamp_of(path)
        if pin := self.pins.pins.get(path):
            return not pin.matches(stamp)
        return bool(stamp) and changed_ns(stamp) >= self._began_ns

    def deliver_held_failures(self) -> None:
        try:
            forward(self._held_failures)
        except OSError as error:
            raise Disturbed(f"a failed run could not be kept: {error}") from error

    def _files_to_restore(self) -> dict[str, Original]:
        pins = self.pins.pins
        touched = [
            path for path, stamp in self._stamps.items() if pins[path].was_written(path, pins[path].stamp, stamp)
        ]
        touched = [path for path in touched if not self.obstacle(path)]
        if not touched:
            return {}
        self._note_changes(touched)
        originals = self.pins.originals()
        if self.pins.changes:  # the new build may have changed spares too, and a run may be about to open one
            touched += [path for path in originals if stamp_of(path) != pins[path].stamp]
        # A build that is under way changes more files, which need not cost a run each.
        directories = tuple(f"{directory}/" for directory in _directories_over(touched))
        neighbours = [path for path in self._stamps if path in originals and path.startswith(directories)]
        return {path: originals[path] for path in (*touched, *neighbours[:MAX_NEIGHBOURS])}

    def _note_changes(self, paths: Iterable[str]) -> None:
        pins = self.pins
        new = [path for path in paths if path not in pins.changes and pins.pins[path].differs_from(path)]
        if pins.note_changes(new):
            with self._shared.updating() as latest:
                latest.note_changes(new)

    def _restore(self, files: dict[str, Original], stack: ExitStack) -> None:
        """Have the backend restore the files. When the stack is closed, find out whether it has."""
        directories = _directories_over(files)
        try:
            held = {directory: os.open(directory, os.O_PATH) for directory in directories}
            ticket = Path(tempfile.mkdtemp(prefix="ticket-", dir=self.pins.directory))
        except OSError as error:
            raise Disturbed(f"the copy of {next(iter(files))} could not be prepared: {error}") from error
        for fd in held.values():
            stack.callback(os.close, fd)
        stack.callback(self._note_protection, files, held, ticket)
        stack.callback(RESTORATION.reset, RESTORATION.set(Restoration(files, directories, str(ticket))))

    def _note_protection(self, files: Iterable[str], held: Mapping[str, int], ticket: Path) -> None:
        """The kernel detaches an overlay when the host deletes its directory."""
        if ticket.exists():
            self.has_failed_to_mount = True
            with suppress(OSError):
                ticket.rmdir()
            return
        for directory, fd in held.items():
            with suppress(OSError):
                if os.path.samestat(os.fstat(fd), Path(directory).stat()):
                    self._protected.update(path for path in files if Path(path).is_relative_to(directory))

    def _note_imports(self, before: set[str]) -> None:
        files = (getattr(sys.modules.get(name), "__dict__", {}).get("__file__") for name in set(sys.modules) - before)
        self._imported = {os.path.realpath(file) for file in files if isinstance(file, str)}

    def changed_files(self, *, has_passed: bool, is_first: bool) -> list[str]:
        """Pin what the run has opened, and return the files of which it may have seen another version.

        If a first try has not passed, these include the unknown files that were written during it. The system may have
        done that.
        """
        unknown = [name for name in self._sought - self.pins.names if self._may_exist(name)]
        if unknown:
            with self._shared.updating() as self.pins:
                self.pins.use(unknown, self._began_ns)
        changed = self._exposed_files(with_own_code=not has_passed or self._is_own_code_due())
        self._note_changes(path for path in changed if not self.obstacle(path))
        for path in self._imported.intersection(self.pins.changes):
            raise _build_changed(path, IMPORTED)  # this process keeps the new module
        if is_first and not has_passed:
            stamps = {name: stamp_of(name) for name in unknown if name not in self.pins.names}
            changed += [name for name, stamp in stamps.items() if stamp and changed_ns(stamp) >= self._began_ns]
        return changed

    def _exposed_files(self, *, with_own_code: bool) -> list[str]:
        used = self._used_files(with_own_code=with_own_code)
        exposed = list(filter(self._was_exposed, used))
        if with_own_code:
            own = (path for path in used if self.pins.pins[path].obstacle == OWN_CODE)
            is_untouched = all(path in self._latest for path in own)
            _own_code_unchanged_s[self._shared] = time.monotonic() if is_untouched else -math.inf
        return exposed

    def _may_exist(self, name: str) -> bool:
        """Programs search many directories in vain."""
        return os.path.isfile(name) or os.path.realpath(name) in self.pins.pins  # noqa: PTH113

    def _was_exposed(self, path: str) -> bool:
        if path in self._protected:
            return False
        pin = self.pins.pins[path]
        stamp = stamp_of(path)
        if pin.matches(stamp):
            self._latest[path] = stamp
            return False
        self._latest.pop(path, None)
        return pin.was_written(path, self._stamps.get(path, pin.stamp), stamp) or pin.differs_from(path)


def _directories_over(paths: Iterable[str]) -> tuple[str, ...]:
    """The fewest existing directories that contain these paths."""
    nearest = {next(filter(_is_real_directory, Path(path).parents)) for path in paths}
    return tuple(sorted(str(directory) for directory in nearest if nearest.isdisjoint(directory.parents)))


def _is_real_directory(path: Path) -> bool:
    return os.path.realpath(path) == str(path) and os.path.isdir(path)  # noqa: PTH112
