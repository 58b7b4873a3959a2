"""Finds the place of a loop.

An endless loop is a finding, which needs the same place in every run, so it is stepped through. Where that cannot find
the system's own code, and for a busy loop, which must go on undisturbed, the harness reads the thread's stack.
"""

import os
from collections import Counter
from contextlib import suppress

from harness.programs.virtual.kernel.thread_state import states_of
from harness.programs.virtual.kernel.tracee import ALL_CHILDREN, INTERRUPT, Thread, ptrace
from harness.programs.virtual.kernel.x86_64 import CALL_NUMBER, INSTRUCTION, STACK
from harness.programs.virtual.questions import CoverageHit, LoopingThread, ProcessState, ThreadState
from harness.programs.virtual.runtimes.java_agent import is_java_launcher
from harness.programs.virtual.runtimes.record import printable
from harness.programs.virtual.tracer import spinning
from harness.programs.virtual.tracer.breakpoints import Breakpoints

STEPS = 10_000


def describe_looping(thread: Thread, *, is_endless: bool) -> LoopingThread:
    """The question for the harness. A JVM would have to run on to print its stacks, so its thread has only a name."""
    name = printable(thread.proc_file("comm").decode(errors="replace").strip())
    state = ProcessState(thread.process.pid, (ThreadState(thread.tid, ()),))
    if not is_java_launcher(thread.process):
        (state,) = states_of([thread])
    return LoopingThread(thread.machine.name, f"the thread named {name}", state, is_endless)


def locate_loop(thread: Thread, breakpoints: Breakpoints, *, is_running: bool) -> CoverageHit | None:
    """The first instruction of the loop in the system's own code, or None. The thread cannot go on afterwards.

    A loop calls other functions, so a single sample would differ from run to run. The loop itself is the code that
    repeats in the outermost stack frame.
    """
    if not breakpoints.has_own_code(thread.process):
        return None
    if is_running:
        ptrace(INTERRUPT, thread.tid, None, None)
        os.waitpid(thread.tid, ALL_CHILDREN)
    thread.load_registers()
    if thread.registers[CALL_NUMBER] >= 0:
        return None
    visits: Counter[tuple[int, int]] = Counter()
    with suppress(spinning.Stopped):
        for _ in range(STEPS):
            spinning.step(thread)
            visits[-thread.registers[STACK], thread.registers[INSTRUCTION]] += 1
    repeated = sorted(place for place, count in visits.items() if count > 1)  # the stack grows downwards
    places = (breakpoints.locate(thread.process, address) for _, address in repeated)
    return next(filter(None, places), None)
