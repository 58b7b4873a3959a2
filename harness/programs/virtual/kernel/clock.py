"""Clocks in virtual time, which programs read without a system call.

The functions of each process's vDSO are overwritten with jumps into a page of injected code. That code reads a page
shared with the tracer: the virtual time, and the offsets of the node whose thread is running.
"""

import ctypes
import mmap
import os
import struct
from collections.abc import Callable
from pathlib import Path

from harness.programs.lines.elf import Elf
from harness.programs.virtual.kernel import x86_64
from harness.programs.virtual.kernel.injected_code import ADDRESSES, CODE, DATA, MACHINE_CODE, SLICE_END, VDSO_FUNCTIONS
from harness.programs.virtual.kernel.seccomp import libc
from harness.programs.virtual.kernel.tracee import FIRST_RESULT, Thread
from harness.programs.virtual.kernel.x86_64 import PAGE
from harness.programs.virtual.messages import BOOT_NS

WALL_CLOCKS = (0, 5, 8, 11)
"""CLOCK_REALTIME, and its coarse, alarm and TAI variants."""
_EVERYTHING = mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC
FIXED_ADDRESS = 0x10
_AT_RANDOM = 25
_AT_SYSINFO_EHDR = 33
_BELOW_STACK_BYTES = 512


class NodeClock:
    """The clocks of one node, as functions of virtual time. Drift affects both clocks; a jump only the wall clock."""

    def __init__(self, epoch_ns: int) -> None:
        self.rate = 1.0
        self.epoch_ns = epoch_ns
        """The wall clock at the start of the run."""
        self.wall_offset_ns = epoch_ns - BOOT_NS
        self.floor_ns = 0
        """The highest clock value that a program may have read. A slowed clock must never return less."""
        self._since_ns = self._reading_ns = 0
        """The virtual time, and the monotonic clock's reading, when the rate last changed."""
        self.ahead_ns = 0
        """How far the monotonic clock was ahead of virtual time when its rate last changed."""

    def monotonic(self, now_ns: int) -> int:
        if self.rate == 1.0:
            return now_ns + self.ahead_ns
        return max(self.floor_ns, self._reading_ns + int((now_ns - self._since_ns) * self.rate))

    def time_of_reading(self, reading_ns: int, wall: bool = False) -> int:
        """Return the virtual time at which the clock will show ``reading_ns``.

        The result holds unless it jumps or changes its rate first.
        """
        if wall:
            reading_ns -= self.wall_offset_ns
        if self.rate == 1.0:
            return reading_ns - self.ahead_ns
        return self._since_ns + int((reading_ns - self._reading_ns) / self.rate) + 1

    def set_rate(self, rate: float, now_ns: int) -> None:
        self._reading_ns = self.monotonic(now_ns)
        self._since_ns = now_ns
        self.rate = rate
        self.ahead_ns = self._reading_ns - now_ns


class ClockPages:
    """The two pages that every traced process maps. ``path``: a new file that all nodes can open."""

    def __init__(self, path: Path) -> None:
        self._path = os.fsencode(path)
        self._vdso, image = _own_vdso()
        self._patch_offset, self._patch = _vdso_patch(image)
        path.write_bytes(MACHINE_CODE.ljust(2 * PAGE, b"\0"))
        path.chmod(0o666)  # a program may drop its privileges before it calls exec
        self.created_ns = path.stat().st_ctime_ns
        with path.open("r+b") as file:
            self.shared = mmap.mmap(file.fileno(), PAGE, offset=PAGE)
        self.words = memoryview(self.shared).cast("q")
        self.words[SLICE_END] = 2**63 - 1

    def __getstate__(self) -> dict[str, object]:
        """Pickle only what ``map_here`` needs in another process."""
        return {name: value for name, value in vars(self).items() if name not in ("shared", "words", "created_ns")}

    def map_here(self, shared: bool) -> None:
        """Make this process read the virtual clock.

        If ``shared`` is false, it reads a private copy that never advances.
        """
        fd = os.open(self._path, os.O_RDWR)
        flags = FIXED_ADDRESS | (mmap.MAP_SHARED if shared else mmap.MAP_PRIVATE)
        libc.mmap(ctypes.c_void_p(CODE), 2 * PAGE, _EVERYTHING, flags, fd, ctypes.c_long(0))
        os.close(fd)
        if not shared:
            ctypes.c_int64.from_address(DATA).value = BOOT_NS  # the write triggers copy-on-write
        with Path("/proc/self/mem").open("r+b", buffering=0) as memory:
            os.pwrite(memory.fileno(), self._patch, self._vdso + self._patch_offset)

    def install(self, thread: Thread, wait: Callable[[Thread], int], trap_cpuid: bool) -> None:
        """Prepare a process that has just called exec: map the pages, patch its vDSO, and seed its AT_RANDOM bytes."""
        vector = dict(struct.iter_unpack("QQ", thread.proc_file("auxv")))
        thread.write(vector[_AT_SYSINFO_EHDR] + self._patch_offset, self._patch)
        thread.write(vector[_AT_RANDOM], thread.machine.entropy.randbytes(16))
        thread.load_registers()
        scratch = thread.registers[x86_64.STACK] - _BELOW_STACK_BYTES
        thread.write(scratch, self._path + b"\0")
        calls = [
            ("open", scratch, os.O_RDWR),
            ("mmap", CODE, 2 * PAGE, _EVERYTHING, FIXED_ADDRESS | mmap.MAP_SHARED, FIRST_RESULT, 0),
            ("close", FIRST_RESULT),
            *([("arch_prctl", x86_64.ARCH_SET_CPUID, 0)] if trap_cpuid else []),
        ]
        _fd, mapped_at, *_ = thread.inject(wait, calls)
        if mapped_at != CODE:
            raise OSError(
                "the virtual clock cannot be mapped into the process, perhaps because it has changed its root"
            )


def _own_vdso() -> tuple[int, bytes]:
    """The address and the content of the vDSO, the kernel's library for reading clocks."""
    line = next(line for line in Path("/proc/self/maps").read_text().splitlines() if line.endswith("[vdso]"))
    first, last = (int(part, 16) for part in line.split()[0].split("-"))
    return first, ctypes.string_at(first, last - first)


def _vdso_patch(image: bytes) -> tuple[int, bytes]:
    """The offset and the bytes of one write that makes each function of the vDSO jump into the injected code."""
    patched = bytearray(image)
    functions = Elf(image).exported_functions()
    end = 0
    for offset in sorted(functions):
        if offset < end:
            raise OSError("the functions of this kernel's vDSO are too short to be replaced")
        name = functions[offset].removeprefix("__vdso_")
        jump = x86_64.jump(ADDRESSES[name if name in VDSO_FUNCTIONS else "not_implemented"])
        end = offset + len(jump)
        patched[offset:end] = jump
    start = min(functions)
    return start, bytes(patched[start:end])
