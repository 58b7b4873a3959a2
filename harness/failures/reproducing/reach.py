"""Whether a variation has reached what the failing run reached. Shrinking, retests and bisections all ask this.

Each fault must have begun, and must have been ended by its ``until`` event if the failing run's was (``waits.py``). A
fix may rightly prevent that event, in two ways that a run can show:

* The faults have left no quorum, so only a bug could make the event happen. A slower bug looks the same, so the caller
  must first have waited much longer (``variations.py``).
* The event came only with the failure, such as a second quorum in one instance. Now the others have gone on to newer
  instances without it, so no wait would bring it.

A variation may repeat the plan's episodes. It then counts if half of the repetitions have reached everything.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from harness.failures.reproducing.runner import Attempt, Begun
from harness.failures.reproducing.waits import when_it_came
from nemesis.faults import KINDS, Fault, Trait
from nemesis.faults.verify import VERIFY
from nemesis.plan import Plan
from nemesis.plan.reproducer import BEFORE_FAILURE, NEVER, Wait
from nemesis.scheduling.missed_events import LOAD_ENDED, OTHERS_WENT_ON
from nemesis.triggers import FAILOVER, FAULT, SERVED, event_of
from nemesis.triggers.printed_steps import OF_MESSAGES, STEP, is_step


class Miss(NamedTuple):
    fault: int
    what: str
    needs_time: bool = False
    """Whether it may have been reached with longer waits."""
    lacked_quorum: bool = False
    """Whether it is an event that needs a quorum, and the faults had left none."""


class Reach(NamedTuple):
    misses: tuple[Miss, ...] = ()
    """Empty if the variation counts."""
    excused: tuple[str, ...] = ()
    """The events that a fix may have prevented, each with the reason."""

    def missed(self) -> list[str]:
        """A fault that has only waited for a missed one is not listed."""
        later = (miss.what for miss in self.misses[1:] if not miss.what.startswith(f"`{FAULT}"))
        return list(dict.fromkeys([*(miss.what for miss in self.misses[:1]), *later]))


def reach_of(
    stored: Plan,
    variation: Plan,
    attempt: Attempt,
    waits: Sequence[Wait],
    *,
    optional: Collection[int] = (),
    excuses_lost_quorum: bool = True,
) -> Reach:
    """``optional``: the indexes of faults that need not begin."""
    misses, excused = [], []
    over_at: dict[int, int] = {}  # an episode -> the stage after which nothing more is needed
    for miss, excuse in _missed_ends(variation, attempt, waits, excuses_lost_quorum):
        fault = variation.faults[miss.fault]
        if excuse:
            excused.append(f"`{fault.until}`, because {excuse}")
            over_at[fault.episode] = min(fault.stage, over_at.get(fault.episode, fault.stage))
        else:
            misses.append(miss)
    for index in missed_faults(variation, attempt):
        fault = variation.faults[index]
        follows_excused = fault.episode and fault.stage > over_at.get(fault.episode, fault.stage)
        if index not in optional and not follows_excused:
            misses.append(_missed_start(fault, index, attempt))
    if _has_enough_repetitions(stored, variation, misses):
        return Reach((), tuple(dict.fromkeys(excused)))
    return Reach(tuple(sorted(misses)))


def missed_faults(plan: Plan, attempt: Attempt) -> list[int]:
    """The indexes of the faults whose sites the run did not reach."""
    return [index for index, fault in enumerate(plan.faults) if not _was_reached(fault, index, attempt)]


def _was_reached(fault: Fault, index: int, attempt: Attempt) -> bool:
    if fault.kind == VERIFY:
        return True
    if index not in attempt.begun:
        return False
    # A failing disk tests nothing until the node uses it, and neither does an action that the system refuses,
    # or an interleaving whose places do not run.
    kind = KINDS[fault.kind]
    interleaves = kind.has(Trait.HOLDS_THREADS) and kind.has(Trait.BACKGROUND)
    needs_effect = kind.device == "disk" or kind.has(Trait.RUNS_ACTION) or interleaves
    return attempt.begun[index].landed or not needs_effect


def _missed_start(fault: Fault, index: int, attempt: Attempt) -> Miss:
    event = event_of(fault.trigger)
    if index in attempt.begun or not event:
        return Miss(index, f"an effect of fault {index}, {fault.params.get('name', fault.kind)}")
    return Miss(index, f"`{event}`", needs_time=is_step(event))


def _missed_ends(
    plan: Plan, attempt: Attempt, waits: Sequence[Wait], excuses_lost_quorum: bool
) -> Iterator[tuple[Miss, str]]:
    """Each needed event that did not come, with its excuse or ""."""
    for index, begun in attempt.begun.items():
        if not begun.missed_until:
            continue
        fault = plan.faults[index]
        came = when_it_came(fault, waits)
        if came == NEVER:
            continue
        has_passed = begun.missed_until == OTHERS_WENT_ON
        lacked_quorum = begun.lacked_quorum and _needs_quorum(event_of(fault.until))
        miss = Miss(index, f"`{fault.until}`, which should end the {fault.kind}", not has_passed, lacked_quorum)
        if has_passed and came != BEFORE_FAILURE:
            yield miss, OTHERS_WENT_ON
        elif lacked_quorum and excuses_lost_quorum and not _was_cut_short(fault, begun):
            yield miss, "the faults left no quorum"
        else:
            yield miss, ""


def _needs_quorum(event: str) -> bool:
    return event in (SERVED, FAILOVER) or (is_step(event) and event.removeprefix(STEP) not in OF_MESSAGES)


def _was_cut_short(fault: Fault, begun: Begun) -> bool:
    """An episode may have begun just before the end of the load. Other faults begin at about the planned time."""
    return bool(fault.episode) and begun.missed_until == LOAD_ENDED


def _has_enough_repetitions(stored: Plan, variation: Plan, misses: Sequence[Miss]) -> bool:
    missed = [variation.faults[miss.fault].episode for miss in misses]
    if not missed:
        return True
    if 0 in missed:  # that fault belongs to all repetitions
        return False
    length = max(fault.episode for fault in stored.faults)
    repetitions = {(fault.episode - 1) // length for fault in variation.faults if fault.episode}
    incomplete = {(episode - 1) // length for episode in missed}
    return 2 * len(incomplete) <= len(repetitions)
