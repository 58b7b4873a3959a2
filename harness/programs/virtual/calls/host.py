"""System calls that query the machine or return random bytes. All nodes report the same simulated hardware."""

import errno
import struct

from harness.programs.virtual.calls.children import RUSAGE_BYTES
from harness.programs.virtual.calls.clocks import processor_ns
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.tracee import Thread, signed, unsigned

_TICK_NS = 10**7
_MAX_RANDOM_BYTES = 1 << 25
_AFFINITY_BYTES = 8
_SYSINFO = struct.Struct("q24xqq32xH22xI4x")
"""struct sysinfo. The loads, buffers, swap and high memory are left zero."""


@handles("getrandom")
def random_bytes(thread: Thread, address: int, size: int, *_: int) -> Result:
    return thread.scatter([(address, size)], thread.machine.entropy.randbytes(min(size, _MAX_RANDOM_BYTES)))


@handles("sched_getaffinity")
def get_affinity(thread: Thread, pid: int, size: int, address: int, *_: int) -> Result:
    if unsigned(size) < _AFFINITY_BYTES:
        return -errno.EINVAL
    thread.write(address, struct.pack("Q", 2**thread.machine.virtual.processors - 1))
    return _AFFINITY_BYTES


@handles("getcpu")
def get_processor(thread: Thread, processor: int, node: int, *_: int) -> Result:
    for address in filter(None, (processor, node)):
        thread.write_int(address, 0)
    return 0


@handles("getrusage")
def get_usage(thread: Thread, who: int, address: int, *_: int) -> Result:
    thread.write(address, bytes(RUSAGE_BYTES))
    if signed(who) >= 0:  # RUSAGE_CHILDREN is negative, and reports zero
        thread.write_ns(address, processor_ns(thread.machine), unit_ns=1000)
    return 0


@handles("times")
def get_times(thread: Thread, address: int, *_: int) -> Result:
    if address:
        thread.write(address, struct.pack("q24x", processor_ns(thread.machine) // _TICK_NS))
    return thread.machine.monotonic() // _TICK_NS


@handles("sysinfo")
def get_system_info(thread: Thread, address: int, *_: int) -> Result:
    uptime_s = thread.machine.monotonic() // 10**9
    memory = thread.machine.virtual.memory_mb << 20
    free_memory = memory // 2
    processes = 1
    memory_unit = 1
    thread.write(address, _SYSINFO.pack(uptime_s, memory, free_memory, processes, memory_unit))
    return 0
