"""The machine code that every traced process maps.

It holds the clock functions of ``clock.py``, and the stubs of ``shortcuts.py``.

It uses three consecutive pages: the code, data shared with the tracer, and a per-process table of shortcuts (fast
paths). Its source is ``assembly/injected_code.s``. The assembled bytes are stored, so that users need no assembler.
"""

import json
import struct
from pathlib import Path

from harness.programs.virtual.kernel.x86_64 import PAGE

CODE = 0x7FFF_F810_0000
"""The address of the first page: between the libraries and the stack, where the sanitizers accept program memory."""
DATA = CODE + PAGE
SHORTCUTS = CODE + 2 * PAGE
NOW, MONOTONIC_OFFSET, WALL_OFFSET, SLICE_END, DEFERRED_BYTES, DEFERRABLE_CALLS = range(6)
"""Indexes of the 64-bit words in the shared page."""
DEFERRED = DATA + 64
"""The rest of the shared page queues calls for the tracer to execute later.

Each is a ``DEFERRED_CALL``, plus a write's data.
"""
DEFERRED_CALL = struct.Struct("qq")
"""The header of a deferred call: (descriptor, length) for a write, or (address, -1) for a futex wake."""
NO_SHORTCUTS = 0
DIRECT_READ = 1
DEFERRED_WRITE = 2
"""The bits in the table of shortcuts, which has a byte for each of the first ``DESCRIPTORS`` descriptors."""
DESCRIPTORS = 0xFE0
LIBC_FUNCTIONS = ("recv", "send", "poll")
"""The libc functions that have shortcuts. Their original addresses are stored at the end of the table."""
READ_NS = 100
"""The virtual time that one clock read takes. If it were zero, every loop that polls the clock would hang."""

_WORDS = ("now", "monotonic_offset", "wall_offset", "slice_end", "deferred_bytes", "deferrable_calls")
DATA_ADDRESSES = {
    **{name: DATA + 8 * index for index, name in enumerate(_WORDS)},
    **{f"libc_{name}": SHORTCUTS + DESCRIPTORS + 8 * index for index, name in enumerate(LIBC_FUNCTIONS)},
    "deferred": DEFERRED,
    "shortcuts": SHORTCUTS,
}
ASSEMBLY_CONSTANTS = {
    "PAGE": PAGE,
    "READ_NS": READ_NS,
    "DESCRIPTORS": DESCRIPTORS,
    "DIRECT_READ": DIRECT_READ,
    "DEFERRED_WRITE": DEFERRED_WRITE,
    "DEFERRED_BYTES_MAX": SHORTCUTS - DEFERRED,
}

ASSEMBLED = Path(__file__).parents[1] / "assembly" / "injected_code.json"
_assembled = json.loads(ASSEMBLED.read_bytes())
MACHINE_CODE = bytes.fromhex("".join(_assembled["code"]))
ADDRESSES: dict[str, int] = DATA_ADDRESSES | {label: CODE + offset for label, offset in _assembled["labels"].items()}
VDSO_FUNCTIONS = ("clock_gettime", "clock_getres", "gettimeofday", "time", "getcpu")
