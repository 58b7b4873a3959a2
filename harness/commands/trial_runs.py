"""A short run on each backend, for `torture doctor`.

Each trial is the command that a user would type, in a process of its own, so a backend that hangs or crashes is
reported like any other that fails. Everything that it writes goes to a temporary directory.
"""

import os
import shlex
import subprocess
import tempfile
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

import msgspec

from harness.backends.entry import BackendEntry
from harness.backends.probe.abilities import why_not_linux
from harness.backends.probe.advice import COMMAND_INDENT, problem
from harness.backends.python_command import ROOT, python
from harness.commands.probes import Finding
from harness.record.results import EXIT_USAGE
from harness.system_kind import kind_deployed_as

TRIAL_S = 120.0
STOP_S = 5.0
MAX_AT_A_TIME = 4
COMMAND_COLUMNS = 76
EXAMPLES = ROOT / "harness" / "examples"
_SMALL_RUN = ("--faults", "none", "--duration", "500ms", "--clients", "2", "--rate", "40", "--keys", "1")


class _Outcome(msgspec.Struct):
    """The fields that are needed from a command's JSON."""

    sentence: str = ""
    error: str = ""


def try_backends(entries: Sequence[BackendEntry]) -> Iterator[Finding]:
    """Yield a finding for each backend, in order. Closing the iterator stops the runs and deletes their files."""
    at_a_time = min(os.cpu_count() or 1, MAX_AT_A_TIME)
    with ExitStack() as cleanup:
        running: deque[_Trial] = deque()
        for entry in entries:
            running.append(_Trial(entry, cleanup))
            if len(running) == at_a_time:
                yield running.popleft().finding()
        for trial in running:
            yield trial.finding()


def _arguments(entry: BackendEntry) -> list[str]:
    usual = ["run", "--backend", entry.name, *_SMALL_RUN]
    return kind_deployed_as(entry.deployments[0]).doctor_command(usual, entry, EXAMPLES)


def _wrapped_command(words: list[str]) -> str:
    """Break the command between words, so that it fits a terminal and can still be pasted."""
    first, *others = map(shlex.quote, words)
    lines = [COMMAND_INDENT + first]
    for word in others:
        if len(lines[-1]) + len(word) < COMMAND_COLUMNS:
            lines[-1] += f" {word}"
        else:
            lines.append(COMMAND_INDENT * 2 + word)
    return " \\\n".join(lines)


class _Trial:
    """Starts the run, unless the machine probe already knows why it cannot work."""

    def __init__(self, entry: BackendEntry, cleanup: ExitStack) -> None:
        self._entry = entry
        self._refusal = entry.why_not_here()
        if self._refusal:
            return
        self._arguments = [*_arguments(entry), "--seed", "1"]
        self._folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="torture-doctor-")))
        command = [*python("harness"), *self._arguments, "--json", "--store", str(self._folder / "store")]
        environment = os.environ | {"TMPDIR": str(self._folder), "TORTURE_PICTURES": "0"}
        with (self._folder / "stdout").open("wb") as stdout, (self._folder / "stderr").open("wb") as stderr:
            # In a group of its own it misses Ctrl-C, so it is interrupted only once, by `_stop`.
            self._process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr, env=environment, process_group=0
            )
        cleanup.callback(self._stop)

    def finding(self) -> Finding:
        """Wait for the run to end."""
        failure = self._refusal or self._failure()
        return Finding(f"backend {self._entry.name}", ok=not failure, required=False, what=failure or self._entry.about)

    def _failure(self) -> str:
        try:
            code = self._process.wait(TRIAL_S)
        except subprocess.TimeoutExpired:
            self._stop()
            return self._with_command(f"a short run did not end within {TRIAL_S:g} s")
        if code == 0:
            return ""
        if code == EXIT_USAGE and why_not_linux():
            return why_not_linux()
        return self._with_command(f"a short run ended with exit code {code}: {self._last_words()}")

    def _last_words(self) -> str:
        try:
            outcome = msgspec.json.decode((self._folder / "stdout").read_bytes(), type=_Outcome)
        except msgspec.DecodeError:
            lines = (self._folder / "stderr").read_text(errors="replace").strip().splitlines()
            return lines[-1] if lines else "it printed nothing"
        text, _, _deleted_log = (outcome.error or outcome.sentence).partition(f"; see {self._folder}")
        return " ".join(text.split())

    def _with_command(self, cause: str) -> str:
        command = _wrapped_command(["torture", *self._arguments])
        return problem(cause, f"Repeat the run on {self._entry.name} to get its logs:\n{command}")

    def _stop(self) -> None:
        self._process.terminate()
        try:
            self._process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
