"""The stacks of Python threads, from py-spy. It only reads the process's memory."""

import re
from contextlib import suppress
from pathlib import Path, PurePosixPath

import msgspec

from harness.backends.restored_files import as_restored
from harness.programs.lines.own_code import OwnCode
from harness.programs.virtual.kernel.x86_64 import THREAD_POINTER
from harness.programs.virtual.questions import MAX_DEPTH, Stop
from harness.programs.virtual.stacks.process import StoppedProcess
from harness.programs.virtual.stacks.stack import Call, Stack, origin_of
from harness.programs.virtual.stacks.tools import PY_SPY

_INTERPRETER = re.compile(r"python[\d.]*[dt]?|libpython\d.*")
INSTALLED_LIBRARY = re.compile(r"/(?:site|dist)-packages/([^/]+)")
_STANDARD_LIBRARY = re.compile(r"^<frozen |/lib(64)?/python\d\.\d+t?/")


class _Frame(msgspec.Struct):
    name: str
    filename: str
    line: int


class _Thread(msgspec.Struct):
    thread_id: int
    """Its ``pthread_t``, which is also its thread pointer."""
    frames: list[_Frame]


def is_python(process: StoppedProcess) -> bool:
    return any(_INTERPRETER.fullmatch(PurePosixPath(region.path).name) for region in process.regions)


def python_stacks(process: StoppedProcess, own: OwnCode) -> list[Stack]:
    output = PY_SPY.run("dump", "--nonblocking", "--json", "--full-filenames", "--pid", str(process.pid))
    try:
        threads = msgspec.json.decode(output, type=list[_Thread])
    except msgspec.DecodeError as error:
        raise PY_SPY.failure(str(error)) from error
    wanted = {thread.registers[THREAD_POINTER]: thread.tid for thread in process.threads}
    return [
        Stack(tuple(_call(frame, process, own) for frame in thread.frames[:MAX_DEPTH]), wanted[thread.thread_id])
        for thread in threads
        if thread.thread_id in wanted
    ]


def reported_stacks(stop: Stop, own: OwnCode) -> tuple[Stack, ...]:
    """The stacks of threads that have told their own frames."""
    stacks = []
    for thread in (thread for process in stop.processes for thread in process.threads if thread.frames):
        calls = [_call_in(name, file, line, own, _changed_on_host_ns(file)) for name, file, line in thread.frames]
        stacks.append(Stack(tuple(calls), thread.tid))
    return tuple(stacks)


def _call(frame: _Frame, process: StoppedProcess, own: OwnCode) -> Call:
    file = frame.filename.removeprefix(f"/proc/{process.pid}/root")
    return _call_in(frame.name, file, frame.line, own, _changed_ns(file, process))


def _call_in(function: str, file: str, line: int, own: OwnCode, changed_ns: int | None) -> Call:
    library = INSTALLED_LIBRARY.search(file)
    is_own = own.has_file(file, default=bool(library) or not _STANDARD_LIBRARY.search(file))
    origin = origin_of(is_own, library[1] if library else "")
    return Call(function, function.replace(".<locals>", ""), file, line, origin, changed_ns)


def _changed_on_host_ns(file: str) -> int | None:
    """None if the run has read an earlier copy of the file."""
    with suppress(OSError):
        if Path(file).is_absolute() and Path(file).samefile(as_restored(file)):
            return Path(file).stat().st_mtime_ns
    return None


def _changed_ns(file: str, process: StoppedProcess) -> int | None:
    """None unless the host has this very file. An image may have another one at the same path."""
    with suppress(OSError):
        if Path(file).is_absolute() and process.file(file).read_bytes() == Path(file).read_bytes():
            return Path(file).stat().st_mtime_ns
    return None
