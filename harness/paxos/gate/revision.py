"""A private copy of one revision of this project, and the processes that run requests in it."""

import contextlib
import importlib.util
import json
import marshal
import os
import pickle
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Sequence
from functools import cache
from itertools import groupby
from pathlib import Path
from types import CodeType
from typing import Any, NamedTuple

from harness.errors import UserError
from harness.paxos.gate.sources import PACKAGES, matters
from harness.paxos.meters.hits import HITS_VARIABLE, marked
from harness.paxos.meters.requests import COSTS_VARIABLE, Checked, Request
from harness.record.own_commit import PACKAGE_ROOT, git_environment
from harness.regression.build_server import TARGET_VARIABLES
from harness.regression.changed_lines import Line, with_probes
from harness.regression.work_counters import with_counters

METERS = "harness.paxos.meters"
_METERS_FOLDER = Path(*METERS.split("."))
_HITS_MODULE = "torture_gate_hits"
"""A copy of the meters' ``hits``. Some tests import ``paxos_impl`` where ``harness`` is another package."""
_INSTALL_METER = f"""
if "{COSTS_VARIABLE}" in __import__("os").environ:
    __import__("importlib").import_module("{METERS}.real_agent").install()
"""
_FORGET_EDITABLE_INSTALL = """\
import sys

for finder in list(sys.meta_path):
    module = sys.modules.get(finder.__module__)
    if "paxos_impl" in getattr(module, "MAPPING", ()):
        sys.meta_path.remove(finder)
"""
"""After `pip install -e`, a finder of setuptools would take each module that a revision lacks from the working tree."""
_UNCHECKED_PYC = importlib.util.MAGIC_NUMBER + (1).to_bytes(4, "little") + bytes(8)
"""The header of a compiled module that Python uses without looking at its source (PEP 552)."""
_INVALID = (SyntaxError, UnicodeDecodeError)
"""A file that raises these is left as it is. Importing it reports the error."""


class CannotRun(Exception):
    """The revision's process has ended, typically because its code cannot be imported."""


class Answer(NamedTuple):
    value: Any
    executed: frozenset[int]
    """The indexes of the probed lines that ran."""
    processor_s: float


def link_or_copy(source: str | Path, target: str | Path) -> None:
    """For files that are only ever replaced. Some disks take milliseconds to delete a copy, and a tree has thousands."""
    Path(target).unlink(missing_ok=True)
    try:
        os.link(source, target)
    except OSError:
        shutil.copy2(source, target)


def _copy_folder(source: Path, target: Path) -> None:
    def copy(file: str, new: str) -> None:
        if file.endswith(".pyc"):
            link_or_copy(file, new)
        else:
            shutil.copy2(file, new)

    shutil.copytree(source, target, copy_function=copy, ignore_dangling_symlinks=True)


def copy_packages(source: Path, tree: Path) -> None:
    for package in PACKAGES:
        if not (source / package).is_dir():
            raise UserError(f"{source} lacks {package}/; check that folder out, or judge a commit with --head")
        _copy_folder(source / package, tree / package)


def copy_if_present(source: Path, tree: Path, names: Sequence[str]) -> None:
    for name in names:
        if (source / name).is_dir():
            _copy_folder(source / name, tree / name)
        elif (source / name).is_file():
            shutil.copyfile(source / name, tree / name)


def add_meters(tree: Path) -> None:
    """Give a copy the measuring code of the running gate, in place of its own, and keep its imports inside it."""
    (tree / "sitecustomize.py").write_text(_FORGET_EDITABLE_INSTALL, encoding="utf-8")
    shutil.rmtree(tree / _METERS_FOLDER, ignore_errors=True)
    shutil.copytree(PACKAGE_ROOT / _METERS_FOLDER, tree / _METERS_FOLDER)
    with contextlib.suppress(FileNotFoundError), (tree / "paxos_impl" / "__init__.py").open("a") as package:
        package.write(_INSTALL_METER)


def add_probes(tree: Path, lines: Sequence[Line]) -> None:
    """Compile the files of these sorted lines with probes. Every process that imports them then has the probes."""
    shutil.copyfile(PACKAGE_ROOT / _METERS_FOLDER / "hits.py", tree / f"{_HITS_MODULE}.py")
    for path, numbered in groupby(enumerate(lines), key=lambda pair: pair[1].path):
        indexes = {line.number: index for index, line in numbered}
        with contextlib.suppress(*_INVALID):
            module = with_probes((tree / path).read_text(encoding="utf-8"), indexes, _HITS_MODULE)
            _store_compiled(tree / path, compile(module, path, "exec", dont_inherit=True))


def add_counters(tree: Path) -> None:
    """Compile ``paxos_impl`` with counters of its work."""
    for source in (tree / "paxos_impl").rglob("*.py"):
        path = str(source.relative_to(tree))
        if matters(path):
            with contextlib.suppress(*_INVALID):
                _store_compiled(source, _counting_code(source.read_text(encoding="utf-8"), path))


def borrow_compiled(tree: Path, other: Path) -> None:
    """Take the compiled files of equal sources from another tree, which saves seconds at the first start."""
    for source in tree.rglob("*.py"):
        twin = other / source.relative_to(tree)
        if _compiled(twin).is_file() and twin.is_file() and twin.read_bytes() == source.read_bytes():
            shutil.copystat(twin, source)
            _compiled(source).parent.mkdir(exist_ok=True)
            link_or_copy(_compiled(twin), _compiled(source))


