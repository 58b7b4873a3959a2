"""Derives when faults were active from a history's nemesis events, such as from ``:kill`` to ``:start``."""

import re
from bisect import bisect_left, bisect_right
from typing import Any

from harness.checkers.linearizability.history import NEVER, Op
from harness.foreign.histories.events import Event

_ENDING_EVENT = {
    "kill": "start",
    "pause": "resume",
    "start": "stop",
    "partition": "heal",
    "strobe": "reset",
    "bump": "reset",
}
"""Maps the event that starts a fault to the event that ends it. Faults that are not listed end with ``stop``."""
_STOPS = re.compile(r"^(?P<verb>stop|heal|recover|resume|reset|fast|repair|end)(-|$)")
_HARMLESS = re.compile(r"^(check|read|noop|final|log|sleep|wait|shrink|grow|join|compact|defrag)")
"""Nemesis events that are ignored, because they inject no fault or have no matching end event."""


class Faults:
    """Collects the nemesis's events. Each appears twice, as an invocation and a completion."""

    def __init__(self) -> None:
        self._events: list[tuple[int, str]] = []

    def add(self, event: Event, at: int) -> None:
        self._events.append((at, str(event.f).removeprefix(":").replace("_", "-").lower()))

    def windows(self) -> list[tuple[int, int, str]]:
        """(begin, end, name) of each fault."""
        has_kills = any(name.startswith("kill") for _, name in self._events)
        windows: list[tuple[int, int, str]] = []
        active: dict[str, int] = {}
        for at, name in self._events:
            if _HARMLESS.match(name):
                continue
            ended = self._faults_ended_by(name, active, has_kills)
            if ended is None:
                active.setdefault(name, at)
            else:
                windows += [(active.pop(kind), at, kind) for kind in ended]
        windows += [(begin, NEVER, kind) for kind, begin in active.items()]
        return sorted(windows)

    @staticmethod
    def _faults_ended_by(name: str, active: dict[str, int], has_kills: bool) -> list[str] | None:
        """The faults that this event ends; None if it begins one."""
        if name == "start" and has_kills:
            return [kind for kind in active if kind.startswith("kill")]
        stop = _STOPS.match(name)
        if stop is None:
            return None
        verb = stop["verb"]
        rest = name.removeprefix(verb).strip("-")
        if rest:  # stop-partition ends start-partition and partition
            return [kind for kind in active if kind.endswith(rest)]
        ends = [kind for kind in active if _ENDING_EVENT.get(kind.split("-")[0], "stop") == verb]
        if not ends and verb in ("stop", "heal", "recover"):
            return list(active)
        return ends


def summarize(windows: list[tuple[int, int, str]], ops: list[Op]) -> dict[str, Any] | None:
    """Count the faults, and the operations that succeeded while one was active; None if there was no fault."""
    if not windows:
        return None
    done = sorted(op.ret for op in ops if not op.pending)
    during = 0
    counted = 0  # the operations before this position in ``done`` must not be counted again
    for begin, end, _ in windows:  # sorted by their start, and they may overlap
        first = max(counted, bisect_left(done, begin))
        counted = max(first, bisect_right(done, end))
        during += counted - first
    return {"faults": len(windows), "kinds": sorted({kind for _, _, kind in windows}), "succeeded_meanwhile": during}
