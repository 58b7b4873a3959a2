"""When faults were active, according to a history's nemesis events: ``:start`` to ``:stop``, ``:kill`` to ``:start``, …"""

from __future__ import annotations

import re
from typing import Any

from harness.checkers.linearizability.history import NEVER, Op
from harness.histories.events import Event

_ENDS = {"kill": "start", "pause": "resume", "start": "stop", "partition": "heal", "strobe": "reset", "bump": "reset"}
"""A fault's starting event -> its ending event, unless that is ``stop``."""
_STOPS = re.compile(r"^(stop|heal|recover|resume|reset|fast|repair|end)(-|$)")
_HARMLESS = re.compile(r"^(check|read|noop|final|log|sleep|wait|shrink|grow|join|compact|defrag)")
"""Nemesis events that disturb nothing, or have no end."""


class Faults:
    """Collects the nemesis's events. Each appears twice, as an invocation and a completion."""

    def __init__(self) -> None:
        self._events: list[tuple[int, str]] = []

    def add(self, event: Event, at: int) -> None:
        self._events.append((at, str(event.f).removeprefix(":").replace("_", "-").lower()))

    def windows(self) -> list[tuple[int, int, str]]:
        """(begin, end, name) of each fault."""
        kills = any(name.startswith("kill") for _, name in self._events)
        found: list[tuple[int, int, str]] = []
        since: dict[str, int] = {}
        for at, name in self._events:
            if _HARMLESS.match(name):
                continue
            ended = self._ended(name, since, kills)
            if ended is not None:
                found += [(since.pop(kind), at, kind) for kind in ended]
                continue
            since.setdefault(name, at)
        found += [(begin, NEVER, kind) for kind, begin in since.items()]
        return sorted(found)

    @staticmethod
    def _ended(name: str, since: dict[str, int], kills: bool) -> list[str] | None:
        """The faults that this event ends; None if it begins one."""
        if name == "start" and kills:
            return [kind for kind in since if kind.startswith("kill")]
        stop = _STOPS.match(name)
        if stop is None:
            return None
        rest = name[stop.end(1) :].strip("-")
        if rest:  # stop-partition ends start-partition and partition
            return [kind for kind in since if kind.endswith(rest)]
        ends = [kind for kind in since if _ENDS.get(kind.split("-")[0], "stop") == stop[1]]
        return ends or (list(since) if stop[1] in ("stop", "heal", "recover") else [])


def told(windows: list[tuple[int, int, str]], ops: list[Op]) -> dict[str, Any] | None:
    """How many operations succeeded while a fault was on; None if there was no fault."""
    if not windows:
        return None
    done = sorted(op.ret for op in ops if not op.pending)
    merged: list[list[int]] = []
    for begin, end, _ in windows:
        if merged and begin <= merged[-1][1]:
            merged[-1][1] = max(merged[-1][1], end)
        else:
            merged.append([begin, end])
    during = 0
    at = 0
    for begin, end in merged:
        while at < len(done) and done[at] < begin:
            at += 1
        while at < len(done) and done[at] <= end:
            at += 1
            during += 1
    return {"faults": len(windows), "kinds": sorted({kind for _, _, kind in windows}), "succeeded_meanwhile": during}
