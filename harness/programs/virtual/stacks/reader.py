"""Reads the stacks at a stop, with the method that suits each process."""

from collections.abc import Callable
from contextlib import closing
from posixpath import basename

from harness.programs.lines.elf import MALFORMED, Elf
from harness.programs.lines.go_table import find_go_table, is_go
from harness.programs.lines.own_code import OwnCode
from harness.programs.virtual.questions import ProcessState, Stop
from harness.programs.virtual.stacks.go import GoProgram
from harness.programs.virtual.stacks.jvm import jvm_stacks
from harness.programs.virtual.stacks.native import NativeStacks
from harness.programs.virtual.stacks.process import StoppedProcess, host_pids
from harness.programs.virtual.stacks.python import is_python, python_stacks
from harness.programs.virtual.stacks.stack import Stack, Stacks
from harness.programs.virtual.stacks.tools import NoStacks, ToolUnusable

_Method = Callable[[StoppedProcess, OwnCode], list[Stack]]


class _Interpreter(Exception):
    """The stack of a shell or another interpreter says nothing. The message is the program's name."""


class StackReader:
    """For one run. ``tracer``: its id on the host."""

    def __init__(self, tracer: int, own: OwnCode) -> None:
        self._tracer = tracer
        self._own = own
        self._host_pids: dict[int, int] = {}
        self._go_programs: dict[tuple[int, int, int], GoProgram | None] = {}
        self._native = NativeStacks()
        self._unusable: dict[_Method, ToolUnusable] = {}

    def read(self, stop: Stop) -> Stacks:
        stacks = []
        problems = []
        unread = []
        for process in stop.processes:
            try:
                stacks += self._stacks_of(process, stop.is_whole_node)
            except _Interpreter as interpreter:
                unread.append(str(interpreter))
            except NoStacks as problem:
                problems.append(str(problem))
            except (OSError, *MALFORMED) as error:
                problems.append(f"Stacks are missing, because a process could not be read: {error}")
        read = tuple(stack for stack in stacks if stack.calls)
        return Stacks(stop.number, stop.calls, read, tuple(problems), tuple(unread))

    def _stacks_of(self, state: ProcessState, is_whole_node: bool) -> list[Stack]:
        if state.thread_dump is not None:
            return jvm_stacks(state, self._own)
        if state.pid not in self._host_pids:
            self._host_pids = host_pids(self._tracer)
        with closing(StoppedProcess(self._host_pids[state.pid], state.threads)) as process:
            if go := self._go_program(process):
                return go.all_stacks(process) if is_whole_node else go.thread_stacks(process)
            if not process.threads:
                return []
            if is_python(process):
                return self._with_tool(python_stacks, process)
            if self._own.has_program(process.program):
                return self._with_tool(self._native.read, process)
            raise _Interpreter(basename(process.program))

    def _with_tool(self, method: _Method, process: StoppedProcess) -> list[Stack]:
        if method in self._unusable:
            raise self._unusable[method]
        try:
            return method(process, self._own)
        except ToolUnusable as error:
            self._unusable[method] = error
            raise

    def _go_program(self, process: StoppedProcess) -> GoProgram | None:
        file = process.program_file
        status = file.stat()
        key = (status.st_ino, status.st_size, status.st_mtime_ns)
        if key not in self._go_programs:
            elf = Elf(file.read_bytes())
            table = find_go_table(elf) if is_go(elf) else None
            self._go_programs[key] = GoProgram(file, elf, table, self._own) if table else None
        return self._go_programs[key]