def share_sources(tree: Path, other: Path) -> None:
    """Link the sources that are equal in two finished private trees."""
    for source in list(tree.rglob("*.py")):
        twin = other / source.relative_to(tree)
        if twin.is_file() and twin.read_bytes() == source.read_bytes():
            link_or_copy(twin, source)


@cache
def _counting_code(text: str, path: str) -> CodeType:
    return compile(with_counters(text, path, f"{METERS}.work"), path, "exec", dont_inherit=True)


def _compiled(source: Path) -> Path:
    return source.parent / "__pycache__" / f"{source.stem}.{sys.implementation.cache_tag}.pyc"


def _store_compiled(source: Path, code: CodeType) -> None:
    """Python corrects the file name in the code when it loads it."""
    compiled = _compiled(source)
    compiled.parent.mkdir(exist_ok=True)
    compiled.unlink(missing_ok=True)  # other trees may share it
    compiled.write_bytes(_UNCHECKED_PYC + marshal.dumps(code))


def environment_for(tree: Path) -> dict[str, str]:
    """Python imports from ``tree``, uses the compiled files there, and orders sets alike in every process."""
    unwanted = ("PYTHONDONTWRITEBYTECODE", "PYTHONPYCACHEPREFIX", "PYTHONOPTIMIZE", *TARGET_VARIABLES)
    inherited = {name: value for name, value in git_environment().items() if name not in unwanted}
    return inherited | {"PYTHONPATH": str(tree), "PYTHONHASHSEED": "0", "OPENBLAS_NUM_THREADS": "1"}


def run_torture(code: Path, *arguments: str, timeout_s: float = 120) -> dict[str, Any]:
    """Run a command of the revision in ``code``. Returns what it printed, or nothing if it failed."""
    command = [sys.executable, "-m", "harness", *arguments, "--json"]
    try:
        done = subprocess.run(
            command, cwd=code, env=environment_for(code), capture_output=True, timeout=timeout_s, check=False
        )
        printed: dict[str, Any] = json.loads(done.stdout)
    except subprocess.TimeoutExpired, ValueError:
        return {}
    return printed


class Revision:
    """Any number of threads may call ``ask``. Each gets a process, which is kept for later requests.

    ``prepare`` completes the tree before the first request, so a revision that is never asked costs nothing.
    """

    def __init__(self, tree: Path, probes: int = 0, prepare: Callable[[Path], None] | None = None) -> None:
        self.tree = tree
        self._prepare = prepare
        self._probes = probes
        self._lock = threading.Lock()
        self._servers: list[_Server] = []
        self._idle: list[_Server] = []
        self._closed = False

    def ask(self, request: Request) -> Answer:
        """Raises CannotRun."""
        with self._lock:
            if self._closed:
                raise CannotRun("the gate has ended")
            if self._prepare is not None:
                self._prepare(self.tree)
                self._prepare = None
            if not self._idle:
                self._servers.append(_Server(self.tree, len(self._servers), self._probes))
                self._idle.append(self._servers[-1])
            server = self._idle.pop()
        answer = server.ask(request)
        with self._lock:
            self._idle.append(server)
        return answer

    @property
    def processor_s(self) -> float:
        """The processor time of the finished requests."""
        return sum(server.processor_s for server in self._servers)

    def close(self) -> None:
        """End all processes. Requests in progress raise CannotRun."""
        with self._lock:
            self._closed = True
            servers = self._servers
            self._servers = []
        for server in servers:
            server.kill()


class _Server:
    def __init__(self, tree: Path, number: int, probes: int) -> None:
        self.processor_s = 0.0
        self._tree = tree
        self._hits = tree / f"hits.{number}"
        self._hits.write_bytes(bytes(max(1, probes)))
        self._log = tree / f"errors.{number}"
        with self._log.open("wb") as errors:
            self._process = subprocess.Popen(
                [sys.executable, "-m", METERS],
                cwd=tree,
                env=environment_for(tree) | {HITS_VARIABLE: str(self._hits)},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                start_new_session=True,
            )

    def ask(self, request: Request) -> Answer:
        assert self._process.stdin is not None and self._process.stdout is not None
        before_s = self.processor_s
        try:
            self._process.stdin.write(pickle.dumps(request))
            self._process.stdin.flush()
            value = pickle.load(self._process.stdout)
            self.processor_s = pickle.load(self._process.stdout)
        except (EOFError, OSError, ValueError, pickle.UnpicklingError) as error:
            raise CannotRun(self._last_words()) from error
        executed = marked(self._hits.read_bytes())
        if isinstance(value, Checked):
            executed = executed.union(*value.executed)
        return Answer(value, executed, self.processor_s - before_s)

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        for pipe in (self._process.stdin, self._process.stdout):
            assert pipe is not None
            with contextlib.suppress(OSError):
                pipe.close()

    def _last_words(self) -> str:
        """The exception that ended the process, and where it was raised."""
        lines = self._log.read_text(errors="replace").replace(f"{self._tree}/", "").strip().splitlines()
        if not lines:
            return "its process ended without a message"
        places = [line.strip() for line in lines if line.lstrip().startswith("File ")]
        return f"{lines[-1]} ({places[-1]})" if places else lines[-1]
