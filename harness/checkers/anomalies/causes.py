"""Picks the faults that most likely led to a violation, by their time, their targets and how much they disturb.

The choice is a heuristic, so the sentences only state what happened when. ``torture shrink`` shows which faults are needed.
"""

from __future__ import annotations

from collections.abc import Sequence

from harness.checkers.recording import InjectedFault, Op, Recording, seconds

CRASHES = {"wipe": 3, "corrupt": 3, "power": 3, "sync_error": 2, "kill": 1, "terminate": 1, "upgrade": 1}
"""Faults that can destroy a write, by how likely they are to."""
SEPARATES = ("partition", "pause")
RECENT_NS = 2_000_000_000
"""The effects of a fault often show only while the cluster recovers from it."""


def leader_at(run: Recording, time_ns: int) -> str | None:
    return next((node for since_ns, node in reversed(run.leaders) if since_ns <= time_ns), None)


def of_lost_write(run: Recording, write: Op, since_ns: int, read: Op) -> tuple[list[InjectedFault], str]:
    """The faults that explain why a write that was there at ``since_ns`` was gone for ``read``, and a sentence."""
    until_ns = read.time_ns
    holders = (write.node, leader_at(run, write.start_ns))
    overlapping = [one for one in run.faults if one.start_ns <= until_ns and one.end_ns >= write.start_ns]
    cut_off = [
        one
        for one in overlapping
        if one.kind in SEPARATES and one.start_ns <= write.time_ns and any(node and one.hit(node) for node in holders)
    ]
    crashes = [one for one in overlapping if one.kind in CRASHES and one.start_ns >= since_ns]
    if cut_off:  # the write never left its side, so a crash after the heal is innocent
        until_ns = min(until_ns, max(one.end_ns for one in cut_off))
        crashes = [one for one in crashes if one.start_ns <= until_ns]
    if not crashes:
        return around(run, [node for node in holders if node], write.start_ns, until_ns, cut_off)
    crash = max(crashes, key=lambda one: (CRASHES[one.kind], len(one.nodes), one.hit(write.node), -one.start_ns))
    if not cut_off and not crash.everywhere:  # the reader may have missed the write, and then taken over
        lagging = (one for one in overlapping if one.kind in SEPARATES and one.start_ns <= write.time_ns)
        cut_off = [one for one in lagging if one.hit(read.node)]
    delay_s = max(0, crash.start_ns - write.time_ns) / 1e9
    after = "the acknowledgement" if write.type == "ok" and write.f != "read" else "that"
    text = f"{_capital(crash)} {delay_s:.{2 if delay_s >= 0.01 else 3}f} s after {after}"
    return [crash, *cut_off[:1]], text + "".join(f"; {_lasted(one)}" for one in cut_off[:1]) + "."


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
