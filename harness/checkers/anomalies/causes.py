"""Says which faults surround a violation. A fault is called a cause only if a rerun without it passed."""

from __future__ import annotations

from collections.abc import Sequence

from harness.checkers.recording import InjectedFault, Recording, listed, seconds
from harness.record.results import Reruns

CRASHES = frozenset({"wipe", "corrupt", "power", "sync_error", "io_error", "kill", "terminate", "upgrade"})
"""Faults that can destroy a write."""
SEPARATES = ("partition", "pause")
MOST_DESCRIBED = 5
"""Further faults are only counted, by kind."""


def leader_at(run: Recording, time_ns: int) -> str | None:
    return next((node for since_ns, node in reversed(run.leaders) if since_ns <= time_ns), None)


def describe(
    run: Recording, since_ns: int, until_ns: int, reruns: Reruns | None, verified_ns: int = 0
) -> tuple[list[InjectedFault], list[InjectedFault], str]:
    """The faults that the violation needs, the others that are worth showing, and sentences about both. ``verified_ns``:
    when the system was last verified to work."""
    begun = [one for one in run.faults if one.start_ns <= until_ns]
    if not begun:
        pieces = " Some TCP messages arrived in pieces (`virtual.split_share`)." if run.splits_messages else ""
        return [], [], f"No fault had been injected yet.{pieces}"
    needed = [one for one in begun if reruns and one.index in reruns.needed]
    harmless = [one for one in begun if reruns and one.index in reruns.not_needed]
    others = [one for one in begun if one not in needed and one not in harmless]
    active = [one for one in others if one.end_ns >= since_ns]
    earlier = [one for one in others if one.end_ns < since_ns]
    recent = [one for one in earlier if one.end_ns >= verified_ns] or earlier[-MOST_DESCRIBED:]
    sentences = []
    if needed:
        which = "this fault" if len(needed) == 1 else "any one of these faults"
        sentences.append(f"The violation disappears in a rerun without {which}: {_enumerated(needed, len(needed))}.")
    if harmless:
        sentences.append(f"Not needed{', each tried alone' * (len(harmless) > 1)}: {_kinds(harmless)}.")
    if active:
        sentences.append(f"Faults at that time: {_enumerated(active, MOST_DESCRIBED)}.")
    room = max(0, MOST_DESCRIBED - len(active))
    if recent:
        opening = "Earlier" if active or needed or harmless else "No fault was active. Earlier"
        sentences.append(f"{opening}: {_enumerated(recent[::-1], room)}.")
    return needed, [*active[:MOST_DESCRIBED], *recent[::-1][:room]], " ".join(sentences)


def _enumerated(faults: Sequence[InjectedFault], most: int) -> str:
    parts = [_lasted(one) for one in faults[:most]]
    return "; ".join([*parts, f"{'also ' * bool(parts)}{_kinds(faults[most:])}"] if faults[most:] else parts)


def _kinds(faults: Sequence[InjectedFault]) -> str:
    """``the kill, 2 × delay and the final power cut``"""
    names = [f"final {one.kind}".replace("power", "power cut") if one.index < 0 else one.label for one in faults]
    counts = {name: names.count(name) for name in names}
    return listed([f"the {name}" if count == 1 else f"{count} × {name}" for name, count in counts.items()])


def _lasted(fault: InjectedFault) -> str:
    if fault.kind in ("power", "kill", "action") or fault.start_ns == fault.end_ns:
        return f"{fault} at {seconds(fault.start_ns)}"
    return f"{fault} from {seconds(fault.start_ns)} to {seconds(fault.end_ns)}"
