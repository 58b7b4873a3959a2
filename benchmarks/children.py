"""Starts the processes of a benchmark, and makes sure that they are killed when it ends."""

import os
import subprocess
import sys
from pathlib import Path
from types import TracebackType
from typing import Any

from harness.host.children import die_with_parent

ROOT = Path(__file__).parent.parent
EXIT_TIMEOUT_S = 5.0


class Children:
    """A context manager that kills the process group of every process started through it."""

    def __init__(self) -> None:
        self.processes: list[subprocess.Popen[str]] = []

    def __enter__(self) -> Children:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        for process in self.processes:
            if process.poll() is None:
                os.killpg(process.pid, 9)
        for process in self.processes:
            process.wait(timeout=EXIT_TIMEOUT_S)
            for pipe in (process.stdin, process.stdout):
                if pipe is not None:
                    pipe.close()

    def start(self, arguments: list[str], log: Path, cwd: Path = ROOT, **options: Any) -> subprocess.Popen[str]:
        """Start a process in a new process group, with its standard error appended to ``log``."""
        parent = os.getpid()
        with log.open("a") as errors:
            process = subprocess.Popen(
                arguments,
                stderr=errors,
                text=True,
                cwd=cwd,
                start_new_session=True,
                preexec_fn=lambda: die_with_parent(parent),
                **options,
            )
        self.processes.append(process)
        return process

    def start_module(self, module: str, *arguments: str, log: Path) -> subprocess.Popen[str]:
        """``python -m module`` with a pipe to and from it."""
        return self.start(
            [sys.executable, "-m", module, *arguments], log, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
