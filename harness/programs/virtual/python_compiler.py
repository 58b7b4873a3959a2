"""Compiles the Python modules that traced programs import, and keeps the bytecode for the later runs of this process.

The key is the source's text, so an edit is never missed. Bytecode also reflects the state of the interpreter that wrote
it, such as its interned strings, and affects the memory of the one that loads it. So every module is compiled in a new
fork of an interpreter that never changes.
"""

import hashlib
import os
import pickle
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from harness.backends.contract import RunDisturbed
from harness.programs.virtual.questions import PythonModule

MAX_KEPT_BYTES = 256 << 20
OLDEST_MINOR = 11
"""Before Python 3.11, the order of a constant set depends on the compiler's addresses."""
_SERVER = r"""
import _pickle, importlib.util, marshal, os, sys
compile("", "", "exec")  # the first call is slow
while os.fork():
    if os.wait()[1]:
        os._exit(0)
source, level = _pickle.load(sys.stdin.buffer)
try:
    code = compile(source, "<the import sets this name>", "exec", optimize=level)
    never_checked = b"\1\0\0\0"
    data = importlib.util.MAGIC_NUMBER + never_checked + importlib.util.source_hash(source) + marshal.dumps(code)
except Exception:
    data = b""
_pickle.dump(data, sys.stdout.buffer)
sys.stdout.flush()
os._exit(0)
"""

_kept: dict[tuple[str, int, bytes], bytes] = {}
"""By interpreter, optimization level and hash of the source."""


class PythonCompiler:
    def __init__(self) -> None:
        self._servers: dict[str, subprocess.Popen[bytes]] = {}

    def bytecode(self, module: PythonModule) -> bytes:
        """The content of a .pyc file. It is empty if the program must compile the module, as with a syntax error."""
        interpreter = _interpreter_for(module)
        if not interpreter:
            return b""
        key = (interpreter, module.optimization, hashlib.sha256(module.source).digest())
        data = _kept.get(key)
        if data is None:
            if sum(map(len, list(_kept.values()))) > MAX_KEPT_BYTES:
                _kept.clear()
            data = _kept[key] = self._compile(interpreter, module)
        return data

    def _compile(self, interpreter: str, module: PythonModule) -> bytes:
        if interpreter not in self._servers:
            self._servers[interpreter] = _start_server(interpreter)
        server = self._servers[interpreter]
        assert server.stdin is not None and server.stdout is not None
        try:
            pickle.dump((module.source, module.optimization), server.stdin)
            server.stdin.flush()
            return bytes(pickle.load(server.stdout))
        except EOFError, OSError, pickle.UnpicklingError:
            if server.wait() > 0:  # it cannot start without the node's environment, and that is so in every run
                return b""
            raise RunDisturbed(f"{interpreter} was killed while it compiled a module") from None

    def close(self) -> None:
        while self._servers:
            _, server = self._servers.popitem()
            with suppress(BrokenPipeError), server:  # closes its input, which ends it, and waits
                if server.poll() is None:
                    os.killpg(server.pid, signal.SIGCONT)  # in case it was stopped from outside


def _interpreter_for(module: PythonModule) -> str:
    """A Python of the host that has the program's version, or "". No other program may run outside its node."""
    if module.minor == sys.version_info.minor:
        return sys.executable
    is_interpreter = Path(module.program).name == f"python3.{module.minor}" and os.access(module.program, os.X_OK)
    return module.program if is_interpreter and module.minor >= OLDEST_MINOR else ""


def _start_server(interpreter: str) -> subprocess.Popen[bytes]:
    inherited = {name: os.environ[name] for name in ("LD_LIBRARY_PATH", "PYTHONHOME") if name in os.environ}
    return subprocess.Popen(
        [interpreter, "-B", "-P", "-S", "-W", "ignore", "-c", _SERVER],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        env=inherited | {"PYTHONHASHSEED": "0"},
        cwd="/",
        process_group=0,
    )
