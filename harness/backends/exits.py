"""When a program counts as exited, and what is recorded about the exit.

Shared by the backends ``boxes`` and ``virtual``.

A program whose first process exits with code 0 has gone into the background and lives as long as any of its processes.
If the first process fails, or a process in the background crashes, the backend kills the others, as an init system
would.
"""

import re
import signal

from nemesis.port import Evidence

EXIT_OUTPUT_LINES = 5
"""How many of a program's last lines are recorded with its exit."""
BUG_LINES = 100
"""How many final output lines are searched for the system's ``bug_line`` pattern.

A stack trace may follow the match.
"""
CRASHES = frozenset(-one for one in (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGILL, signal.SIGFPE))


def exit_evidence(code: int | None, lines: list[str], bug_line: str, process: str) -> Evidence:
    """``lines``: the last ``BUG_LINES`` of the program's output. ``process``: its name, if the node runs several."""
    evidence: Evidence = {"code": code, "said": "\n".join(lines[-EXIT_OUTPUT_LINES:])}
    bugs = [line for line in lines if bug_line and re.search(bug_line, line)]
    if bugs:
        evidence["bug"] = bugs[-1]
    if process:
        evidence["process"] = process
    return evidence


def shell_code(code: int) -> int:
    """Convert an exit code or a negated signal number to the code that a shell reports."""
    return code if code >= 0 else 128 - code
