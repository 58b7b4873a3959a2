"""What a replay for `torture explain` observes. The stand-ins report directly what the tracer reads from each call."""

import os
import sys
from collections.abc import Sequence
from itertools import groupby, islice
from types import FrameType
from typing import Any

from greenlet import getcurrent

from harness.programs.in_process.core.interpreter import HOST
from harness.programs.in_process.core.threads import Thread, program_frames
from harness.programs.virtual.kernel import tracee
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.observing.observer import Observer, inbox_of
from harness.programs.virtual.observing.stops import Stops
from harness.programs.virtual.observing.values import value_words
from harness.programs.virtual.questions import MAX_DEPTH, ProcessState, Stop, ThreadState
from harness.record.observations import MAX_CONTENT_BYTES, FailedCall, Message, Receipt

_FUTEX = NUMBERS["futex"]


class DirectObserver(Observer):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._woken_ns: dict[tracee.Thread, int] = {}

    def call_returns(self, thread: tracee.Thread, arguments: Sequence[int], result: object) -> None:
        now_ns = self._last_return_ns[thread.tid] = self._machine.scheduler.now
        if thread.syscall == _FUTEX:
            self._woken_ns.setdefault(thread, now_ns)
        else:
            self._woken_ns.pop(thread, None)

    def wrote_pipe(self, thread: Thread, data: bytes) -> int:
        """Returns the number of the observation, or 0."""
        if self._receipts is None or not self._log.watch.pipes:
            return 0
        content = data if len(data) <= MAX_CONTENT_BYTES else b""
        message = Message("", 0, len(data), self._log.preview(data, []), content=content, pid=thread.process.pid)
        message.thread = thread.tid
        is_main_thread = thread.tid == thread.process.pid  # a feeder's stack says nothing
        if thread in self._woken_ns and not is_main_thread:
            message.queued_for_ns = self._machine.scheduler.now - self._woken_ns[thread]
        return self._log.add(self._machine.name, message, thread if is_main_thread else None)

    def read_stream(self, thread: Thread, sock: TcpSocket, unread_bytes: int) -> None:
        for number in list(inbox_of(sock).take_read(unread_bytes)):
            self.add(Receipt(number, thread.process.pid, thread.tid), None)

    def call_failed(
        self, thread: Thread, operation: str, path: str, error: int, offset: int = 0, data: bytes = b""
    ) -> None:
        failed = FailedCall(operation, path, os.strerror(error))
        if data:
            failed.offset, failed.size, failed.words = offset, len(data), value_words(data)
        self.add(failed, thread)


class DirectStops(Stops):
    def at(self, number: int, threads: Sequence[Any], *, is_whole_node: bool = False) -> None:
        if number not in self._wanted:
            return
        by_process = groupby(threads, key=lambda thread: thread.process.pid)
        processes = tuple(ProcessState(pid, tuple(map(_state_of, own))) for pid, own in by_process)
        with HOST.activated():
            self.ask_harness(Stop(number, self._calls.count + len(self._calls.rows), processes, is_whole_node))
        if number == max(self._wanted):
            self.end_replay()

    def end_replay(self) -> None:
        with HOST.activated():
            super().end_replay()


def _state_of(thread: Thread) -> ThreadState:
    innermost: FrameType | None = sys._getframe() if thread.greenlet is getcurrent() else thread.greenlet.gr_frame
    frames = islice(program_frames(innermost), MAX_DEPTH)
    return ThreadState(
        thread.tid, (), tuple((one.f_code.co_name, one.f_code.co_filename, one.f_lineno) for one in frames)
    )
