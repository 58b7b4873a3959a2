"""Runs the tests that execute a mutant's line, in a forked process in which the mutant has replaced its function."""

import ast
import gc
import importlib
import inspect
import multiprocessing
import os
import resource
import signal
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property, reduce
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any

import psutil
import pytest

from benchmarks.children import ROOT
from benchmarks.mutation.edits import Mutant, functions_in
from harness.host.children import die_with_parent

SPARE_BYTES = 1 << 30
"""How much memory an endless loop may take."""
MIN_WAIT_S = 3.0
SLOWDOWN = 5
"""A check hangs if it takes this multiple of its usual time."""
_SURVIVED = -1
_NOT_INSTALLED = -2


@dataclass(frozen=True, eq=False)
class Check:
    name: str
    passes: Callable[[], bool]
    lines: set[tuple[str, int]]
    processor_s: float
    elapsed_s: float

    def executes(self, mutant: Mutant) -> bool:
        return any((mutant.path, line) in self.lines for line in mutant.lines)


def observe(name: str, passes: Callable[[], bool], paths: Collection[str]) -> Check:
    """Run a check on the unchanged code, and note which lines of these files it executes."""
    watched = {str(ROOT / path): path for path in paths}
    packages = {_module_name(path).rpartition(".")[0] for path in paths}
    lines = set()

    def passes_uncached() -> bool:
        _clear_caches(packages)
        return passes()

    def on_line(frame: FrameType, _event: str, _argument: object) -> Any:
        lines.add((watched[frame.f_code.co_filename], frame.f_lineno))
        return on_line

    def on_call(frame: FrameType, _event: str, _argument: object) -> Any:
        return on_line if frame.f_code.co_filename in watched else None

    began_s = time.monotonic()
    used_s = time.process_time()
    sys.settrace(on_call)
    try:
        has_passed = passes_uncached()
    finally:
        sys.settrace(None)
    if not has_passed:
        pytest.exit(f"{name} fails without any mutant; repair that first")
    return Check(name, passes_uncached, lines, time.process_time() - used_s, time.monotonic() - began_s)


def _module_name(path: str) -> str:
    return path.removesuffix(".py").replace("/", ".")


def _clear_caches(packages: Collection[str]) -> None:
    """Otherwise only the first check would execute a cached function, and all would see the original's results."""
    for name, module in list(sys.modules.items()):
        if name.rpartition(".")[0] in packages:
            for member in _members_of(module):
                if hasattr(member, "cache_clear") and member.__module__ == name:
                    member.cache_clear()


def _members_of(module: ModuleType) -> Iterator[Any]:
    """Including those of its classes."""
    for member in list(vars(module).values()):
        if isinstance(member, type):
            yield from (getattr(method, "__func__", method) for method in vars(member).values())
        else:
            yield member


class Trials:
    def __init__(self, checks: list[Check], budget_s: float) -> None:
        self._checks = checks
        self._budget_s = budget_s
        self._catches: dict[str, Counter[Check]] = defaultdict(Counter)
        """File -> how many of its mutants each check has caught."""

    def first_failure(self, mutant: Mutant) -> Check | None:
        """The check that fails or hangs with the mutant. None if none does within the budget."""
        catches = self._catches[mutant.path]
        checks = [check for check in self._checks if check.executes(mutant)]
        checks.sort(key=lambda check: check.elapsed_s / (1 + 20 * catches[check]))
        failed = self._try(mutant, checks) if checks else None
        if failed is None:
            return None
        if not catches[failed] and self._try(replace(mutant, source=mutant.original), [failed]):
            pytest.exit(f"{failed.name} fails when it is repeated without the mutant; repair that first")
        catches[failed] += 1
        return failed

    def _try(self, mutant: Mutant, checks: list[Check]) -> Check | None:
        fork = multiprocessing.get_context("fork")
        running = fork.Value("i", _NOT_INSTALLED, lock=False)
        process = fork.Process(target=self._run, args=(mutant, checks, running, os.getpid()))
        process.start()
        assert process.pid is not None
        try:
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # as a zombie, it keeps the session's id taken
        finally:
            _kill_session(process.pid)
            process.join()
        if running.value == _NOT_INSTALLED:
            pytest.exit(f"cannot install the mutant {mutant.name}")
        return None if running.value == _SURVIVED else checks[int(running.value)]

    def _run(self, mutant: Mutant, checks: list[Check], running: Any, parent: int) -> None:
        os.setsid()
        die_with_parent(parent)
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
        install(mutant)
        limit_bytes = psutil.Process().memory_info().vms + SPARE_BYTES
        resource.setrlimit(resource.RLIMIT_AS, (limit_bytes, limit_bytes))
        for index, check in enumerate(checks):
            if time.process_time() > self._budget_s:
                break
            running.value = index
            # Their signals end the process.
            signal.setitimer(signal.ITIMER_VIRTUAL, 1 + SLOWDOWN * check.processor_s)
            signal.setitimer(signal.ITIMER_REAL, MIN_WAIT_S + SLOWDOWN * check.elapsed_s)
            if not check.passes():
                return
        running.value = _SURVIVED


def _kill_session(leader: int) -> None:
    """A broken nemesis leaves the processes of a test paused or running."""
    for pid in psutil.pids():
        with suppress(ProcessLookupError):
            if os.getsid(pid) == leader:
                os.kill(pid, signal.SIGKILL)


def install(mutant: Mutant) -> None:
    module = importlib.import_module(_module_name(mutant.path))
    function = _function_in(reduce(getattr, mutant.function.split("."), module))
    code = _compiled(mutant, function.__code__)
    _replace_closures(function.__code__, code)
    function.__code__ = code


def _compiled(mutant: Mutant, original: CodeType) -> CodeType:
    """A function only takes new code with the same free variables, so dead code names those that an edit may drop."""
    tree = ast.parse(mutant.source)
    free_variables = {code.co_name: code.co_freevars for code in _codes_in(original)}
    for node in ast.walk(dict(functions_in(tree))[mutant.function]):
        if isinstance(node, ast.FunctionDef) and free_variables.get(node.name):
            node.body += ast.parse(f"if False: {', '.join(free_variables[node.name])}").body
    codes = _codes_in(compile(tree, str(ROOT / mutant.path), "exec"))
    return next(code for code in codes if code.co_qualname == mutant.function)


def _replace_closures(original: CodeType, edited: CodeType) -> None:
    """The inner functions that it has returned already, as when a module fills a table, get the edit too."""
    edited_codes = {code.co_qualname: code for code in _codes_in(edited)}
    for old in _codes_in(original):
        new = edited_codes.get(old.co_qualname)
        is_inner_def = old is not original and old.co_name.isidentifier()
        if not is_inner_def or new is None:
            continue
        gc.unfreeze()  # frozen objects are not searched
        for closure in gc.get_referrers(old):
            if isinstance(closure, FunctionType):
                closure.__code__ = new


def _function_in(member: Any) -> Any:
    """The plain function behind a method or a decorator."""
    if isinstance(member, property):
        member = member.fget
    elif isinstance(member, cached_property):
        member = member.func
    elif inspect.ismethod(member):
        member = member.__func__
    return inspect.unwrap(member)


def _codes_in(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _codes_in(constant)
