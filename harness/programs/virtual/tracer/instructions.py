"""Emulates rdtsc and cpuid, which would reveal the real time and CPU model.

The kernel traps them by raising SIGSEGV.
"""

import ctypes
import mmap
from typing import Any

from harness.programs.virtual.kernel import x86_64
from harness.programs.virtual.kernel.seccomp import libc
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.kernel.x86_64 import INSTRUCTION, RAX, RCX, RDX

_SET_TSC = 26  # PR_SET_TSC
_RAISE_SIGSEGV = 2  # PR_TSC_SIGSEGV
_EMULATED = (x86_64.RDTSC, x86_64.RDTSCP, x86_64.CPUID)
_ARCH_PRCTL = x86_64.NUMBERS["arch_prctl"]
RDTSC_NS = 1_000
"""The virtual time that one rdtsc takes."""


def native_function(code: bytes) -> Any:
    """Machine code as a function that takes up to three integers."""
    page = mmap.mmap(-1, x86_64.PAGE, mmap.MAP_PRIVATE, mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC)
    page.write(code)
    function: Any = ctypes.CFUNCTYPE(None)(ctypes.addressof(ctypes.c_char.from_buffer(page)))
    function.argtypes = None
    function.page = page  # keeps the code mapped
    return function


def can_trap_cpuid() -> bool:
    return bool(libc.syscall(_ARCH_PRCTL, x86_64.ARCH_SET_CPUID, 1) == 0)


class Instructions:
    """Traps and emulates the instructions.

    They are trapped in the tracer too, because otherwise each context switch between tracer and tracee would rewrite
    control registers, which is slow in a virtual machine.
    """

    def __init__(self) -> None:
        self.traps_cpuid = can_trap_cpuid()
        self._cpuid = native_function(x86_64.CPUID_FUNCTION)
        self._answers: dict[tuple[int, int], tuple[int, ...]] = {}

    def enable_traps(self) -> None:
        """Trap the instructions in this process and its descendants. The process must already use the virtual clock."""
        libc.prctl(_SET_TSC, _RAISE_SIGSEGV, 0, 0, 0)
        libc.syscall(_ARCH_PRCTL, x86_64.ARCH_SET_CPUID, 0)

    def emulate(self, thread: Thread) -> bool:
        """If one of these instructions caused the thread's SIGSEGV, emulate it and return True."""
        thread.load_registers()
        registers = thread.registers
        machine = thread.machine
        try:
            code = thread.read(registers[INSTRUCTION], 3)
        except OSError:
            return False
        instruction = next((opcode for opcode in _EMULATED if code.startswith(opcode)), None)
        if instruction is None:
            return False
        if instruction == x86_64.CPUID:
            answer = self._identify(registers[RAX] & 0xFFFFFFFF, registers[RCX] & 0xFFFFFFFF)
            for register, value in zip(x86_64.CPUID_RESULTS, answer, strict=True):
                registers[register] = value
        else:
            machine.scheduler.now += RDTSC_NS
            registers[RDX], registers[RAX] = divmod(machine.monotonic(), 2**32)
            if instruction == x86_64.RDTSCP:
                registers[RCX] = 0  # the processor's number
        registers[INSTRUCTION] += len(instruction)
        thread.store_registers()
        return True

    def _identify(self, leaf: int, subleaf: int) -> tuple[int, ...]:
        """The censored result of the real cpuid, for which the trap is lifted briefly."""
        if leaf not in x86_64.CPUID_SUBLEAVES:
            subleaf = 0
        key = (leaf, subleaf)
        if key not in self._answers:
            result = (ctypes.c_uint32 * 4)()
            libc.syscall(_ARCH_PRCTL, x86_64.ARCH_SET_CPUID, 1)
            self._cpuid(ctypes.c_uint32(leaf), ctypes.c_uint32(subleaf), result)
            libc.syscall(_ARCH_PRCTL, x86_64.ARCH_SET_CPUID, 0)
            self._answers[key] = x86_64.censor_cpuid(*key, tuple(result))
        return self._answers[key]
