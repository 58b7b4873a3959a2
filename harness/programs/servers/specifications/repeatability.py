"""Finds out why a specification would give different results for the same calls."""

import gc
import inspect
import os
import random
import sys
import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager, suppress
from types import FrameType, ModuleType
from typing import Any

from harness.errors import UserError
from harness.programs.servers.specifications.description import Description, methods_of, own_files, shown_path
from harness.programs.servers.specifications.dry_run import DryCall
from harness.workloads.equality.states import fingerprint

CLOCKS = {
    *(name + unit for name in ("time", "monotonic", "perf_counter", "process_time") for unit in ("", "_ns")),
    *("datetime.now", "datetime.utcnow", "datetime.today", "date.today"),
}
CLOCK_ADVICE = (
    "reads the clock, but the check replays calls long after they happened. Return ANY for a time that the service "
    "chooses, and use self.start_timer(seconds) and self.has_expired(timer) for something that expires"
)
RANDOM_ADVICE = (
    "uses a random value, which cannot be the one that the service chose. Use self.new_id() for an id, "
    "self.any_of(options) for another choice, or return ANY"
)
MACHINE_ADVICE = (
    "uses the clock or a random value, so the replicas would differ. Let the client pass that value as an argument"
)


def _advice_on(function: Any) -> str:
    """Why a specification must not call this built-in function, or "". A ``Random`` with its own seed is fine."""
    owner = getattr(function, "__self__", None)
    name = getattr(function, "__qualname__", "")
    if name in CLOCKS and (owner is time or isinstance(owner, type)):
        return CLOCK_ADVICE
    shared_generator = getattr(random.random, "__self__", None)
    return RANDOM_ADVICE if function is os.urandom or owner is shared_generator else ""


class NoChance:
    """A context that raises UserError at its end if the specification has used the clock or a random value in it."""

    def __init__(self, description: Description) -> None:
        self._files = own_files(description)
        self._is_service = description.is_service
        self._found = ""

    def __enter__(self) -> None:
        self._outer_frame = sys._getframe(1)  # the test that calls the harness may be in the same file
        self._can_watch = sys.getprofile() is None  # a profiler that is written in C could not be put back
        self._was_collecting = gc.isenabled()
        # A collection runs other people's finalizers and callbacks on top of the user's frames, and some read the clock.
        gc.disable()
        if self._can_watch:
            sys.setprofile(self._watch)

    def __exit__(self, *_: object) -> None:
        if self._can_watch:
            sys.setprofile(None)
        if self._was_collecting:
            gc.enable()
        if self._found:
            raise UserError(self._found)

    def _watch(self, innermost: FrameType, event: str, function: Any) -> None:
        if event != "c_call" or self._found or not (advice := _advice_on(function)):
            return
        if self._is_service:
            advice = MACHINE_ADVICE
        frame: FrameType | None = innermost
        while frame is not None and frame is not self._outer_frame:
            if frame.f_globals.get("__name__") == "logging":
                return
            code = frame.f_code
            if code.co_filename in self._files:
                self._found = f"{shown_path(code.co_filename)}, line {frame.f_lineno}: {code.co_qualname} {advice}"
                return
            frame = frame.f_back


@contextmanager
def watching_state(description: Description) -> Iterator[Callable[[], str]]:
    """Gives a function that names a value outside the instances that has changed meanwhile, or returns ""."""
    before = _shared_values(description)

    def changed() -> str:
        return next((name for name, value in _shared_values(description).items() if before.get(name) != value), "")

    yield changed


def _shared_values(description: Description) -> dict[str, Hashable]:
    values = {
        f"the class attribute {base.__name__}.{name}": value
        for base in description.class_.__mro__
        for name, value in vars(base).items()
        if not name.startswith("__")
    }
    for _, method in methods_of(description.class_):
        function = inspect.unwrap(method)
        used_globals = [name for name in function.__code__.co_names if name in function.__globals__]
        values |= {f"the global {name}": function.__globals__[name] for name in used_globals}
        values[f"a default argument of {function.__qualname__}"] = function.__defaults__
    fingerprints: dict[str, Hashable] = {}
    for name, value in values.items():
        if not callable(value) and not isinstance(value, ModuleType):
            with suppress(TypeError, RecursionError):
                fingerprints[name] = repr(value) if isinstance(value, Iterator) else fingerprint(value)
    return fingerprints


def first_difference(description: Description, calls: Sequence[DryCall], again: Sequence[str]) -> str:
    """Describe the first call whose ``text`` differs in another run. Empty if there is none."""
    for call, other in zip(calls, again, strict=False):
        if call.text != other:
            place = description.operations[call.request.f].place
            return f"{place} is not deterministic. After the same calls,\n    once {call.text}\n    once {other}"
    return ""
