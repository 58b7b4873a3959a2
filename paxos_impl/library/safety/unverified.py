"""Decides whether a replay repeats the last commands before a crash, whose effect is not recorded.

It does if the commands **use only unchanged inputs** (``inputs.py``), and a **second execution** gives the same state.
A file that the earlier process had not loaded counts as changed if it was written after that process started.
"""

import gc
import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import cache
from pathlib import Path
from types import CodeType
from typing import Any, Self

import msgspec

from paxos_impl.library.safety.fingerprints import Fingerprint
from paxos_impl.library.safety.forked import Forked
from paxos_impl.library.safety.inputs import sum_code
from paxos_impl.library.safety.origins import file_of, is_standard
from paxos_impl.library.safety.outside import monitoring_tool
from paxos_impl.library.safety.watchdog import frames_of_command
from paxos_impl.library.stores import HistoryDiffers

_READS_VARIABLE = type(os.environ).__getitem__.__code__
_ATTEMPTS = 20
"""How often a set is rebuilt to give it another first member."""
_observations: list[Observation] = []


class Observation:
    """What this process uses. Files and variables count from the start, because the code may cache their values."""

    def __init__(self) -> None:
        self.codes: dict[CodeType, str] = {}
        """The functions that have run, with their modules."""
        self.files: set[str] = set()
        self.variables: set[str] = set()
        self._watches_functions = False

    def __enter__(self) -> Self:
        _listen_for_files()
        _observations.append(self)
        sys.monitoring.register_callback(_tool(), sys.monitoring.events.PY_START, self._on_start)
        sys.monitoring.set_events(_tool(), sys.monitoring.events.PY_START)
        sys.monitoring.restart_events()
        return self

    def __exit__(self, *_: object) -> None:
        sys.monitoring.set_events(_tool(), sys.monitoring.events.NO_EVENTS)
        _observations.remove(self)

    @contextmanager
    def watching_functions(self) -> Iterator[None]:
        self._watches_functions = True
        sys.monitoring.restart_events()
        yield
        self._watches_functions = False

    def _on_start(self, code: CodeType, offset: int) -> Any:
        frame = sys._getframe(1)
        if code is _READS_VARIABLE:
            self.variables.add(f"${os.fsdecode(frame.f_locals['key'])}")
            return None
        if self._watches_functions:
            self.codes[code] = frame.f_globals.get("__name__", "builtins")
        return sys.monitoring.DISABLE

    def changes(self, before: dict[str, int], now: dict[str, int], started_ns: int) -> Iterator[str]:
        """The inputs that were used, and are not what they were."""
        codes = {code: module for code, module in self.codes.items() if not is_standard(module)}
        names = {name for code in codes for name in (code.co_name, *code.co_names)}
        modules = {module for code, module in codes.items() if f"#{sum_code(code):x}" not in before}
        packages = {f"module {module}".partition(".")[0] for module in modules}
        for key in sorted(before.keys() & now.keys()):
            is_used = (
                key.partition(".")[0] in packages if key.startswith("module ") else key.rpartition(".")[2] in names
            )
            if is_used and before[key] != now[key]:
                yield key
        yield from sorted(key for key in self.variables if before.get(key) != now.get(key))
        files = self.files | {file_of(module) for module in modules if f"module {module}" not in before}
        yield from sorted(file for file in files if file and _changed_ns(Path(file).absolute()) > started_ns)


_tool = cache(monitoring_tool)


@cache
def _listen_for_files() -> None:
    def on_event(event: str, arguments: tuple[Any, ...]) -> None:
        if event != "open" or not _observations or not frames_of_command(threading.get_ident()):
            return
        path, _, flags = arguments
        if isinstance(path, int) or flags & os.O_ACCMODE != os.O_RDONLY:
            return
        name = os.fsdecode(path)
        is_module = name.endswith((".py", ".pyc"))  # it counts only if its code runs
        if not is_module and not name.startswith(("/dev/", "/proc/", "/sys/")):
            _observations[-1].files.add(name)

    sys.addaudithook(on_event)


def _changed_ns(path: Path) -> int:
    """A missing file may have been deleted when its directory last changed."""
    existing = next(one for one in (path, *path.parents) if one.exists())
    return existing.stat().st_ctime_ns


def in_fork[Result](function: Callable[[], Result], kind: type[Result]) -> Result | None:
    """Returns None if the code is refused there, which this process will then find too."""

    def answer() -> bytes:
        with suppress(HistoryDiffers):
            return msgspec.msgpack.encode(function())
        return b""

    with closing(Forked(answer)) as process:
        encoded = process.wait()
    return msgspec.msgpack.decode(encoded, type=kind) if encoded else None


def execute_reordered(
    execute: Callable[[], Fingerprint], keeps_order: Callable[[set[Any]], bool]
) -> Fingerprint | None:
    """Execute in a forked process, in which the sets have another order, unless they are known to keep theirs."""

    def reordered() -> Fingerprint:
        gc.disable()
        gc.unfreeze()
        for members in [one for one in gc.get_objects() if type(one) is set and len(one) > 1]:
            with suppress(Exception):  # from a user's __hash__
                if not keeps_order(members):
                    _reorder(members)
        return execute()

    return in_fork(reordered, Fingerprint)


class _Stranger:
    """Takes a member's place in a hash table."""

    def __init__(self, member: object) -> None:
        self._hash = hash(member)

    def __hash__(self) -> int:
        return self._hash

    def __eq__(self, other: object) -> bool:
        return self is other


def _reorder(members: set[Any]) -> None:
    """Strangers push the first two members to other places in the hash table."""
    order = list(members)
    for attempt in range(1, _ATTEMPTS):
        strangers = [_Stranger(member) for member in order[:2] for _ in range(attempt * 10)]
        members.clear()
        members.update(strangers, reversed(order))
        for stranger in strangers:
            members.remove(stranger)
        if next(iter(members)) is not order[0]:
            return
