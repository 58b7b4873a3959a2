"""Lets a thread that polls without sleeping take naps, as if it shared its processor (``virtual.busy_waits``).

A *poll* is a call that returns at once with nothing: a read without data, a ``select`` without events, or the yield of
a thread that keeps reading the clock. ``spin_traps.py`` reports the rounds of loops that make no call at all.
So is a call that reports the same events again, as for a socket that is always writable.

A thread that has only polled for a long time is a *poller*. It naps whenever it repeats a poll, each time for longer.
A nap ends early when a polled descriptor becomes ready or another thread of the process acts, so the poller reacts to
messages at once. Only its timeouts, and its view of other processes' memory, are late by up to ``LONGEST_NAP_NS``.
"""

import errno
import select
from collections import Counter
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field

from harness.programs.virtual.calls.polling import EPOLL_WAITS, awaited_events, polled_descriptors
from harness.programs.virtual.kernel.injected_code import NO_SHORTCUTS
from harness.programs.virtual.kernel.scheduler import CALL_NS
from harness.programs.virtual.kernel.streams import Stream
from harness.programs.virtual.kernel.tracee import Process, Thread, Waiting, signed
from harness.programs.virtual.kernel.x86_64 import NUMBERS

SAMPLED_EVERY = 32
"""Every so many calls, a thread is watched until it does some work. That is usually its next call."""
POLLS_OF_POLLER = 100
REPEATS_BEFORE_NAP = 2
SHORTEST_SLEEP_NS = 200_000
"""A call that waits for less, such as ``sleep(0)``, can be a poll."""
FIRST_NAP_NS = 1_000_000
LONGEST_NAP_NS = 20_000_000


def _numbers(names: str) -> frozenset[int]:
    return frozenset(NUMBERS[name] for name in names.split())


_READS = _numbers("read readv recvfrom recvmsg recvmmsg accept accept4")
_QUERIES = _numbers("poll ppoll select pselect6 wait4 clock_nanosleep sched_yield")
_EVENT_WAITS = _numbers("poll ppoll select pselect6") | EPOLL_WAITS
_WRITES = _numbers("write writev")
_SENDS = _WRITES | _numbers("sendto sendmsg")
_QUESTIONS = _numbers("getpeername getsockname fstat getrusage times clock_gettime sysinfo getrandom")
_BOOKKEEPING = _numbers("futex fcntl ioctl setsockopt getsockopt tgkill nanosleep")
"""Neither polls nor work. Runtimes make these calls to pass the processor between threads."""
_GO_IDLING = _BOOKKEEPING | _numbers("epoll_pwait sched_yield")
_FINAL_EVENTS = select.POLLHUP | select.POLLERR
_FUTEX = NUMBERS["futex"]
_YIELD = NUMBERS["sched_yield"]


@dataclass
class _Watch:
    polls: int = 0
    prints: int = 0
    repeats: Counter[tuple[int, ...]] = field(default_factory=Counter)
    """How often each poll was made since the last nap or work."""
    descriptors: dict[int, int] = field(default_factory=dict)
    """What these polls have asked for, as descriptor -> events."""
    nap_ns: int = FIRST_NAP_NS
    awaited: dict[int, int] | None = None
    """What the current call asks for, if it is one of ``_EVENT_WAITS`` and the watch began before it."""
    events: dict[tuple[int, ...], dict[int, int]] = field(default_factory=dict)
    """What each such call has last reported since the last work."""

    @property
    def is_poller(self) -> bool:
        return self.polls >= POLLS_OF_POLLER

    def add_poll(self, poll: tuple[int, ...], descriptors: dict[int, int]) -> bool:
        """Returns whether it repeats an earlier one."""
        self.polls += 1
        self.repeats[poll] += 1
        self.descriptors |= descriptors
        return self.repeats[poll] >= REPEATS_BEFORE_NAP

    def begin_round(self) -> None:
        self.repeats.clear()
        self.descriptors.clear()


