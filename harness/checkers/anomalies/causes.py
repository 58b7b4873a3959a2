"""Describe the faults around a violation. A fault is called a cause only if a rerun without it passed."""

import re
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from harness.checkers.anomalies.mistake_kinds import BREAKS_CONNECTIONS, LEAVES_STATE_ALONE, LOSES_DATA, RESTARTS, Kind
from harness.checkers.recording import InjectedFault, Op, Recording
from harness.record.results import Reruns
from harness.record.rows import UNPLANNED
from harness.text.lists import joined
from harness.text.plurals import plural
from harness.text.times import instant, planned_span
from nemesis.faults import Fault, Trait, aftermath_ns, has_trait, kinds_with
from nemesis.wording.injected_faults import noun

CRASHES = kinds_with(Trait.RESTARTS | Trait.FAILS_DISK_CALLS, without=Trait.FILLS_DISK)
"""Faults that can destroy a write."""
ISOLATING = kinds_with(Trait.ISOLATES)
MAX_DESCRIBED = 5
"""Further faults are only counted, by kind."""
JUST_ENDED_NS = 1_000_000_000
"""For this long after a fault's effects, the system is probably still reacting to them."""
FAULT_NOTE = "fault_note"
"""The key of ``Causes.note`` in a violation's details."""
_OPENING = re.compile(
    r"(?<=\.) (No fault had been injected yet\.|The violation disappears in a rerun |Not needed[,:] "
    r"|Faults at that time: |No fault was active\. |Earlier: |A fault had ended only |A fault had ended, but )"
)
"""The ways in which the text of ``Causes`` begins in a stored sentence."""


class Causes(NamedTuple):
    needed: list[InjectedFault]
    """The faults without which a rerun passed."""
    nearby: list[InjectedFault]
    """The other faults that the text describes one by one."""
    text: str
    note: str
    """What ``text`` adds to a list of events that has the ``needed`` and ``nearby`` faults."""


def without_faults(sentence: str) -> str:
    """A violation's sentence without the ``Causes.text`` at its end."""
    for opening in _OPENING.finditer(sentence):
        before = sentence[: opening.start()]
        is_quoted = before.count("`") % 2 == 1
        if not is_quoted:
            return before
    return sentence


def describe(
    run: Recording,
    since_ns: int,
    until_ns: int,
    reruns: Reruns | None,
    verified_ns: int = 0,
    planned: Sequence[Fault] = (),
) -> Causes:
    """Describe the faults for a violation whose evidence spans ``since_ns`` to ``until_ns``.

    ``verified_ns``: when the system was last verified to work. Faults before that are listed only if none came later.
    ``planned``: the faults of the run's plan.
    """
    started = [fault for fault in run.faults if fault.start_ns <= until_ns]
    if not started:
        pieces = " Some TCP messages arrived in pieces (`virtual.split_share`)." if run.splits_messages else ""
        text = f"No fault had been injected yet.{pieces}"
        return Causes([], [], text, text)
    needed = [fault for fault in started if reruns and fault.index in reruns.needed]
    harmless = [fault for fault in started if reruns and fault.index in reruns.not_needed]
    others = distinct([fault for fault in started if fault not in needed and fault not in harmless])
    read_backs = {index for index, fault in enumerate(planned) if fault.params.get("recent")}
    others = [fault for fault in others if fault.index not in read_backs]
    active = [fault for fault in others if fault.end_ns >= since_ns]
    earlier = [fault for fault in others if fault.end_ns < since_ns]
    recent = [fault for fault in earlier if fault.end_ns >= verified_ns] or earlier[-MAX_DESCRIBED:]
    recent.reverse()  # the latest first
    sentences = []
    notes = []
    if needed:
        which = plural(len(needed), "this fault", "any one of these faults")
        sentences.append(f"The violation disappears in a rerun without {which}: {_describe_each(needed, len(needed))}.")
        marked = plural(len(needed), "the fault", "any one of the faults")
        notes.append(f"The violation disappears in a rerun without {marked} marked as needed.")
    if harmless:
        label = "Not needed, each tried alone" if len(harmless) > 1 else "Not needed"
        sentences.append(f"{label}: {_count_by_kind(harmless)}.")
        notes.append(sentences[-1])
    if active:
        sentences.append(f"Faults at that time: {_describe_each(active, MAX_DESCRIBED)}.")
    spare = max(0, MAX_DESCRIBED - len(active))
    if not (active or needed or harmless):
        just_ended = _just_ended(earlier, planned, since_ns)
        sentences.append(just_ended or "No fault was active.")
        notes.append(just_ended or "No fault was active at that time.")
    if recent:
        sentences.append(f"Earlier: {_describe_each(recent, spare)}.")
    if unlisted := active[MAX_DESCRIBED:] + recent[spare:]:
        notes.append(f"Other faults: {_count_by_kind(unlisted)}.")
    return Causes(needed, active[:MAX_DESCRIBED] + recent[:spare], " ".join(sentences), " ".join(notes))


