"""The stacks of goroutines. Go keeps frame pointers and its table of lines, also in stripped binaries."""

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from harness.programs.lines.elf import Elf
from harness.programs.lines.go import main_names, package_of
from harness.programs.lines.go_table import GoCall, GoTable
from harness.programs.lines.own_code import OwnCode, is_generic, is_go_standard_library, is_in_go_project
from harness.programs.virtual.kernel.x86_64 import FRAME_POINTER, INSTRUCTION
from harness.programs.virtual.questions import MAX_DEPTH, ThreadState
from harness.programs.virtual.stacks.process import StoppedProcess
from harness.programs.virtual.stacks.stack import Call, Stack, origin_of

MAX_GOROUTINES = 100_000
# Indexes of the words in the runtime's ``g``, which are the same in all versions. The last three are in ``sched``.
_STACK_LOW = 0
_STACK_HIGH = 1
_SAVED_STACK_POINTER = 7
_SAVED_INSTRUCTION = 8
_ITSELF = 9
_G_WORDS = 10
_EXITS = ("runtime.goexit1", "runtime.coroexit")
"""A goroutine that has ended stays in the list, at one of these."""
_SHORT_NAME = re.compile(r"[^.]+(\.(func|gowrap|deferwrap)?\d+)*$")
"""A function or method, and the numbers of its closures."""


class GoProgram:
    """The methods may raise ``elf.MALFORMED``."""

    def __init__(self, file: Path, elf: Elf, table: GoTable, own: OwnCode) -> None:
        self._elf = elf
        self._table = table
        self._own = own
        self._main = main_names(elf.image)
        self._built_ns = file.stat().st_mtime_ns
        self._calls_at = cache(self._read_calls)

    def thread_stacks(self, process: StoppedProcess) -> list[Stack]:
        bias = self._bias(process)
        return [self._thread_stack(process, bias, thread) for thread in process.threads]

    def all_stacks(self, process: StoppedProcess) -> list[Stack]:
        bias = self._bias(process)
        stacks = []
        for address in self._goroutines(process, bias):
            g = process.words(address, _G_WORDS)
            own_stack = range(g[_STACK_LOW], g[_STACK_HIGH])
            thread = next((one for one in process.threads if one.registers[FRAME_POINTER] in own_stack), None)
            if thread is not None:
                stacks.append(self._thread_stack(process, bias, thread))
            elif g[_SAVED_STACK_POINTER] in own_stack:
                stacks.append(self._parked_stack(process, bias, g[_SAVED_INSTRUCTION], g[_SAVED_STACK_POINTER]))
        live = [stack for stack in stacks if stack.calls and stack.calls[0].function not in _EXITS]
        return live or self.thread_stacks(process)

    def _bias(self, process: StoppedProcess) -> int:
        """How far the program lies from the addresses that the linker chose."""
        return process.entry_point - self._elf.entry_point

    def _goroutines(self, process: StoppedProcess, bias: int) -> tuple[int, ...]:
        """The slice ``runtime.allgs``. It may have no symbol, but each of its goroutines points to itself."""
        section = self._elf.sections.get(b".bss")
        words = process.words(section.address + bias, section.size // 8) if section else ()
        slices = (
            (length, start)
            for start, length, capacity in zip(words, words[1:], words[2:], strict=False)
            if 1 < length <= capacity <= MAX_GOROUTINES < start
        )
        for length, start in sorted(slices, reverse=True):
            addresses = process.words(start, length)
            if all(address and process.words(address, _G_WORDS)[_ITSELF] == address for address in addresses):
                return addresses
        return ()

    def _thread_stack(self, process: StoppedProcess, bias: int, thread: ThreadState) -> Stack:
        calls = self._unwind(process, bias, thread.registers[INSTRUCTION], thread.registers[FRAME_POINTER])
        return Stack(tuple(calls), thread.tid, is_goroutine=True)

    def _parked_stack(self, process: StoppedProcess, bias: int, instruction: int, stack_pointer: int) -> Stack:
        """Not every version saves the frame pointer, but it points to the last word of the frame."""
        size = self._table.frame_size(instruction - bias)
        frame_pointer = stack_pointer + size - 8 if size else 0
        return Stack(tuple(self._unwind(process, bias, instruction, frame_pointer)), is_goroutine=True)

    def _unwind(self, process: StoppedProcess, bias: int, instruction: int, frame_pointer: int) -> Iterator[Call]:
        for depth in range(MAX_DEPTH):
            calls = self._calls_at(instruction - bias - 1)  # the instruction before it has made the call
            if depth and not calls:
                return
            yield from calls
            frame_pointer, instruction = process.words(frame_pointer, 2)

    def _read_calls(self, address: int) -> list[Call]:
        return [self._call(found) for found in self._table.calls_at(address)]

    def _call(self, found: GoCall) -> Call:
        package = package_of(found.function)
        is_project = is_in_go_project(package, self._main)
        is_library = bool(package) and not is_go_standard_library(package) and not is_generic(package)
        is_own = self._own.has_file(found.file, default=is_project or is_library)
        short_name = _SHORT_NAME.search(found.function)
        origin = origin_of(is_own, "" if is_project else package)
        name = short_name[0] if short_name else found.function
        return Call(found.function, name, found.file, found.line, origin, self._built_ns)
