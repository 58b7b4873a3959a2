"""When a program counts as exited, and what is recorded about the exit.

Shared by the backends ``boxes`` and ``virtual``.

A program whose first process exits with code 0 has gone into the background and lives as long as any of its processes.
If the first process fails, or a process in the background crashes, the backend kills the others, as an init system
would.
"""

import re
import signal

from harness.record.pattern_search import first_match
from nemesis.backend_interface import Evidence
lazy from harness.backends.contract import RunDisturbed

EXIT_OUTPUT_LINES = 5
"""How many of a program's last lines are recorded with its exit."""
BUG_LINES = 100
"""How many final output lines are searched for the system's ``bug_line`` pattern.

A stack trace may follow the match.
"""
CRASHES = frozenset(-one for one in (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGILL, signal.SIGFPE))
KILL_NOTE = "sent_kill"
"""The note that a node's program has sent SIGKILL or SIGTERM, or that a fault has killed one of its children.

The node's death by such a signal then need not come from outside.
"""
_FATAL_SIGNALS = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


def fatal_signal(code: int | None) -> str:
    """The signal's name, if a process with this exit code was killed as an operator or the kernel would kill it."""
    return next((number.name for number in _FATAL_SIGNALS if code in (-number, shell_code(-number))), "")


def check_not_killed(who: str, code: int) -> None:
    """Raises RunDisturbed if one of the harness's own processes has died of a signal that only others send."""
    if code < 0 and (name := fatal_signal(code)):
        hint = "; the kernel does this when memory runs out" if code == -signal.SIGKILL else ""
        raise RunDisturbed(f"{who} was killed from outside with {name}{hint}")


def exit_evidence(code: int | None, lines: list[str], bug_line: str, process: str) -> Evidence:
    """``lines``: the last ``BUG_LINES`` of the program's output. ``process``: its name, if the node runs several."""
    evidence: Evidence = {"code": code, "said": "\n".join(lines[-EXIT_OUTPUT_LINES:])}
    bugs = [line for line in lines if bug_line and first_match(re.compile(bug_line), line)]
    if bugs:
        evidence["bug"] = bugs[-1]
    if process:
        evidence["process"] = process
    return evidence


def shell_code(code: int) -> int:
    """Convert an exit code or a negated signal number to the code that a shell reports."""
    return code if code >= 0 else 128 - code
