"""Protocol: a Maelstrom node replies to clients as its workload requires.

Rules
-----
* protocol/no-message: every line on standard output is one message to an existing destination.
* protocol/wrong-answer: every reply to a client has the right type, in_reply_to and fields.
* protocol/node-ended: no node exits on its own.
* protocol/never-succeeded: some request succeeded, and so did every kind of request that was sent at least ten times.
"""

import re
from collections import Counter
from collections.abc import Iterable

from harness.checkers.calls import Call
from harness.checkers.case import Case, conclude
from harness.foreign.maelstrom.messages import BAD_LINES
from harness.programs.checks.facts import notes
from harness.record.log_lines import last_lines
from harness.record.results import CheckResult, Coverage, Violation

NAME = "protocol"
ABOUT = "Nodes follow the Maelstrom protocol."
BAD_ANSWER = "BadAnswer"
"""The prefix of an operation's error message if the client rejected the reply."""
MIN_ATTEMPTS = 10
LOG_LINES_SEARCHED = 100
ERROR_LINE = re.compile(r"\w(Error|Exception)\b|\b(error|panic|exception)\b")


def check(case: Case) -> CheckResult:
    attempts = Counter(call.f for call in case.calls)
    succeeded = {call.f for call in case.calls if call.type == "ok"}
    never = sorted(set(attempts) - succeeded)
    violations = [
        *_exits(case),
        *_bad_lines(case),
        *_wrong_answers(case),
        *_never_succeeded(case, [f for f in never if attempts[f] >= MIN_ATTEMPTS or not succeeded]),
    ]
    summary = f"every kind of request got well-formed replies ({', '.join(sorted(succeeded)) or 'none'})"
    coverage = Coverage(len(succeeded), len(attempts), "kinds of request")
    return conclude(NAME, ABOUT, case, ("history",), violations, summary, {"never_succeeded": never}, coverage=coverage)


def _exits(case: Case) -> Iterable[Violation]:
    first_exits = {row.targets[0]: row for row in reversed(notes(case, "exit"))}
    for name, row in first_exits.items():
        output = str(row.evidence.get("said") or "").strip().splitlines()
        last = f"; its last output was: {output[-1]}" if output else ""
        text = f"{name} exited with code {row.evidence.get('code')}{last}"
        yield Violation("protocol/node-ended", text, row.time_ns, agents=(name,), details={"said": output})


def _bad_lines(case: Case) -> Iterable[Violation]:
    """One violation for each kind of bad line, whichever node wrote it."""
    rows = [row for row in notes(case, "mistake") if row.evidence["kind"] in BAD_LINES]
    first_of_kind = {row.evidence["kind"]: row for row in reversed(rows)}
    for row in first_of_kind.values():
        name = row.targets[0]
        yield Violation("protocol/no-message", f"{name}: {row.evidence['text']}", row.time_ns, agents=(name,))


def _wrong_answers(case: Case) -> Iterable[Violation]:
    """One violation for each kind of request."""
    wrong: dict[str, list[Call]] = {}
    for call in case.calls:
        if (call.error or "").startswith(BAD_ANSWER):
            wrong.setdefault(call.f, []).append(call)
    for f, calls in wrong.items():
        reason = str(calls[0].error).partition(": ")[2]
        text = f"{len(calls)} replies to {f} were malformed: {reason}"
        yield Violation("protocol/wrong-answer", text, calls[0].call_ns, operations=(calls[0].as_dict(),))


def _never_succeeded(case: Case, functions: list[str]) -> Iterable[Violation]:
    for f in functions:
        errors = Counter(call.error or "no answer" for call in case.calls if call.f == f)
        error, times = errors.most_common(1)[0]
        text = f"no {f} ever succeeded, in {errors.total()} attempts; {times} times: {error}{_last_error_line(case)}"
        yield Violation("protocol/never-succeeded", text, case.ended_ns)


def _last_error_line(case: Case) -> str:
    for path in sorted((case.run.directory / "logs").glob("*.[0-9]*.log")):
        for line in reversed(last_lines(path, LOG_LINES_SEARCHED)):
            if ERROR_LINE.search(line):
                return f"; {path.name.partition('.')[0]} printed: {line.strip()[:200]}"
    return ""
