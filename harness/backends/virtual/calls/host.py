"""System calls that query the machine or return random bytes. All nodes report the same simulated hardware."""

import errno
import struct

from harness.backends.virtual.calls.processes import RUSAGE_BYTES
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.calls.timers import processor_ns
from harness.backends.virtual.descriptors import Result
from harness.backends.virtual.tracee import Thread, signed


@handles("getrandom")
def random_bytes(thread: Thread, address: int, size: int, *_: int) -> Result:
    return thread.scatter([(address, size)], thread.machine.entropy.randbytes(min(size, 1 << 25)))


@handles("sched_getaffinity")
def get_affinity(thread: Thread, pid: int, size: int, address: int, *_: int) -> Result:
    if size & 0xFFFFFFFF < 8:
        return -errno.EINVAL
    thread.write(address, struct.pack("Q", 2**thread.machine.virtual.processors - 1))
    return 8


@handles("getcpu")
def get_processor(thread: Thread, processor: int, node: int, *_: int) -> Result:
    for address in filter(None, (processor, node)):
        thread.write_int(address, 0)
    return 0


@handles("getrusage")
def get_usage(thread: Thread, who: int, address: int, *_: int) -> Result:
    thread.write(address, bytes(RUSAGE_BYTES))
    if signed(who) >= 0:  # RUSAGE_CHILDREN is negative, and reports zero
        thread.write_ns(address, processor_ns(thread.machine), 1000)
    return 0


@handles("times")
def get_times(thread: Thread, address: int, *_: int) -> Result:
    if address:
        thread.write(address, struct.pack("q24x", processor_ns(thread.machine) // 10**7))
    return thread.machine.monotonic() // 10**7


@handles("sysinfo")
def get_system_info(thread: Thread, address: int, *_: int) -> Result:
    uptime_s = thread.machine.monotonic() // 10**9
    memory = thread.machine.virtual.memory_mb << 20
    thread.write(address, struct.pack("10qH6x2qI4x", uptime_s, 0, 0, 0, memory, memory // 2, *[0] * 4, 1, 0, 0, 1))
    return 0
