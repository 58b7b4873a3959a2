"""Measures each step of a node: the memory that it needs, or its processor time.

Both see what no count of statements does, the work inside one C call. The unit of time is a fixed piece of work that
runs between the steps, so a slow or busy machine affects both alike.
"""

import inspect
import time
import tracemalloc
from collections.abc import Callable
from functools import partial
from typing import Any

from paxos_impl.node import Node

STEPS_PER_REFERENCE = 32


class StepMeter:
    def __init__(self) -> None:
        self.measures_memory = True
        """If false, it measures time. Measuring memory is too slow to do both."""
        self.allocated_bytes = 0
        """The sum, over all steps, of the most new memory that the step held at once."""
        self._in_step = False
        self._timed_steps = 0
        self._nodes_ns = 0
        self._reference_ns = 0
        self._references = 0

    def start(self) -> None:
        """Wrap the methods of ``Node`` for good, so use this only in a process of its own."""
        for name, method in list(vars(Node).items()):
            if inspect.isfunction(method) and not name.startswith("_"):
                setattr(Node, name, self._measured(method))

    @property
    def relative_time(self) -> float:
        return self._nodes_ns * self._references / max(1, self._reference_ns)

    def _measured(self, method: Callable[..., Any]) -> Callable[..., Any]:
        def step(*arguments: Any, **options: Any) -> Any:
            # A closure here would allocate in nested steps too, and so charge a node for calling its own methods.
            if self._in_step:
                return method(*arguments, **options)
            self._in_step = True
            measure = self._with_memory if self.measures_memory else self._with_time
            try:
                return measure(partial(method, *arguments, **options))
            finally:
                self._in_step = False

        return step

    def _with_memory(self, step: Callable[[], Any]) -> Any:
        tracemalloc.start()
        try:
            return step()
        finally:
            _, peak = tracemalloc.get_traced_memory()
            tracemalloc.stop()
            self.allocated_bytes += peak

    def _with_time(self, step: Callable[[], Any]) -> Any:
        if self._timed_steps % STEPS_PER_REFERENCE == 0:
            self._time_reference()
        self._timed_steps += 1
        began_ns = time.thread_time_ns()
        result = step()
        self._nodes_ns += time.thread_time_ns() - began_ns
        return result

    def _time_reference(self) -> None:
        began_ns = time.thread_time_ns()
        table = {}
        for number in range(200):
            table[str(number)] = divmod(number, 7)
        self._reference_ns += time.thread_time_ns() - began_ns
        self._references += 1
