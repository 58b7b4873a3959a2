"""A seccomp filter that hands chosen system calls to another thread or process. A process can have only one."""

import ctypes
import errno
import fcntl
import os
import platform
import struct
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

_ARCHITECTURES = {"x86_64": 0xC000003E, "aarch64": 0xC00000B7}
"""The AUDIT_ARCH constants."""
_NUMBERS = {
    "seccomp": (317, 277),
    "sync": (162, 81),
    "syncfs": (306, 267),
    "kill": (62, 129),
    "tgkill": (234, 131),
    "bind": (49, 200),
    "connect": (42, 203),
    "sendto": (44, 206),
    "setsockopt": (54, 208),
}
"""In the order of ``_ARCHITECTURES``."""

# BPF operations, from linux/filter.h.
_LOAD = 0x20
_JUMP_IF_EQUAL = 0x15
_RETURN = 0x06

# The rest is from linux/seccomp.h. The offsets are those in ``struct seccomp_data``.
_CALL_OFFSET = 0
_ARCHITECTURE_OFFSET = 4
_ARGUMENTS_OFFSET = 16
_ALLOW = 0x7FFF0000
_NOTIFY = 0x7FC00000
_SET_FILTER = 1
_NO_MITIGATIONS = 4
_NEW_LISTENER = 8
_ONLY_KILL_INTERRUPTS = 32

_RECEIVE = 0xC0502100
_SEND = 0xC0182101
_CONTINUE = 1

_NOTIFICATION = struct.Struct("=QIIiIQ6Q")
"""id, pid, flags, system call, architecture, instruction pointer, arguments"""
_RESPONSE = struct.Struct("=QqiI")
"""id, result, negated errno, flags"""
_libc = ctypes.CDLL(None, use_errno=True)


class Call(NamedTuple):
    tid: int
    arguments: tuple[int, ...]


class Rule(NamedTuple):
    call: str
    handle: Callable[[Call], int | None]
    """Returns the call's result or a negative errno, or None to let the kernel execute it."""
    only_if: Mapping[int, int] = {}
    """The index of an argument -> the value that it must have."""
    unless: Mapping[int, int] = {}
    """Likewise, values with which the call is not intercepted."""


def intercept(rules: Sequence[Rule]) -> int:
    """Filter the calls of this thread and its descendants. Returns the descriptor for ``answer``. Raises OSError."""
    if platform.machine() not in _ARCHITECTURES:
        raise OSError(errno.ENOSYS, f"the system calls of {platform.machine()} are not known")
    instructions = [instruction for rule in rules for instruction in _compile(rule)]
    instructions.append(_instruction(_RETURN, _ALLOW))
    code = ctypes.create_string_buffer(b"".join(instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    required = _NO_MITIGATIONS | _NEW_LISTENER
    for flags in (required | _ONLY_KILL_INTERRUPTS, required):  # the first needs Linux 5.19
        listener: int = _libc.syscall(_number("seccomp"), _SET_FILTER, flags, program)
        if listener >= 0:
            return listener
    raise OSError(ctypes.get_errno(), f"seccomp: {os.strerror(ctypes.get_errno())}")


def answer(listener: int, rules: Sequence[Rule]) -> None:
    """Wait for the next call, and handle it. Rules for the same call must have the same handler."""
    with suppress(FileNotFoundError, InterruptedError):  # the caller was killed, or the call is restarted
        received = fcntl.ioctl(listener, _RECEIVE, bytes(_NOTIFICATION.size))
        id_, tid, _, number, _, _, *arguments = _NOTIFICATION.unpack(received)
        rule = next(rule for rule in rules if _number(rule.call) == number)
        result = rule.handle(Call(tid, tuple(arguments)))
        if result is None:
            response = _RESPONSE.pack(id_, 0, 0, _CONTINUE)
        else:
            response = _RESPONSE.pack(id_, max(result, 0), min(result, 0), 0)
        fcntl.ioctl(listener, _SEND, response)


def _number(call: str) -> int:
    return _NUMBERS[call][list(_ARCHITECTURES).index(platform.machine())]


def _compile(rule: Rule) -> list[bytes]:
    """A test that fails skips to the next rule."""
    tests = [(_ARCHITECTURE_OFFSET, _ARCHITECTURES[platform.machine()]), (_CALL_OFFSET, _number(rule.call))]
    tests += [(_ARGUMENTS_OFFSET + 8 * index, value) for index, value in rule.only_if.items()]
    instructions = [_instruction(_RETURN, _NOTIFY)]
    for index, value in rule.unless.items():
        test = _instruction(_JUMP_IF_EQUAL, value, skip_if_true=len(instructions))
        instructions = [_instruction(_LOAD, _ARGUMENTS_OFFSET + 8 * index), test, *instructions]
    for offset, value in reversed(tests):
        test = _instruction(_JUMP_IF_EQUAL, value, skip_if_false=len(instructions))
        instructions = [_instruction(_LOAD, offset), test, *instructions]
    return instructions


def _instruction(operation: int, operand: int, skip_if_true: int = 0, skip_if_false: int = 0) -> bytes:
    return struct.pack("=HBBI", operation, skip_if_true, skip_if_false, operand)
