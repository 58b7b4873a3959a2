"""Finds and runs the external tools that read stacks."""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

TIMEOUT_S = 20


class NoStacks(Exception):
    """The argument is a sentence for the user."""


class ToolUnusable(NoStacks):
    """It would fail in the same way again."""


class Tool(NamedTuple):
    program: str
    languages: str
    install: str
    """A command."""

    def find(self) -> str | None:
        """pip puts programs next to Python, which need not be on the PATH."""
        return shutil.which(self.program) or shutil.which(self.program, path=Path(sys.executable).parent)

    def run(self, *arguments: str) -> str:
        """Returns its output, even if that is partial. Raises NoStacks if there is none."""
        path = self.find()
        if path is None:
            raise ToolUnusable(f"For stacks of {self.languages}, install {self.program}: {self.install}")
        environment = os.environ | {"DEBUGINFOD_URLS": "", "LC_ALL": "C", "RUST_BACKTRACE": "0"}  # no downloads
        try:
            done = subprocess.run(
                [path, *arguments], stdin=subprocess.DEVNULL, capture_output=True, env=environment, timeout=TIMEOUT_S
            )
        except subprocess.TimeoutExpired:
            raise ToolUnusable(f"Stacks are missing, because {self.program} took over {TIMEOUT_S} s.") from None
        if not done.stdout:
            raise self.failure(done.stderr.decode(errors="replace") or f"exit code {done.returncode}")
        return done.stdout.decode(errors="replace")

    def failure(self, why: str) -> NoStacks:
        first_line = why.strip().partition("\n")[0]
        return NoStacks(f"Stacks are missing, because {self.program} failed: {first_line[:200]}")


EU_STACK = Tool("eu-stack", "C, C++ and Rust", "sudo apt-get install elfutils binutils")
ADDR2LINE = EU_STACK._replace(program="addr2line")
PY_SPY = Tool("py-spy", "Python", "pip install py-spy")
TOOLS = (EU_STACK, ADDR2LINE, PY_SPY)
