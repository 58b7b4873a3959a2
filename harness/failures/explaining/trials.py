"""Weighs the suspects of an explanation by running the plan without them.

A fault without which the failure does not recur is shown, but never called necessary; ``needed_faults.py`` says why.
"""

from collections.abc import Collection, Sequence
from contextlib import suppress

import msgspec
from msgspec.structs import replace

from harness.failures.explaining.clues import CERTAIN, DIRECT
from harness.failures.explaining.faults import Suspect
from harness.failures.explaining.replayer import Replayer
from harness.failures.explaining.selection import SHOWN_WEIGHT
from harness.failures.explaining.subject import Subject
from harness.failures.reproducing.needed_faults import FaultTrials
from harness.failures.reproducing.shrinking.excerpt import start_ns
from harness.programs.virtual.kernel.call_log import count_rows
from harness.record.results import RERUNS, SHRUNK_RUN, Reruns
from harness.record.rows import UNPLANNED
from nemesis.faults.verify import VERIFY
from nemesis.plan import SECOND, Plan

MAX_TRIALS = 8
BUDGET_CALLS = 150_000
"""The system calls of all trials together. A limit in seconds would make the explanation differ from time to time."""
SAME_TIME_NS = 2 * SECOND
"""A similar failure counts as the same if it shows at most this much later."""


def is_shrunk(subject: Subject) -> bool:
    return subject.run.directory.name == SHRUNK_RUN or subject.plan.reproducer is not None


def tested(subject: Subject, suspects: Sequence[Suspect], replayer: Replayer) -> list[Suspect]:
    """The suspects, with the weights that reruns have established."""
    if is_shrunk(subject):
        return [one._replace(weight=CERTAIN) if one.fault.index != UNPLANNED else one for one in suspects]
    needed, harmless = _earlier_reruns(subject)
    calls = count_rows(subject.run.directory) * _trial_ns(subject) // max(1, subject.plan.duration_ns)
    affordable = min(MAX_TRIALS, BUDGET_CALLS // max(1, calls))
    if not needed and not harmless and affordable > 1:  # one trial seldom settles anything
        needed, harmless = _run_trials(subject, suspects, replayer, affordable)
    result = []
    for suspect in suspects:
        if suspect.fault.index in needed:
            result.append(suspect._replace(weight=max(suspect.weight, DIRECT)))
        elif suspect.fault.index in harmless and not suspect.has_effect:
            result.append(suspect._replace(weight=0, is_harmless=True))
        else:
            result.append(suspect)
    return result


def _trial_ns(subject: Subject) -> int:
    """The length of a trial's load. An outage counts only after a long wait, so its trials are not shortened."""
    if subject.is_outage or subject.plan.calls:
        return subject.plan.duration_ns
    return min(subject.plan.duration_ns, subject.until_ns + SAME_TIME_NS)


def _earlier_reruns(subject: Subject) -> tuple[set[int], set[int]]:
    with suppress(OSError, msgspec.DecodeError):
        reruns = msgspec.json.decode((subject.run.directory / RERUNS).read_bytes(), type=Reruns)
        if reruns.rule == subject.violation.rule:
            return set(reruns.needed), set(reruns.not_needed)
    return set(), set()


def _run_trials(
    subject: Subject, suspects: Sequence[Suspect], replayer: Replayer, most: int
) -> tuple[set[int], set[int]]:
    """The indexes of the faults without which the failure did not recur, and of those without which it did."""
    doubtful = [one for one in suspects if not one.has_effect]
    if any(fault.scenario for fault in subject.plan.faults):
        # A generated run is so long that it takes another course without any of its earlier faults.
        doubtful = [one for one in doubtful if one.fault.end_ns >= subject.since_ns]
    unlikely = [one.fault.index for one in doubtful if one.weight < SHOWN_WEIGHT]
    likely = [one.fault.index for one in reversed(doubtful) if one.weight >= SHOWN_WEIGHT]

    def recurs_without(group: Sequence[int]) -> bool | None:
        return replayer.fails_again(plan_without(subject, {*trials.harmless, *group}), subject, SAME_TIME_NS)

    trials = FaultTrials(recurs_without, most)
    trials.run([likely, unlikely])
    return set(trials.needed), set(trials.harmless)


def plan_without(subject: Subject, indexes: Collection[int]) -> Plan:
    """The faults that began after the failure go too, since they could only cause another one."""
    later = {fault.index for fault in subject.run.faults if fault.start_ns > subject.until_ns}
    duration_ns = _trial_ns(subject)
    is_cut = duration_ns < subject.plan.duration_ns
    kept = [
        fault
        for index, fault in enumerate(subject.plan.faults)
        if fault.kind == VERIFY or (index not in indexes and index not in later)
    ]
    if is_cut:
        kept = [fault for fault in kept if start_ns(fault) <= subject.until_ns]
    has_final_cut = subject.plan.final_power_cut and UNPLANNED not in {*indexes, *later}
    return replace(subject.plan, faults=tuple(kept), duration_ns=duration_ns, final_power_cut=has_final_cut)


def passes_without(subject: Subject, replayer: Replayer, index: int) -> bool:
    return replayer.fails_again(plan_without(subject, [index]), subject, SAME_TIME_NS) is False
