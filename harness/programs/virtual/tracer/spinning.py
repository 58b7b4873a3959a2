"""Recognizes a thread that spins on memory, as in a spin lock, so that the thread it waits for can run.

The moment of detection depends on real time. That is harmless: a loop counts as a spin only if the thread has made no
call for a long time, and two rounds have identical registers at every instruction. The number of rounds then has no
effect.
"""

import ctypes
import operator
import os
import signal
from collections import Counter

from harness.programs.virtual.kernel import x86_64
from harness.programs.virtual.kernel.tracee import ALL_CHILDREN, INTERRUPT, INTERRUPTED, SINGLESTEP, Thread, bit, ptrace
from harness.programs.virtual.kernel.x86_64 import ARGUMENTS, CALL_NUMBER, INSTRUCTION, NUMBERS, RESULT

SPINS = -1
"""Returned instead of the status of a ptrace stop when the thread spins."""
HARMLESS_STOP = (INTERRUPTED << 8 | signal.SIGTRAP) << 8 | 0x7F
"""The wait status after PTRACE_INTERRUPT."""
_GETFPREGS = 14
_WARM_UP_STEPS = 64
"""A system call leaves the processor's flags in a register, and those differ once the thread is being stepped."""
_COUNTDOWN_MAX = 0xFFFF
_COUNTDOWN_STEP = 16
_STEADY_SHARE = 0.8
"""Such a countdown is in a register only briefly, unlike the counter of a loop that computes."""
_Registers = tuple[int, ...]
_EPOLL_WAITS = (NUMBERS["epoll_wait"], NUMBERS["epoll_pwait"])


class Stopped(Exception):
    """Stepping cannot go on. The argument is the status of the thread's ptrace stop."""


def detect_spin(thread: Thread, longest: int) -> int:
    """Stop a running thread and look for a loop of at most ``longest`` instructions.

    Returns SPINS and sets ``thread.spin_length``, or else returns the status of the thread's ptrace stop.
    """
    ptrace(INTERRUPT, thread.tid, None, None)
    _, status = os.waitpid(thread.tid, ALL_CHILDREN)
    thread.load_registers()
    call = thread.registers[CALL_NUMBER]
    in_call = call >= 0 and not _is_untraced_poll(thread, call)
    if status != HARMLESS_STOP or in_call or thread.signal_state().pending & bit(signal.SIGTRAP):
        return status
    try:
        loop, steady = _find_loop(thread, longest)
        # Always leave the thread at the same point in the loop.
        if loop and _step_to(thread, min(steady), max_steps=len(loop) + 1):
            thread.spin_length = len(loop)
            visits = Counter(address for address, *_ in loop)
            thread.spin_address = min(sorted(address for address, *_ in steady), key=visits.__getitem__)
            return SPINS
    except Stopped as stop:
        return int(stop.args[0])
    return HARMLESS_STOP


def _find_loop(thread: Thread, longest: int) -> tuple[list[_Registers], list[_Registers]]:
    """Step until the thread has made two equal rounds. Both results are empty if it does not.

    Returns the registers at each instruction of one round, and those among them that were identical in both.
    """
    expects_spins = thread.machine.virtual.busy_waits
    are_equal = _differ_only_by_countdown if expects_spins else operator.eq
    for _ in range(_WARM_UP_STEPS if expects_spins else 0):
        step(thread)
    states: list[_Registers] = []
    for half in range(1, longest + 1):
        states += [step(thread), step(thread)]
        if are_equal(states[0], states[half]) and all(map(are_equal, states, states[half:], strict=False)):
            steady = [first for first, second in zip(states, states[half:], strict=False) if first == second]
            if len(steady) >= _STEADY_SHARE * half:
                return states[:half], steady
    return [], []


def _differ_only_by_countdown(first: _Registers, second: _Registers) -> bool:
    """CPython counts down to its next attempt at specializing an instruction, which the program cannot see."""
    return all(
        old == new or (0 <= new < old <= _COUNTDOWN_MAX and (old - new) % _COUNTDOWN_STEP == 0)
        for old, new in zip(first, second, strict=True)
    )


def _step_to(thread: Thread, registers: _Registers, max_steps: int) -> bool:
    """Step until the thread has these registers. Returns whether it got there."""
    return any(step(thread) == registers for _ in range(max_steps))


def _is_untraced_poll(thread: Thread, call: int) -> bool:
    """Whether this is an epoll_wait with a timeout of zero, which never reaches the tracer."""
    timeout = thread.registers[ARGUMENTS[3]]
    return thread.machine.virtual.busy_waits and call in _EPOLL_WAITS and timeout == 0


def step(thread: Thread) -> _Registers:
    """Execute one instruction, and return the registers."""
    code = thread.read(thread.registers[INSTRUCTION], len(x86_64.SYSCALL))
    is_call = code == x86_64.SYSCALL and not _is_untraced_poll(thread, thread.registers[RESULT])
    if is_call or code[0] == x86_64.BREAKPOINT or thread.registers[INSTRUCTION] in thread.spin_traps:
        raise Stopped(HARMLESS_STOP)
    ptrace(SINGLESTEP, thread.tid, None, None)
    _, status = os.waitpid(thread.tid, ALL_CHILDREN)
    if status >> 8 != signal.SIGTRAP:
        raise Stopped(status)
    thread.load_registers()
    floating = ctypes.create_string_buffer(x86_64.FLOATING_POINT_BYTES)
    ptrace(_GETFPREGS, thread.tid, None, floating)
    return *x86_64.general_registers(thread.registers), hash(floating.raw)
