"""Where the threads and goroutines of stuck nodes wait. Whatever also waited there when healthy is left out."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from harness.failures.explaining.clues import DIRECT, LIKELY, Clues
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.stuck import LATER_FACTOR, LONG_NS, add_long_calls
from harness.failures.explaining.subject import Subject
from harness.programs.virtual.stacks.jvm import MONITOR_ENTER
from harness.programs.virtual.stacks.stack import Origin, Stack, own_frames
from harness.record.explanation import Event, Frame
from harness.record.observations import PendingCall, Waits
from harness.text.plurals import count
from harness.text.times import span

MAX_GROUPS = 4
"""For each node."""
PLACE_FRAMES = 2
"""Stacks are at the same place if this many own frames are equal."""
USUAL_GROWTH = 1.5


class _Activity(NamedTuple):
    text: str
    is_blocking: bool = False
    """False for the ways in which idle code waits, too."""


_ACTIVITIES = {
    rf"sync\.\(\*(RW)?Mutex\)\.R?[lL]ock|pthread_(mutex|rwlock)_\w*lock|(Mutex|RwLock)::\w*contended|^{MONITOR_ENTER}$"
    r"|locks\.Reentrant.*\.lock": _Activity("waiting for a mutex", True),
    r"^net\.\(\*netFD\)\.connect|^(__libc_|__)?connect$|^sun\.nio\.ch\.\w+\.connect": _Activity("connecting", True),
    r"^runtime\.chansend": _Activity("waiting to send on a channel", True),
    r"^runtime\.chanrecv": _Activity("waiting to receive from a channel", True),
    r"^sync\.\(\*WaitGroup\)\.Wait": _Activity("waiting for a WaitGroup", True),
    r"^sync\.\(\*Cond\)\.Wait|pthread_cond_\w*wait|Condvar::wait|Object\.wait|ConditionObject\.await": _Activity(
        "waiting for a condition"
    ),
    r"^net\.\(\*netFD\)\.Write": _Activity("waiting to write to a socket", True),
    r"^net\.\(\*netFD\)\.Read": _Activity("waiting to read from a socket"),
    r"^net\.\(\*netFD\)\.accept": _Activity("waiting for a connection"),
    r"^runtime\.selectgo": _Activity("waiting in a select"),
    r"^time\.Sleep|Thread\.sleep": _Activity("sleeping"),
}
"""By the functions of the runtime that the own code has called."""


class _Waiter(NamedTuple):
    activity: _Activity
    frames: tuple[Frame, ...]
    noun: str
    call: PendingCall | None

    @property
    def place(self) -> tuple[str, tuple[Frame, ...]]:
        return self.activity.text, own_frames(self.frames)[:PLACE_FRAMES]


def add_waiting(subject: Subject, evidence: Evidence, stacks: Mapping[int, Sequence[Stack]], clues: Clues) -> None:
    """``stacks``: by the number of the observation. For a node without any, its blocked calls are listed instead."""
    healthy = {waits.node: waits for waits in evidence.waits if waits.time_ns < subject.stuck_ns}
    usual: Counter[object] = Counter()
    for waits in healthy.values():  # the nodes may have changed roles since
        usual |= Counter(waiter.place for waiter in _waiters(waits, stacks))
    for waits in evidence.waits:
        if waits.time_ns < subject.stuck_ns or not waits.is_running:
            continue
        groups: dict[object, list[_Waiter]] = {}
        for waiter in _waiters(waits, stacks):
            groups.setdefault(waiter.place, []).append(waiter)
        if not groups:
            add_long_calls(subject, waits, healthy.get(waits.node), clues)
        unusual = [same for place, same in groups.items() if not _is_about(len(same), usual[place])]
        unusual.sort(key=lambda same: (not same[0].activity.is_blocking, -len(same)))
        for position, same in enumerate(unusual[:MAX_GROUPS]):
            is_blocking = same[0].activity.is_blocking
            event = Event(subject.stuck_ns, waits.node, _sentence(same), stack=_common_frames(same), is_key=is_blocking)
            clues.add(DIRECT if is_blocking else LIKELY * LATER_FACTOR**position, event)


def _is_about(number: int, usual: int) -> bool:
    return usual > 0 and number <= USUAL_GROWTH * usual + 1


def _waiters(waits: Waits, stacks: Mapping[int, Sequence[Stack]]) -> Iterator[_Waiter]:
    calls = {call.thread: call for call in waits.calls}
    for stack in stacks.get(waits.number, ()):
        frames = stack.frames()
        if own_frames(frames):
            call = calls.get(stack.thread)
            yield _Waiter(_activity(stack, call), frames, "goroutine" if stack.is_goroutine else "thread", call)


def _activity(stack: Stack, call: PendingCall | None) -> _Activity:
    for callee in stack.calls:
        if callee.origin != Origin.GENERIC:
            break
        for pattern, activity in _ACTIVITIES.items():
            if re.search(pattern, callee.function):
                return activity
    if call is None:
        return _Activity("")
    is_blocking = call.age_ns >= LONG_NS and not call.has_timeout
    if call.call == "futex":
        return _Activity("waiting for a lock or condition", is_blocking)
    return _Activity(f"waiting in {call.call}", is_blocking)


def _sentence(same: list[_Waiter]) -> str:
    first = same[0]
    text = f"has {count(len(same), first.noun)} {first.activity.text or 'here'}"
    calls = [waiter.call for waiter in same if waiter.call]
    if len(calls) < len(same):  # the runtime knows no ages
        return text
    targets = {call.target for call in calls}
    if len(targets) == 1 and calls[0].target:
        text += f" on {calls[0].target}"
    if not any(call.has_timeout for call in calls):
        text += " without a timeout"
    longest = span(max(call.age_ns for call in calls))
    return f"{text}, for up to {longest}" if len(same) > 1 else f"{text}, for {longest}"


def _common_frames(same: list[_Waiter]) -> tuple[Frame, ...]:
    """The first one's stack, as far as all have the same own frames."""
    levels = zip(*(own_frames(waiter.frames) for waiter in same), strict=False)
    frames = same[0].frames
    own_at = (index for index, frame in enumerate(frames) if frame.is_own)
    for index, level in zip(own_at, levels, strict=False):
        if len(set(level)) > 1:
            return frames[:index]
    return frames
