"""Stand-ins for ``time`` and ``threading`` that run the clients' threads as greenlets on a virtual clock."""

import heapq
import itertools
import math
from contextlib import nullcontext
from types import SimpleNamespace

from greenlet import getcurrent, greenlet


class EventLoop:
    def __init__(self):
        self.now_ns = 10**12
        self._main = getcurrent()
        self._timers = []
        self._order = itertools.count()
        self._tasks = []
        self.time = SimpleNamespace(sleep=self.sleep, monotonic_ns=self.tick, monotonic=lambda: self.tick() / 1e9)
        self.threading = SimpleNamespace(
            Thread=lambda target, args=(), **_: Thread(self, target, args),
            Event=lambda: Event(self),
            Lock=nullcontext,
            stack_size=lambda size: None,
        )

    def tick(self):
        self.now_ns += 1
        return self.now_ns

    def call_later(self, delay_s, function):
        heapq.heappush(self._timers, (self.now_ns + math.ceil(delay_s * 1e9), next(self._order), function))

    def spawn(self, function):
        task = greenlet(function, self._main)
        self._tasks.append(task)
        self.call_later(0, task.switch)

    def suspend(self):
        self._main.switch()

    def sleep(self, seconds):
        self.call_later(seconds, getcurrent().switch)
        self.suspend()

    def run_for(self, duration_ns):
        until_ns = self.now_ns + duration_ns
        while self._timers and self._timers[0][0] <= until_ns:
            time_ns, _, function = heapq.heappop(self._timers)
            self.now_ns = max(self.now_ns, time_ns)
            function()
        self.now_ns = max(self.now_ns, until_ns)

    def close(self):
        for task in self._tasks:
            while task:  # a client survives an exception during an operation
                task.throw()


class Event:
    def __init__(self, loop):
        self._loop = loop
        self._is_set = False
        self._waiters = []

    def is_set(self):
        return self._is_set

    def clear(self):
        self._is_set = False

    def set(self):
        self._is_set = True
        for wake in self._waiters:
            self._loop.call_later(0, wake)

    def wait(self, timeout=None):
        task = getcurrent()

        def wake():
            if wake in self._waiters:
                self._waiters.remove(wake)
                task.switch()

        if not self._is_set:
            self._waiters.append(wake)
            if timeout is not None:
                self._loop.call_later(timeout, wake)
            self._loop.suspend()
        return self._is_set


class Thread:
    def __init__(self, loop, target, args):
        self._loop, self._target, self._args = loop, target, args
        self._done = Event(loop)
        self.join = self._done.wait

    def start(self):
        self._loop.spawn(self._run)

    def _run(self):
        self._target(*self._args)
        self._done.set()
