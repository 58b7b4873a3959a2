"""Patches CPython's socket module in the clients' processes, so that it uses the shortcuts of ``shortcuts.py``."""

import _socket
import ctypes
import os
import struct
from functools import cache
from pathlib import Path

from harness.programs.virtual.kernel.injected_code import ADDRESSES, DESCRIPTORS, LIBC_FUNCTIONS, SHORTCUTS
from harness.programs.virtual.kernel.seccomp import libc
from harness.programs.virtual.runtimes.shortcuts import MAP_TABLE


@cache
def socket_module_patches() -> list[tuple[int, bytes]]:
    """(address, bytes) patches that make Python's socket module use the shortcuts, by overwriting its pointers to libc.

    The launcher caches the result: a client's memory map differs between runs, so reading it would change the client's
    heap.
    """
    segments = _socket_module_data()
    patches = []
    for name in LIBC_FUNCTIONS:
        original = struct.pack("Q", ctypes.cast(getattr(libc, name), ctypes.c_void_p).value)
        shortcut = struct.pack("Q", ADDRESSES[name])
        patches.append((ADDRESSES[f"libc_{name}"], original))  # the shortcut falls back to this pointer
        for start, content in segments.items():
            if original in content:
                patches.append((start + content.index(original), shortcut))
    return patches


def _socket_module_data() -> dict[int, bytes]:
    """The socket module's data segments, by address. One of them holds its pointers to imported functions."""
    module = os.path.realpath(getattr(_socket, "__file__", "/proc/self/exe"))  # it may be built into Python
    segments = {}
    for line in Path("/proc/self/maps").read_text().splitlines():
        # For example: 7f2c4000-7f2c5000 r--p 00012000 08:02 173521 /usr/lib/_socket.so
        span, permissions, *_, file = line.split(maxsplit=5)
        if file == module and permissions in ("r--p", "rw-p"):
            start, end = (int(address, 16) for address in span.split("-"))
            segments[start] = ctypes.string_at(start, end - start)
    return segments


def patch_this_process() -> None:
    """Give a client process its table and patch it. A forked child starts with an empty table."""
    libc.mmap(*map(ctypes.c_long, MAP_TABLE))
    os.register_at_fork(after_in_child=lambda: ctypes.memset(SHORTCUTS, 0, DESCRIPTORS))
    with Path("/proc/self/mem").open("r+b", buffering=0) as memory:
        for address, content in socket_module_patches():
            os.pwrite(memory.fileno(), content, address)
