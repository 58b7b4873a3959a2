"""Takes the stacks of the chosen lines, in further replays.

A stack is shown only if its replay has matched the run's system calls up to that point.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from harness.backends.virtual.runtimes.record import JVM
from harness.backends.virtual.stacks.stack import Stack
from harness.errors import HarnessFault, UserError
from harness.failures.explaining.clues import Clue
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.payloads import Payloads
from harness.failures.explaining.replayer import MAX_REPLAYS, Replayer
from harness.failures.explaining.subject import Subject
from harness.record.observations import Message
from harness.record.store import read_environment
from harness.text.lists import joined

MAX_STOPS = 16
"""For lines other than those of an outage. A tool takes about a tenth of a second for each."""


@dataclass
class Taken:
    stacks: dict[int, tuple[Stack, ...]] = field(default_factory=dict)
    """By the number of the observation."""
    problems: list[str] = field(default_factory=list)
    unread: list[str] = field(default_factory=list)
    """The programs that have no stacks."""

    def attach(self, clue: Clue) -> Clue:
        stacks = self.stacks.get(clue.stack_at or 0)
        return clue._replace(event=replace(clue.event, stack=stacks[0].frames())) if stacks else clue


def take_stacks(subject: Subject, evidence: Evidence, chosen: list[Clue], observed: Path, replayer: Replayer) -> Taken:
    """``observed``: the exact replay that ``evidence`` comes from."""
    taken = Taken()
    has_jvm = any(one["runtime"] == JVM for one in read_environment(subject.run.directory).get("runtimes", {}).values())
    batches = list(_batches(subject, evidence, chosen))
    if batches and not has_jvm:  # only a JVM's thread dump changes the run
        batches = [[number for batch in batches for number in batch]]
    for batch in batches[: MAX_REPLAYS - replayer.count]:
        try:
            read, equal_calls = replayer.read_stacks(subject.watch()._replace(stacks=tuple(batch)), observed)
        except (HarnessFault, UserError) as error:
            taken.problems.append(f"Stacks are missing, because their replay failed: {error}")
            break
        exact = [one for one in read if one.calls <= equal_calls]
        for one in exact:
            taken.stacks[one.number] = taken.stacks.get(one.number, ()) + one.stacks
            taken.problems += one.problems
            taken.unread += one.unread
        if set(batch) - {one.number for one in exact}:
            taken.problems.append("Some stacks are left out, because their replay differed from the run before them.")
    if taken.unread and not any(taken.stacks.values()):
        programs = joined([f"`{name}`" for name in dict.fromkeys(taken.unread)])
        taken.problems.append(f"There are no stacks for {programs}; only Go, C, C++, Rust, Python and JVMs have them.")
    return taken


def without_shared_stacks(clues: list[Clue], payloads: Payloads) -> list[Clue]:
    """A place that sends several kinds of messages is the transport, and says nothing about why one was sent."""
    kinds_at: dict[Hashable, set[str]] = defaultdict(set)
    for clue in clues:
        if isinstance(clue.about, Message):
            kinds_at[clue.event.stack].add(payloads.kind(clue.about))
    shared = {stack for stack, kinds in kinds_at.items() if len(kinds) > 1}
    return [
        clue._replace(event=replace(clue.event, stack=())) if clue.event.stack in shared else clue for clue in clues
    ]


def _batches(subject: Subject, evidence: Evidence, chosen: list[Clue]) -> Iterator[list[int]]:
    """The numbers of the observations, for one moment at a time. The most important come first."""
    running = [waits for waits in evidence.waits if waits.is_running]
    stuck = [waits.number for waits in running if waits.time_ns >= subject.stuck_ns]
    healthy = [waits.number for waits in running if waits.time_ns < subject.stuck_ns]
    if stuck:
        yield from filter(None, (stuck, healthy))
    by_importance = sorted(chosen, key=lambda clue: (not clue.event.is_key, clue.event.lane != "disk", -clue.weight))
    numbers = dict.fromkeys(clue.stack_at for clue in by_importance if clue.stack_at)
    yield from ([number] for number in list(numbers)[:MAX_STOPS])
