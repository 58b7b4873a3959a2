"""DeferredSignals: a signal takes effect between two commands, so that it cannot change the outcome of one."""

import os
import signal
import threading
from types import FrameType
from typing import Any

from paxos_impl.library.safety.watchdog import frames_of_command

GRACE_S = 5.0
"""A command that runs this long after the signal ends with its process, as in a crash."""


class DeferredSignals:
    def __init__(self) -> None:
        self.pending: dict[int, threading.Timer] = {}
        self._handlers: dict[int, Any] = {}

    def __enter__(self) -> None:
        if threading.current_thread() is threading.main_thread():  # no other runs handlers
            for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
                if signal.getsignal(number) not in (signal.SIG_IGN, None):
                    self._handlers[number] = signal.signal(number, self._on_signal)

    def __exit__(self, *_: object) -> None:
        for number, handler in self._handlers.items():
            signal.signal(number, handler)
        for number, timer in self.pending.items():
            timer.cancel()
            if self._handlers[number] is signal.SIG_DFL:
                signal.raise_signal(number)

    def deliver(self, frame: FrameType | None = None) -> None:
        for number in list(self.pending):
            if self._handlers[number] is signal.SIG_DFL:
                raise SystemExit(128 + number)  # the node saves its state, and then dies of the signal
            self.pending.pop(number).cancel()
            self._handlers[number](number, frame)

    def _on_signal(self, number: int, frame: FrameType | None) -> None:
        if number in self.pending and frames_of_command(threading.get_ident()):
            try:
                self.deliver(frame)
            except BaseException:
                os._exit(0)  # the command could catch an exception
            return
        if number in self.pending:
            self.pending[number].cancel()
        timer = self.pending[number] = threading.Timer(GRACE_S, signal.pthread_kill, (threading.get_ident(), number))
        timer.daemon = True
        timer.start()
