"""Finds the functions of ``paxos_impl`` that allocate memory. It is slow, so it runs only to explain a regression.

Library code counts for the function that called it. Callbacks into the harness count for nothing.
"""

import sys
import tracemalloc
from collections import Counter
from types import FrameType
from typing import Any

from harness.paxos.meters.calls import ROOT, SYSTEM, name_of

_HARNESS = (f"{ROOT}harness/", f"{ROOT}nemesis/")


class AllocationTracer:
    """Tracing allocates too, so only the difference between two revisions has a meaning."""

    def __init__(self) -> None:
        self.allocated_bytes: Counter[str] = Counter()
        """For each function, how far the memory in use rose between two calls or returns."""
        self._owners = [""]
        """For each traced frame, the function that it counts for; "" in the harness."""
        self._in_use = 0

    def start(self) -> None:
        tracemalloc.start()
        sys.settrace(self._on_call)

    def stop(self) -> None:
        sys.settrace(None)
        tracemalloc.stop()

    def _on_call(self, frame: FrameType, _event: str, _argument: Any) -> Any:
        file = frame.f_code.co_filename
        caller = self._owners[-1]
        if file.startswith(SYSTEM):
            owner = name_of(frame.f_code, file)
        elif caller:
            owner = "" if file.startswith(_HARNESS) else caller
        else:
            return None
        self._owners.append(owner)
        frame.f_trace_lines = False
        self._charge(caller)
        return self._on_event

    def _on_event(self, _frame: FrameType, event: str, _argument: Any) -> Any:
        if event == "return":
            self._charge(self._owners.pop())
        return self._on_event

    def _charge(self, owner: str) -> None:
        if owner:
            _, peak = tracemalloc.get_traced_memory()
            self.allocated_bytes[owner] += max(0, peak - self._in_use)
        self._in_use, _ = tracemalloc.get_traced_memory()
        tracemalloc.reset_peak()
