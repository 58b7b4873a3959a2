"""The main thread of a process: what Python does before and after it runs a program."""

import builtins
import importlib
import io
import linecache
import os
import signal
import stat
import sys
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache, partial
from types import ModuleType
from typing import Any, NoReturn

from harness.programs.in_process.core.interpreter import Active, Interpreter
from harness.programs.in_process.core.threads import Process, cpu, leave
from harness.programs.in_process.devices.paths import absolute, on_disk
from harness.programs.in_process.python.command_line import Invocation, NotThisPython, read_command
from harness.programs.in_process.python.compiled_code import CODE
from harness.programs.in_process.python.importer import Importer, code_of
from harness.programs.in_process.stand_ins import catalogue
from harness.programs.in_process.stand_ins.names import stat_
from harness.programs.in_process.stand_ins.opened_files import FileIO, open_file
from harness.programs.virtual.kernel.machine import Machine

_CANNOT_OPEN = 2
_CANNOT_FLUSH = 120
_real_path = cache(os.path.realpath)


class Python:
    """Starts processes. ``library_path`` is the ``sys.path`` of a new interpreter."""

    def __init__(self, library_path: Sequence[str]) -> None:
        self._library_path = library_path
        self.importer = Importer(catalogue.makers(self._start_child), library_path)

    def start(
        self,
        machine: Machine,
        parent: Process | None,
        program: str,
        paths: Sequence[str],
        command: Sequence[str],
        environment: dict[bytes, bytes],
    ) -> Process:
        """The caller gives the process its descriptors and its working directory."""
        variables = {os.fsdecode(name): os.fsdecode(value) for name, value in environment.items()}
        try:
            invocation = read_command(paths, command, variables)
        except NotThisPython as error:
            leave(str(error))
        if invocation.flags & {"E", "I"}:
            variables = {}
        path = [folder for folder in self._library_path if "S" not in invocation.flags or "-packages" not in folder]
        path[:0] = filter(None, variables.get("PYTHONPATH", "").split(os.pathsep))
        interpreter = self.importer.new_interpreter(path)
        interpreter.environment = environment
        interpreter.sys["orig_argv"] = list(command)
        supervisor: Any = machine.supervisor
        process: Process = supervisor.new_process(machine, parent, program, interpreter)
        interpreter.place = f"{machine.name}/{len(machine.processes)}"
        process.command = command
        is_unbuffered = "u" in invocation.flags or bool(variables.get("PYTHONUNBUFFERED"))
        is_safe = bool(invocation.flags & {"P", "I"} or variables.get("PYTHONSAFEPATH"))

        def main() -> None:
            open_streams(interpreter, is_unbuffered=is_unbuffered)
            run_to_exit(partial(_run, invocation, adds_folder=not is_safe), _finalize)

        supervisor.new_thread(process, main)
        return process

    def _start_child(
        self, parent: Process, paths: Sequence[str], command: Sequence[str], environment: dict[bytes, bytes]
    ) -> Process:
        if not parent.machine.is_node:
            leave(f"its client starts the program {command[0]}")
        return self.start(parent.machine, parent, parent.program, paths, command, environment)


def open_streams(interpreter: Interpreter, *, is_unbuffered: bool) -> None:
    """The interpreter must be active."""
    files = cpu.thread.process.files
    for fd, name in enumerate(("stdin", "stdout", "stderr")):
        errors = "backslashreplace" if name == "stderr" else "surrogateescape"
        stream: Any = None
        if fd and fd in files and is_unbuffered:
            stream = io.TextIOWrapper(FileIO(fd, "w", closefd=False), "utf-8", errors, "\n", write_through=True)
        elif fd in files:
            stream = open_file(fd, "w" if fd else "r", 1 if name == "stderr" else -1, "utf-8", errors, "\n", False)
        if stream is not None:
            getattr(stream.buffer, "raw", stream.buffer).name = f"<{name}>"
        interpreter.sys[name] = interpreter.sys[f"__{name}__"] = stream
    interpreter.activate()


def _run(invocation: Invocation, *, adds_folder: bool) -> None:
    thread = cpu.thread
    main = sys.modules["__main__"] = ModuleType("__main__")
    vars(main)["__builtins__"] = builtins
    sys.argv = [invocation.target if invocation.kind == "script" else invocation.kind, *invocation.arguments]
    folder = thread.process.directory if invocation.kind == "-m" else ""
    if invocation.kind == "script":
        main.__file__ = script = _find_script(invocation.target)
        folder = os.path.dirname(script if on_disk(thread, script) else _real_path(script))  # noqa: PTH120
    if adds_folder:
        sys.path.insert(0, folder)
    if invocation.kind == "script":
        exec(code_of(script), vars(main))
    elif invocation.kind == "-m":
        runpy: Any = importlib.import_module("runpy")
        runpy._run_module_as_main(invocation.target)
    else:
        code = CODE.of_source(invocation.target, "<string>")
        linecache._register_code(code, invocation.target, "<string>")  # type: ignore[attr-defined]
        exec(code, vars(main))


def _find_script(name: str) -> str:
    path = absolute(cpu.thread, name)
    try:
        found = stat_(path)
    except OSError as error:
        print(f"{sys.executable}: can't open file {path!r}: [Errno {error.errno}] {error.strerror}", file=sys.stderr)
        raise SystemExit(_CANNOT_OPEN) from None
    if not stat.S_ISREG(found.st_mode) or path.endswith((".zip", ".pyz", ".pyc")):
        leave(f"it runs {name}, which is no source file")
    return path


def run_to_exit(program: Callable[[], object], finalize: Callable[[], bool]) -> NoReturn:
    """``finalize`` returns whether the output was flushed."""
    code = 0
    try:
        program()
    except SystemExit as wanted:
        code = _exit_code(wanted.code)
    except BaseException as error:
        code = -signal.SIGINT if isinstance(error, KeyboardInterrupt) else 1
        _report(lambda: sys.excepthook(type(error), error, error.__traceback__))  # noqa: F821
    if not finalize():
        code = code or _CANNOT_FLUSH
    cpu.thread.process.supervisor.exit(code)


def _exit_code(value: object) -> int:
    if value is None or isinstance(value, int):
        return (value or 0) & 0xFF
    _report(lambda: print(value, file=sys.stderr))
    return 1


def _report(action: Callable[[], object]) -> None:
    """Python prints the errors of such steps, and goes on."""
    try:
        action()
    except SystemExit:
        pass
    except BaseException:
        with suppress(Exception):
            traceback.print_exc()


def _finalize() -> bool:
    if threading := sys.modules.get("threading"):
        _report(threading._shutdown)
    functions = Active.interpreter.exit_functions
    while functions:
        _report(functions.pop())
    return flush_files()


def flush_files() -> bool:
    is_flushed = True
    for file in (sys.stdout, sys.stderr, *Active.interpreter.writers.values()):
        try:
            if file is not None and not getattr(file, "closed", False):
                file.flush()
        except Exception:
            is_flushed &= file is not sys.stdout
    return is_flushed