def distinct(faults: Sequence[InjectedFault]) -> list[InjectedFault]:
    """Two scenarios of a plan may inject the same fault at the same time. Keeps the first of them."""
    by_text: dict[str, InjectedFault] = {}
    for fault in faults:
        by_text.setdefault(with_times(fault), fault)
    return list(by_text.values())


def between(faults: Sequence[InjectedFault], mistake: str, blamed: Op, wrong: Op) -> InjectedFault | None:
    """The first fault from the blamed call to the wrong result, of the sort that is likeliest to cause this mistake."""
    harmful = [fault for fault in faults if fault.kind not in LEAVES_STATE_ALONE and fault.start_ns <= wrong.time_ns]
    harmful = [fault for fault in harmful if fault.kind != "delay" or fault.start_ns > 0]  # that is a run's background
    at_its_requests = [fault for fault in harmful if fault.key == blamed.key and fault.end_ns >= blamed.start_ns]
    if at_its_requests:
        return at_its_requests[0]
    later = [fault for fault in harmful if fault.start_ns >= blamed.start_ns]
    lasting = [fault for fault in harmful if fault.end_ns >= blamed.start_ns and fault.kind not in RESTARTS]
    restarts = [fault for fault in later if fault.kind in RESTARTS]
    during = [fault for fault in (*later, *lasting) if fault.start_ns < blamed.time_ns]
    during.sort(key=lambda fault: fault.kind not in BREAKS_CONNECTIONS)
    if mistake == Kind.RACE:
        return None
    if mistake == Kind.REUSED_ID:
        return next(iter(restarts), None)
    if mistake == Kind.STALE:
        cutting_off = [fault for fault in harmful if fault.kind in ISOLATING and overlaps(fault, wrong)]
        cutting_off.sort(key=lambda fault: wrong.node in fault.nodes)
        since_blamed = [fault for fault in harmful if fault.end_ns >= blamed.start_ns]
        return next(reversed(cutting_off or since_blamed), None)
    likeliest = [fault for fault in later if fault.kind in LOSES_DATA] if mistake == Kind.LOST else during
    return next(iter(likeliest or restarts or later or lasting), None)


def overlaps(fault: InjectedFault, op: Op) -> bool:
    return fault.start_ns <= op.time_ns and fault.end_ns >= op.start_ns


def _just_ended(ended: Sequence[InjectedFault], planned: Sequence[Fault], since_ns: int) -> str:
    """A sentence about the fault whose effects lasted longest; empty if they were over well before ``since_ns``."""

    def over_ns(fault: InjectedFault) -> int:
        if fault.index in range(len(planned)):
            return fault.end_ns + aftermath_ns(planned[fault.index])
        return fault.end_ns

    last = max(ended, key=over_ns)
    if since_ns - over_ns(last) > JUST_ENDED_NS:
        return ""
    if over_ns(last) > last.end_ns:
        delayed = "a sync" if last.kind == "slow_sync" else "a message"
        return f"A fault had ended, but {delayed} that it delayed could take until {instant(over_ns(last))}."
    return f"A fault had ended only {planned_span(since_ns - last.end_ns)} before."


def _describe_each(faults: Sequence[InjectedFault], limit: int) -> str:
    """Describe up to ``limit`` faults with their times, and count the rest."""
    parts = [with_times(fault) for fault in faults[:limit]]
    if len(faults) > limit:
        rest = _count_by_kind(faults[limit:], described=faults[:limit])
        parts.append(f"also {rest}" if parts else rest)
    return "; ".join(parts)


def _count_by_kind(faults: Sequence[InjectedFault], described: Sequence[InjectedFault] = ()) -> str:
    """For example, ``the kill, 2 × delay and the final power cut``; ``another kill`` if one is ``described``."""
    repeated = set(map(_kind_name, described))
    parts = []
    for name, count in Counter(map(_kind_name, faults)).items():
        article = "another" if name in repeated else "the"
        parts.append(f"{article} {name}" if count == 1 else f"{count} × {name}")
    return joined(parts)


def _kind_name(fault: InjectedFault) -> str:
    is_final = fault.index == UNPLANNED
    name = fault.label if fault.action else noun(fault.kind)
    return f"final {name}" if is_final else name


def with_times(fault: InjectedFault) -> str:
    if has_trait(fault.kind, Trait.CRASHES | Trait.RUNS_ACTION) or fault.start_ns == fault.end_ns:
        return f"{fault} at {instant(fault.start_ns)}"
    return f"{fault} from {instant(fault.start_ns)} to {instant(fault.end_ns)}"
