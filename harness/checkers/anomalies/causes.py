"""Picks the faults that most likely led to a violation, by their time, their targets and how much they disturb.

The choice is a heuristic, so the sentences only state what happened when. ``torture shrink`` shows which faults are needed.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from harness.checkers.anomalies.missed_writes import accesses
from harness.checkers.recording import InjectedFault, Op, Recording, seconds

CRASHES = {"wipe": 3, "corrupt": 3, "power": 3, "sync_error": 2, "io_error": 2, "kill": 1, "terminate": 1, "upgrade": 1}
"""Faults that can destroy a write, by how likely they are to."""
SEPARATES = ("partition", "pause")
UNCLEAR = "No single fault explains it"
RECENT_NS = 2_000_000_000
"""The effects of a fault often show only while the cluster recovers from it."""


def leader_at(run: Recording, time_ns: int) -> str | None:
    return next((node for since_ns, node in reversed(run.leaders) if since_ns <= time_ns), None)


def of_lost_write(run: Recording, write: Op, since_ns: int, read: Op) -> tuple[list[InjectedFault], str]:
    """The faults that explain why a write that was there at ``since_ns`` was gone for ``read``, and a sentence."""
    holders = [node for node in (write.node, leader_at(run, write.start_ns)) if node]
    overlapping = [one for one in run.faults if one.start_ns <= read.time_ns and one.end_ns >= write.start_ns]
    separations = [one for one in overlapping if one.kind in SEPARATES]
    during = [one for one in separations if one.start_ns <= write.time_ns]
    cut_off = [one for one in during if any(map(one.hit, holders))]
    later = [one for one in overlapping if one.kind in CRASHES and one.start_ns >= since_ns]
    if cut_off:  # the write never left its side, so a crash after the heal is innocent
        later = [one for one in later if one.start_ns <= max(cut.end_ns for cut in cut_off)]
    survivor_ns = _next_survivor_ns(run, write, read)
    deposing = [one for one in separations if one.start_ns >= since_ns and any(map(one.hit, holders))]
    suspects = (
        [one for one in later if one.start_ns <= survivor_ns]
        or [one for one in deposing if one.start_ns <= survivor_ns and not cut_off]
        or (later if cut_off else [])
    )
    if later and not suspects:
        return (
            [],
            f"{UNCLEAR}: {_lasted(max(later, key=lambda one: CRASHES[one.kind]))}, but newer writes survived that.",
        )
    if not suspects:
        until_ns = max((one.end_ns for one in cut_off), default=read.time_ns)
        return around(run, holders, write.start_ns, min(until_ns, read.time_ns), cut_off)
    fault = max(
        suspects, key=lambda one: (CRASHES.get(one.kind, 0), one.everywhere, any(map(one.hit, holders)), -one.start_ns)
    )
    if not cut_off and not fault.everywhere:  # the reader may have missed the write, and then taken over
        cut_off = [one for one in during if one.hit(read.node)]
    delay_s = max(0, fault.start_ns - write.time_ns) / 1e9
    wrote = any(one.writes for one in accesses(write))
    after = "the write was sent" if write.type != "ok" else "the acknowledgement" if wrote else "the earlier read"
    text = f"{_capital(fault)} {delay_s:.{2 if delay_s >= 0.01 else 3}f} s after {after}"
    return [fault, *cut_off[:1]], text + "".join(f"; {_lasted(one)}" for one in cut_off[:1]) + "."


def _next_survivor_ns(run: Recording, write: Op, read: Op) -> int:
    """When the first later write was acknowledged that the reader's node still had, on any key.

    A system loses the newest part of its log. So a fault after that time is unlikely to have destroyed the older write, however
    long it took until somebody read its key.
    """
    # Reads just before ``read`` count too, unless a fault lies between.
    since_ns = max([write.time_ns, *(one.start_ns for one in run.faults if one.start_ns <= read.start_ns)])
    kept: set[tuple[str, Any]] = set()
    for op in run.history:
        if op.node == read.node and op.start_ns >= since_ns:
            for one in (one for one in accesses(op) if not one.writes):
                kept.update((one.key, value) for value in (one.value if isinstance(one.value, tuple) else [one.value]))
    later = (op for op in run.history if op.type == "ok" and op.start_ns > write.time_ns)
    survivors = (op for op in later if any(one.writes and (one.key, one.value) in kept for one in accesses(op)))
    return next((op.time_ns for op in survivors), read.time_ns)


def around(
    run: Recording, nodes: Sequence[str], since_ns: int, until_ns: int, preferred: Sequence[InjectedFault] = ()
) -> tuple[list[InjectedFault], str]:
    """The one or two most disruptive faults in or shortly before this time, and a sentence."""

    def weight(fault: InjectedFault) -> tuple[bool, bool, bool, bool, int]:
        involved = not nodes or any(map(fault.hit, nodes))
        severe = fault.kind in CRASHES or fault.kind in SEPARATES
        return fault in preferred, involved and severe, severe, involved, min(fault.end_ns, until_ns)

    begun = [one for one in run.faults if one.start_ns <= until_ns]
    if not begun:
        return [], "No fault had been injected yet."
    if near := sorted((one for one in begun if one.end_ns >= since_ns), key=weight, reverse=True):
        chosen = [near[0], *(one for one in near[1:2] if weight(one)[2])]
        text = "; ".join(_lasted(one) for one in chosen)
        return chosen, f"{_capital(text)}."
    recent = [one for one in begun if one.end_ns >= since_ns - RECENT_NS]
    last = max(recent or begun, key=weight)
    return (
        [last] if recent else [],
        f"No fault was active; earlier, {_lasted(last)}.",
    )


def _lasted(fault: InjectedFault) -> str:
    if fault.kind in CRASHES:
        return f"{fault} at {seconds(fault.start_ns)}"
    return f"{fault} from {seconds(fault.start_ns)} to {seconds(fault.end_ns)}"


def _capital(words: object) -> str:
    """Node names keep their case."""
    text = str(words)
    return text[0].upper() + text[1:] if text.partition(" ")[0] in ("all", "the", "some") else text