class Pollers:
    def __init__(self) -> None:
        self._watches: dict[Thread, _Watch] = {}
        self._calls: Counter[Thread] = Counter()
        self._napping: dict[Process, list[Thread]] = {}

    def before_call(self, thread: Thread, arguments: tuple[int, int, int]) -> None:
        """The thread may have changed memory that another one polls.

        Pollers must not keep each other awake. Nor must Go's runtime, which reacts to each nap.
        """
        watch = self._watches.get(thread)
        follows_nap = thread.process.monitor is not None and thread.syscall in _GO_IDLING
        if not (watch and watch.is_poller) and not follows_nap:
            self._end_naps(thread.process)
        if watch and thread.syscall in _EVENT_WAITS:
            watch.awaited = {}
            with suppress(OSError):
                watch.awaited = awaited_events(thread, *arguments)

    def after_call(self, thread: Thread, arguments: tuple[int, ...], result: int | None, waited_ns: int) -> Waiting:
        """``result`` is None if the kernel has yet to execute the call."""
        self._calls[thread] += 1
        if thread not in self._watches and self._calls[thread] % SAMPLED_EVERY:
            return
        watch = self._watches.setdefault(thread, _Watch())
        fd = signed(arguments[0])
        has_slept = waited_ns >= SHORTEST_SLEEP_NS and thread.syscall != _YIELD
        if thread.syscall in _BOOKKEEPING:
            if watch.is_poller and thread.syscall == _FUTEX and (result or 0) > 0:
                # It has woken a lock's waiter, which must get the lock before the loop's next round does.
                yield from thread.machine.scheduler.delay(thread, CALL_NS, wakes_monitor=False)
        elif thread.syscall in _WRITES and not isinstance(thread.process.files.get(fd), Stream):
            _note_print(thread, watch)
        elif has_slept:
            self._note_work(thread, watch)
        elif thread.syscall in _EVENT_WAITS:
            yield from self._after_event_wait(thread, watch, result)
        elif not _changes_nothing(thread, result):
            yield from self._after_other_call(thread, watch, arguments, result)

    def _after_other_call(
        self, thread: Thread, watch: _Watch, arguments: tuple[int, ...], result: int | None
    ) -> Waiting:
        descriptors = _polled_in_vain(thread, arguments, result)
        if descriptors is None:
            self._note_work(thread, watch)
            return
        is_repeated = watch.add_poll((thread.syscall, *descriptors), descriptors)
        if thread.syscall in _READS and watch.polls > 1:
            thread.process.set_shortcuts(signed(arguments[0]), NO_SHORTCUTS)
        if watch.is_poller and (is_repeated or thread.syscall == _YIELD):
            yield from self._nap(thread, watch)

    def _after_event_wait(self, thread: Thread, watch: _Watch, result: int | None) -> Waiting:
        """An event is no work yet; the read or write that follows it is."""
        if watch.awaited is None:
            return
        ready = _ready_events(thread, watch.awaited)
        if thread.syscall in EPOLL_WAITS and not ready:  # the event, if any, was edge-triggered
            self._note_work(thread, watch)
            return
        poll = (thread.syscall, *watch.awaited)
        if watch.events.get(poll, ready) != ready:  # the loop must get through a whole round to handle the new event
            watch.begin_round()
        watch.events[poll] = ready
        is_repeated = watch.add_poll(poll, watch.awaited)
        if watch.is_poller and is_repeated:
            if ready and result is None and thread.notification is not None:
                thread.execute_call()  # after the nap, it might block
            yield from self._nap(thread, watch)

    def after_spin(self, thread: Thread) -> Waiting:
        watch = self._watches.setdefault(thread, _Watch())
        watch.polls = POLLS_OF_POLLER
        return self._nap(thread, watch)

    def _note_work(self, thread: Thread, watch: _Watch) -> None:
        if watch.is_poller:
            watch.begin_round()
            watch.events.clear()
            watch.nap_ns = FIRST_NAP_NS
            self._end_naps(thread.process)
        else:
            del self._watches[thread]

    def _end_naps(self, process: Process) -> None:
        for thread in self._napping.get(process, ()):
            process.machine.scheduler.wake(thread)

    def _nap(self, thread: Thread, watch: _Watch) -> Waiting:
        machine = thread.machine
        napping = self._napping.setdefault(thread.process, [])
        with ExitStack() as undo:
            napping.append(thread)
            undo.callback(napping.remove, thread)
            for fd, events in watch.descriptors.items():
                with suppress(OSError):  # it has been closed
                    _wake_when_ready(thread, fd, events, undo)
            machine.scheduler.block(thread, machine.monotonic() + watch.nap_ns)
            yield
        watch.begin_round()
        watch.nap_ns = min(2 * watch.nap_ns, LONGEST_NAP_NS)


def _changes_nothing(thread: Thread, result: int | None) -> bool:
    """In each round, some loops ask who a socket's peer is, or send their buffer even if it is empty."""
    is_empty_send = result == 0 and thread.syscall in _SENDS
    return is_empty_send or thread.syscall in _QUESTIONS


def _ready_events(thread: Thread, descriptors: dict[int, int]) -> dict[int, int]:
    ready = {}
    for fd, events in descriptors.items():
        with suppress(OSError), thread.process.borrowed(fd) as own_fd:
            if happened := _events_of(own_fd, events):
                ready[fd] = happened
    return ready


def _events_of(own_fd: int, events: int) -> int:
    poll = select.poll()
    poll.register(own_fd, events)
    return sum(happened for _, happened in poll.poll(0))


def _polled_in_vain(thread: Thread, arguments: tuple[int, ...], result: int | None) -> dict[int, int] | None:
    """If the call is a poll, return the descriptors and events for which it has looked."""
    if thread.syscall in _READS:
        if result is None and thread.notification is not None:
            result = thread.execute_call()
        return {signed(arguments[0]): select.POLLIN} if result in (0, -errno.EAGAIN) else None
    if thread.syscall in _QUERIES:
        with suppress(OSError):
            descriptors = polled_descriptors(thread, *arguments)
            return None if result or _is_any_ready(thread, descriptors) else descriptors
    return None


def _is_any_ready(thread: Thread, descriptors: dict[int, int]) -> bool:
    poll = select.poll()
    with ExitStack() as borrowed:
        for fd, events in descriptors.items():
            poll.register(borrowed.enter_context(thread.process.borrowed(fd)), events)
        return bool(poll.poll(0))


def _note_print(thread: Thread, watch: _Watch) -> None:
    """A loop may log each failed poll. But it may also be printing a backlog, so its naps stay shorter."""
    watch.nap_ns = min(watch.nap_ns, LONGEST_NAP_NS // 4)
    watch.prints += 1
    if watch.prints % SAMPLED_EVERY == 0:  # the polls may be reads that bypass the tracer
        for fd in list(thread.process.shortcuts):
            thread.process.set_shortcuts(fd, NO_SHORTCUTS)


def _wake_when_ready(thread: Thread, fd: int, events: int, undo: ExitStack) -> None:
    """An event that holds already, such as the end of a stream, would end every nap."""
    scheduler = thread.machine.scheduler
    own_fd = undo.enter_context(thread.process.borrowed(fd))
    happened = _events_of(own_fd, events)
    if not happened & _FINAL_EVENTS:
        scheduler.watch_descriptor(own_fd, events & ~happened | select.EPOLLET, lambda _: scheduler.wake(thread))
        undo.callback(scheduler.unwatch_descriptor, own_fd)
