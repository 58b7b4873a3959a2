"""Computes the machine code patches for a Go executable. ``go_runtime.py`` explains their purpose, and applies them.

Three places in the runtime are redirected to the injected code: the stack check that begins the lock function, and the
``syscall`` instructions of the system call and futex wrappers. Each has room only for a near call, which cannot reach
that code. So it calls a *stub* with a far jump, placed in the padding between functions.
"""

import mmap
import os
import re
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from harness.programs.lines.elf import MALFORMED, Bytes, Elf, is_elf
from harness.programs.lines.go_table import GoTable, find_go_table, go_version, is_go
from harness.programs.virtual.kernel import x86_64
from harness.programs.virtual.kernel.injected_code import ADDRESSES
from harness.programs.virtual.runtimes.record import BUSY_LOOPS, FUTEX_CALLS, GO, SOCKET_CALLS, Runtime, printable

_LOCK_FUNCTIONS = ("runtime.lock2", "runtime.lock")
"""Before Go 1.15 there is only the second. Since then, it merely calls the first."""
_SYSCALL_FUNCTION = re.compile(r"syscall\.Syscall|(runtime/internal|internal/runtime)/syscall(/linux)?\.Syscall6")
_FUTEX_FUNCTION = "runtime.futex"
_STACK_CHECK = re.compile(rb"\x3b[\x61\x66]\x10(?P<branch>\x0f\x86(?P<distance>....))", re.DOTALL)
"""cmp rsp, [g + 16]; jbe morestack"""
_PADDING = re.compile(rb"(?<!\xeb)\xcc{%d}" % x86_64.STUB_BYTES)
"""Matches the int3 padding between functions.

A 0xcc after 0xeb is skipped, since it could be the offset of a short jump.
"""
_PROLOGUE_BYTES = 32
_NOT_FOUND = -1  # as ``find`` returns it


class Patch(NamedTuple):
    from_entry: int
    """The distance from the program's entry point, which does not depend on where the program is loaded."""
    code: bytes


class GoProgram(NamedTuple):
    runtime: Runtime
    patches: list[Patch]


class _Places(NamedTuple):
    """Where to patch, as offsets in the file. ``syscall`` and ``futex`` may be ``_NOT_FOUND``."""

    stack_check: re.Match[bytes]
    syscall: int
    futex: int
    needs_syscall: bool
    """The linker drops the wrapper from a program that does no I/O."""


_programs: dict[tuple[int, int, int], GoProgram | None] = {}


def go_program(path: str) -> GoProgram | None:
    """None unless the file is a readable Go executable."""
    with suppress(OSError), open(path, "rb") as file:  # noqa: PTH123
        status = os.fstat(file.fileno())
        key = (status.st_dev, status.st_ino, status.st_mtime_ns)
        if key not in _programs:
            _programs[key] = None
            with suppress(ValueError), mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as image:  # it may be empty
                _programs[key] = examine(image)
        return _programs[key]
    return None


def examine(image: Bytes) -> GoProgram | None:
    """None unless this is a Go executable. Unrecognized code is left unpatched, and recorded as such."""
    with suppress(*MALFORMED):
        if is_elf(image) and is_go(elf := Elf(image)):
            version = printable(go_version(elf)).removeprefix("devel ").removeprefix("go")
            applied, patches = _find_patches(elf)
            return GoProgram(Runtime(GO, version, applied), patches)
    return None


def _find_patches(elf: Elf) -> tuple[dict[str, bool], list[Patch]]:
    """Whether each needed patch was found, and the code. Without the lock function, nothing is patched."""
    with suppress(*MALFORMED):
        table = find_go_table(elf)
        if table and (places := _find_places(elf, table)):
            applied = {BUSY_LOOPS: True, FUTEX_CALLS: places.futex != _NOT_FOUND}
            if places.needs_syscall:
                applied[SOCKET_CALLS] = places.syscall != _NOT_FOUND
            entry = elf.offset_of(elf.entry_point)
            return applied, [Patch(offset - entry, code) for offset, code in _redirect(elf.image, places).items()]
    return dict.fromkeys((BUSY_LOOPS, FUTEX_CALLS, SOCKET_CALLS), False), []


def _find_places(elf: Elf, table: GoTable) -> _Places | None:
    image = elf.image
    checks: dict[str, re.Match[bytes] | None] = {}
    syscall = futex = _NOT_FOUND
    needs_syscall = False
    for function in table.functions():
        name = function.symbol
        if name in _LOCK_FUNCTIONS and not checks.get(name):
            start = elf.offset_of(function.address)
            checks[name] = _STACK_CHECK.search(image, start, start + _PROLOGUE_BYTES)
        elif syscall == _NOT_FOUND and _SYSCALL_FUNCTION.fullmatch(name):
            needs_syscall = True
            start = elf.offset_of(function.address)
            syscall = image.find(x86_64.GO_SYSCALL, start, start + function.size)
        elif futex == _NOT_FOUND and name == _FUTEX_FUNCTION:
            start = elf.offset_of(function.address)
            futex = image.find(x86_64.GO_FUTEX, start, start + function.size)
        if checks.get(_LOCK_FUNCTIONS[0]) and _NOT_FOUND not in (syscall, futex):
            break  # a large program has 100,000 more functions
    check = next((checks[name] for name in _LOCK_FUNCTIONS if name in checks), None)
    return None if check is None else _Places(check, syscall, futex, needs_syscall)


def _redirect(image: Bytes, places: _Places) -> dict[int, bytes]:
    """Offset in the file -> new code."""
    check = places.stack_check
    paddings = islice(_PADDING.finditer(image, check.end()), 4)
    branch_stub, tick_stub, syscall_stub, futex_stub = (padding.start() for padding in paddings)
    branch = check.start("branch")
    morestack = check.end() + int.from_bytes(check["distance"], "little", signed=True)
    code = {
        branch: x86_64.near_call(branch, branch_stub, len(check["branch"])),
        branch_stub: x86_64.branch_stub(branch_stub, above=tick_stub, otherwise=morestack),
        tick_stub: x86_64.far_jump(ADDRESSES["tick"]),
        syscall_stub: x86_64.far_jump(ADDRESSES["go_syscall"]),
        futex_stub: x86_64.far_jump(ADDRESSES["go_futex"]),
    }
    if places.syscall != _NOT_FOUND:
        code[places.syscall] = x86_64.near_call(places.syscall, syscall_stub, len(x86_64.GO_SYSCALL))
    if places.futex != _NOT_FOUND:
        code[places.futex] = x86_64.near_call(places.futex, futex_stub, len(x86_64.GO_FUTEX))
    return code
