"""Takes the stacks of the chosen lines, in further replays.

A stack is shown only if its replay has matched the run's system calls up to that point.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, islice, takewhile
from pathlib import Path

from msgspec.structs import replace

from harness.errors import HarnessFault, UserError
from harness.failures.explaining.clues import Clue
from harness.failures.explaining.evidence import CLIENTS, Evidence
from harness.failures.explaining.payloads import Payloads
from harness.failures.explaining.replayer import MAX_REPLAYS, Replayer
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import Subject
from harness.programs.virtual.runtimes.record import JVM
from harness.programs.virtual.stacks.stack import Stack
from harness.record.explanation import Frame
from harness.record.observations import Message
from harness.record.store import read_environment
from harness.text.lists import joined

MAX_STOPS = 16
"""For lines other than those of an outage. A tool takes about a tenth of a second for each."""
OTHER_KINDS = 3
MAX_SEARCHED_SENDS = 200


@dataclass
class Taken:
    stacks: dict[int, tuple[Stack, ...]] = field(default_factory=dict)
    """By the number of the observation."""
    problems: list[str] = field(default_factory=list)
    unread: list[str] = field(default_factory=list)
    """The programs that have no stacks."""
    others: Sequence[Message] = ()
    """Messages that are not shown. Their stacks tell the transport from the code that has decided to send."""

    def attach(self, clue: Clue) -> Clue:
        stacks = self.stacks.get(clue.stack_at or 0)
        return clue._replace(event=replace(clue.event, stack=stacks[0].frames())) if stacks else clue


def other_sends(scene: Scene, chosen: list[Clue]) -> list[Message]:
    """The first message between nodes of each of a few kinds, if any message is shown."""
    shown = [clue.about for clue in chosen if isinstance(clue.about, Message) and clue.stack_at]
    if not shown:
        return []
    earlier = takewhile(lambda one: one.number < shown[-1].number, scene.evidence.messages)
    between_nodes = (one for one in earlier if one.has_stack and one.peer != CLIENTS and one.time_ns >= 0)
    by_kind: dict[str, Message] = {}
    for message in islice(between_nodes, MAX_SEARCHED_SENDS):
        by_kind.setdefault(scene.payloads.kind(message), message)
    return list(by_kind.values())[:OTHER_KINDS]


def take_stacks(
    subject: Subject,
    evidence: Evidence,
    chosen: list[Clue],
    observed: Path,
    replayer: Replayer,
    others: Sequence[Message] = (),
) -> Taken:
    """``observed``: the exact replay that ``evidence`` comes from."""
    taken = Taken(others=others)
    has_jvm = any(one["runtime"] == JVM for one in read_environment(subject.run.directory).get("runtimes", {}).values())
    batches = list(_batches(subject, evidence, chosen))
    if batches and not has_jvm:  # only a JVM's thread dump changes the run
        batches = [list(dict.fromkeys(chain(*batches, (one.number for one in others))))]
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


def without_transport(clues: list[Clue], taken: Taken, payloads: Payloads) -> list[Clue]:
    """Code that sends several kinds of messages is the transport, and says nothing about why one was sent."""
    sends = [(clue.about, clue.event.stack) for clue in clues if isinstance(clue.about, Message)]
    sends += [(one, stacks[0].frames()) for one in taken.others if (stacks := taken.stacks.get(one.number))]
    kinds_at: dict[Hashable, set[str]] = defaultdict(set)
    for message, stack in sends:
        kinds_at[stack].add(payloads.kind(message))

    def trimmed(clue: Clue) -> Clue:
        if not isinstance(clue.about, Message):
            return clue
        own = clue.event.stack
        kind = payloads.kind(clue.about)
        others = [stack for one, stack in sends if one.peer != CLIENTS and payloads.kind(one) != kind]
        rest = min((without_shared_frames(own, other) for other in others), key=len, default=own)
        is_only_transport = len(kinds_at[own]) > 1 and not clue.event.is_key
        return clue._replace(event=replace(clue.event, stack=() if is_only_transport else rest))

    return list(map(trimmed, clues))


def without_shared_frames(stack: tuple[Frame, ...], other: tuple[Frame, ...]) -> tuple[Frame, ...]:
    """Without the innermost frames that both have. It stays whole if none of the user's own frames would be left."""
    shared = list(takewhile(lambda pair: pair[0] == pair[1], zip(stack, other, strict=False)))
    rest = stack[len(shared) :]
    return rest if any(frame.is_own for frame in rest) else stack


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
