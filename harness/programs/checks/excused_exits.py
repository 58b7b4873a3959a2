"""Decide whether a node's exit or panic is excused, by the rules ``exit/*`` of ``harness/record/excuses.py``.

A process is named NODE or NODE.PROCESS. All times are on the record's clock.
"""

import math
import re
import signal
from collections.abc import Iterator
from itertools import takewhile
from typing import NamedTuple

import msgspec

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.failures.findings import python_tracebacks, uncaught_errors
from harness.programs.checks import damaged_disks, disk_faults, refused_disks, runtime_errors
from harness.programs.checks.exposure import SHUTDOWN_NS, Exposure, Reach
from harness.programs.checks.facts import (
    EXIT_CAUSE,
    FIRST_BOOT,
    IO_ERRORS,
    KEPT_DOWN_BY,
    SIGNAL_NOTE,
    Downtime,
    declared,
    first_write_ns,
    hits,
    lacks_child,
    node_of,
    notes,
    restarts,
    shutdown_ns,
    verifications,
)
from harness.programs.checks.last_words import ROUNDING_NS, last_words, without_routine
from harness.record.contacts import CONTACTS, Contacts
from harness.record.excuses import UNCONFIRMED_EXIT
from harness.record.log_lines import LogLine
from harness.record.pattern_search import first_match
from harness.record.periods import merged
from harness.record.rows import FaultEvent
from harness.systems.loading.declared import NOTE
from nemesis.backend_interface import Evidence
from nemesis.faults import KINDS, Trait, has_trait
from nemesis.recovery.verification import PASSED

START_NS = 10_000_000_000
"""The longest that a start can last."""
QUICK_START_NS = 2_000_000_000
"""The same while no fault delays it, unless the first boot was slow."""
CLEAN_CODES = (0, -signal.SIGTERM, -signal.SIGKILL, 128 + signal.SIGTERM, 128 + signal.SIGKILL)
"""The exit codes of a clean shutdown, or of a node that its own watchdog has killed."""
_MEMORY_ERRORS = (-signal.SIGSEGV, 128 + signal.SIGSEGV)
_CRASH_SIGNALS = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL)
CRASH_CODES = tuple(code for number in _CRASH_SIGNALS for code in (-number, 128 + number))
"""A process that dies of signal N has the code -N. A shell that has started it exits with 128 + N."""
_DYING_NS = 100_000_000
"""A fatal signal that is further from any exit or panic is reported by itself."""
_NOT_AN_ANSWER = re.compile(r"connect|time.?out|timed out|closed|broken pipe|\bEOF|loading|starting", re.IGNORECASE)
_BLAMES_SURROUNDINGS = re.compile(
    r"\bin use\b|\bbind\b|connect|unreachable|unavailable|time.?out|timed out|resolve|\bpeers?\b|cluster|leader|quorum"
    r"|\block(ed)?\b",
    re.IGNORECASE,
)
_LOST_CONNECTION = re.compile(
    r"connect|broken ?pipe|\bE(CONN|PIPE|OF)|no route to host|is unreachable|time.?out|timed out", re.IGNORECASE
)
_STOPPING_NS = 1_000_000_000
"""A process that outlives an I/O error by more than this has not stopped at it, even if nobody gave it new work."""
_LOGGING_NS = 5_000_000_000
"""An orderly shutdown may get further I/O errors for this long after it has logged the first."""


class Stop(NamedTuple):
    """An exit, or a panic in a log."""

    process: str
    time_ns: int
    output: str
    """The last lines before the exit, or the panic's message."""
    code: int | None = None


def rule_for_stop(case: Case, stop: Stop) -> str:
    """The rule that lets the process stop whether or not it starts again, or "" if there is none."""
    if is_expected(case, stop):
        return "exit/expected"
    if _is_accident(case, stop):
        return ""
    reason = _reason(case, stop)
    if damaged_disks.may_stop(case, stop.process, stop.time_ns, reason):
        return "exit/damaged-disk"
    if refused_disks.may_stay_down(case, stop.process, stop.time_ns):
        return "exit/reordered-writes"
    if rule := _rule_for_io_error(case, stop):
        return rule
    if _is_crash(case, stop):  # many programs assert that their disk works, but nothing else may be taken for granted
        return ""
    if lacks_child(case, stop.process, stop.time_ns):
        return "exit/child-killed"
    if stop.time_ns > shutdown_ns(case, default=math.inf) and _LOST_CONNECTION.search(stop.output):
        return "error/at-shutdown"
    if rule := _rule_for_dependency(case, stop):
        return rule
    # The damage may be the reason, in words that are not known here.
    return UNCONFIRMED_EXIT if _may_stop_for_damage(case, stop) else ""


def _may_stop_for_damage(case: Case, stop: Stop) -> bool:
    return stop.code not in CLEAN_CODES and damaged_disks.lasting_damage(case, stop.process, stop.time_ns) is not None


def _rule_for_dependency(case: Case, stop: Stop) -> str:
    """If no connections were recorded, only the process itself can say that it has lost one."""
    reach = _has_lost_dependency(case, stop)
    if reach is Reach.UNKNOWN and not _LOST_CONNECTION.search(_reason(case, stop)):
        return UNCONFIRMED_EXIT
    return "exit/dependency" if reach else ""


def _rule_for_io_error(case: Case, stop: Stop) -> str:
    """A process must name the error for which it stops, or stop at that very error.

    One that handles the error, takes up new work and then fails has the kind of bug that disk faults are meant to find.
    """
    error = disk_faults.met_io_error(case, stop.process, stop.time_ns)
    if error is None:
        return ""
    if _names_io_error(case, stop):
        return "exit/io-error"
    if _exits_after_logging(case, stop, error.time_ns):
        later_calls = _calls_at(case, stop.process, error.time_ns + _STOPPING_NS, stop.time_ns)
        has_gone_on = any(call.type == "ok" for call in later_calls)
        return UNCONFIRMED_EXIT if has_gone_on else "exit/io-error"
    if not error.is_exact and (logged := _logged_io_errors(case, stop, stop.time_ns - _STOPPING_NS)):
        error = error._replace(time_ns=case.started_ns + logged[-1].time_ns, is_exact=True)
    decided_ns = _decided_ns(case, stop, error.time_ns)
    if decided_ns - error.time_ns > _STOPPING_NS or _has_taken_new_work(case, stop, error.time_ns, decided_ns):
        return ""
    if error.is_exact:
        return "exit/io-error"
    return UNCONFIRMED_EXIT if error.has_exited or stop.code is not None else ""


def _names_io_error(case: Case, stop: Stop) -> bool:
    texts = [_message(case, stop), stop.output if stop.code is None else ""]
    raised = python_tracebacks.last_raised(_last_words(case, stop))
    while raised := raised and raised.earlier:
        texts.append(raised.text)
    return any(map(disk_faults.DISK_ERROR.search, texts))


def _exits_after_logging(case: Case, stop: Stop, error_ns: int) -> bool:
    """Whether an exit that is no crash follows a line that names the error, and no write has worked since."""
    is_exit = stop.code is not None or runtime_errors.is_abort_of_child(stop.output)
    has_written = first_write_ns(case, node_of(stop.process), error_ns) < stop.time_ns
    return is_exit and not has_written and bool(_logged_io_errors(case, stop, error_ns - _LOGGING_NS))


def _logged_io_errors(case: Case, stop: Stop, since_ns: int) -> list[LogLine]:
    lines = [line for line in _printed_since(case, stop, since_ns) if disk_faults.DISK_ERROR.search(line.text)]
    unusual = set(without_routine(case, stop.process, [line.text for line in lines]))
    return [line for line in lines if line.text in unusual]


def _printed_since(case: Case, stop: Stop, since_ns: int) -> list[LogLine]:
    until_ns = stop.time_ns + ROUNDING_NS
    return case.logs.between(since_ns - case.started_ns, until_ns - case.started_ns, stop.process)


def _decided_ns(case: Case, stop: Stop, error_ns: int) -> int:
    """When the process said why it stops. Its other threads may go on serving from then until its exit."""
    if stop.code is None:
        return stop.time_ns
    message = _message(case, stop)
    lines = (line for line in _printed_since(case, stop, error_ns - ROUNDING_NS) if line.text.strip())
    said_ns = (case.started_ns + line.time_ns for line in lines if message.startswith(line.text.strip()))
    return max(said_ns, default=stop.time_ns)


def _has_taken_new_work(case: Case, stop: Stop, since_ns: int, until_ns: int) -> bool:
    """Whether the node has ended a request in that period, and was sent another one afterwards."""
    number = _number_of(case, stop.process)
    ends = (row for row in case.operations if row.type != "invoke" and row.node == number)
    ended_ns = min((row.time_ns for row in ends if row.time_ns > since_ns), default=until_ns)
    return any(_calls_at(case, stop.process, ended_ns, until_ns + 1))


def _has_lost_dependency(case: Case, stop: Stop) -> Reach:
    """The supervisor has seen a recent fault on something that the process may use."""
    cause = _exit_evidence(case, stop).get(EXIT_CAUSE)
    if cause is None:
        return Reach.NO
    if cause == FIRST_BOOT:
        return Reach.YES
    faults = _faults_between(case, 0, stop.time_ns)
    disruptive = Trait.RESTARTS | Trait.ISOLATES | Trait.INTERRUPTS | Trait.DELAYS_MESSAGES
    causes = [row for row in faults if row.kind == cause or has_trait(row.kind, disruptive)]
    return _exposure(case, stop).to_any(causes)


def _contacts(case: Case, stop: Stop) -> Contacts | None:
    recorded = _exit_evidence(case, stop).get(CONTACTS)
    return None if recorded is None else msgspec.convert(recorded, Contacts)


def _exposure(case: Case, stop: Stop) -> Exposure:
    return Exposure(case, stop.process, stop.time_ns, _contacts(case, stop))


def _exit_evidence(case: Case, stop: Stop) -> Evidence:
    """The evidence of this exit, or of the one that follows this panic. Empty if there is none."""
    for row in notes(case, "exit"):
        if row.targets[0] == stop.process and 0 <= row.time_ns - stop.time_ns < SHUTDOWN_NS:
            return row.evidence
    return {}


def forbidding_policy(case: Case, stop: Stop) -> str:
    """The restart policy under which a deployment would have lost this process for good, or ""."""
    return str(_exit_evidence(case, stop).get(KEPT_DOWN_BY, ""))


def rule_for_exit(case: Case, stop: Stop) -> str:
    """The rule that lets the process exit provided that it starts again, or "" if there is none."""
    if fatal_signal(case, stop) or forbidding_policy(case, stop):
        return ""
    if stop.code in CLEAN_CODES:
        return "exit/clean" if was_told_to_leave(case, stop) else ""
    was_signalled = stop.code is not None and (stop.code < 0 or stop.code in CRASH_CODES)
    if not was_signalled and not _is_accident(case, stop) and _gave_up_starting(case, stop):
        return "exit/failed-start"
    return ""


def _last_words(case: Case, stop: Stop) -> list[str]:
    return last_words(case, stop.process, stop.time_ns - case.started_ns, stop.output)


def _message(case: Case, stop: Stop) -> str:
    return runtime_errors.reason(without_routine(case, stop.process, _last_words(case, stop)))


def _reason(case: Case, stop: Stop) -> str:
    """The last lines, and the message that a stack trace may have pushed out of them."""
    return "\n".join([_message(case, stop), *without_routine(case, stop.process, stop.output.splitlines())])


def _is_crash(case: Case, stop: Stop) -> bool:
    """Whether an assertion has failed, or the process has died of a signal such as SIGABRT."""
    lines = _last_words(case, stop)
    if runtime_errors.is_failed_assertion(runtime_errors.reason(lines)):
        return True
    return stop.code in CRASH_CODES and not runtime_errors.aborts_for_exception(lines)


def _is_accident(case: Case, stop: Stop) -> bool:
    """No correct program stops with a segmentation fault, a null pointer or an index out of range."""
    if fatal_signal(case, stop) or stop.code in (*_MEMORY_ERRORS, -signal.SIGFPE):
        return True
    lines = _last_words(case, stop)
    if runtime_errors.is_programming_error(f"{runtime_errors.reason(lines)}\n{stop.output}"):
        return True
    return runtime_errors.names_fatal_signal(lines) or any(map(runtime_errors.is_memory_corruption, lines))


def fatal_signal(case: Case, stop: Stop) -> int:
    """The signal behind this stop, as the kernel has seen it, or 0.

    A panic is printed before its process dies. An exit may be that of a wrapper, and come afterwards.
    """
    for row in notes(case, SIGNAL_NOTE):
        gap_ns = row.time_ns - stop.time_ns if stop.code is None else stop.time_ns - row.time_ns
        if row.targets[0] == stop.process and 0 <= gap_ns < _DYING_NS:
            return int(row.evidence["signal"])
    return 0


def is_expected(case: Case, stop: Stop) -> bool:
    pattern = declared(case).expected_errors
    if not pattern or not first_match(re.compile(pattern, re.MULTILINE), _own_text(stop.output)):
        return False
    if stop.code in _MEMORY_ERRORS:
        return re.search(pattern, "Segmentation fault") is not None
    matches = (line for line, _ in case.logs.search(pattern) if line.source == stop.process)
    printed_ns = (case.started_ns + line.time_ns for line in matches)
    latest_ns = max((time_ns for time_ns in printed_ns if time_ns <= stop.time_ns + SHUTDOWN_NS), default=stop.time_ns)
    calls_since = _calls_at(case, stop.process, latest_ns + SHUTDOWN_NS, stop.time_ns)
    return not any(call.type == "ok" for call in calls_since)


def _own_text(output: str) -> str:
    """Of the lines before a programming error, only its indented stack trace belongs to it."""
    if not runtime_errors.is_programming_error(output):
        return output
    lines = output.splitlines()
    earlier = list(takewhile(lambda line: not runtime_errors.is_programming_error(line), lines))
    frames = [line for line in earlier if line.startswith((" ", "\t")) or line.endswith(":")]
    return "\n".join([*frames, *lines[len(earlier) :]])


def was_told_to_leave(case: Case, stop: Stop) -> bool:
    """Whether an operator action may have asked the node to shut down."""
    passed = [row for row in verifications(case) if row.evidence["outcome"] == PASSED and row.time_ns < stop.time_ns]
    if passed and node_of(stop.process) in passed[-1].evidence.get("removed", ()):
        return True
    verified_ns = passed[-1].time_ns if passed else 0
    recently_ns = stop.time_ns - case.plan.settle_ns
    # An action may take effect slowly, so it counts until both have gone by: a verification and the recovery time.
    candidates = _faults_between(case, min(verified_ns, recently_ns), stop.time_ns)
    return any(row.kind == "action" and hits(row, stop.process) for row in candidates)


def _faults_between(case: Case, since_ns: int, until_ns: int) -> list[FaultEvent]:
    """The first row of each fault that was active at some time in that period."""
    planned = [row for row in case.faults if row.is_planned]
    over = {row.fault for row in planned if row.edge == "end" and row.time_ns <= since_ns}
    return [row for row in planned if row.edge == "begin" and row.time_ns <= until_ns and row.fault not in over]


def unfinished_restart(case: Case, stop: Stop) -> Downtime | None:
    """The downtime that the process was just back from when it stopped, if it had not served a client yet."""
    earlier = [downtime for downtime in restarts(case, stop.process) if downtime.down_ns < stop.time_ns]
    if not earlier:
        return None
    downtime = max(earlier)
    if stop.time_ns - downtime.up_ns > START_NS:
        return None
    has_served = any(call.type == "ok" for call in _calls_at(case, stop.process, downtime.down_ns, stop.time_ns))
    return None if has_served else downtime


def _gave_up_starting(case: Case, stop: Stop) -> bool:
    downtime = unfinished_restart(case, stop)
    if downtime is None or _has_refused_a_client(case, stop, downtime):
        return False
    if (contacts := _contacts(case, stop)) and contacts.has_read_request:
        return False
    is_quick = stop.time_ns - downtime.up_ns <= max(QUICK_START_NS, 2 * _first_boot_ns(case))
    return is_quick or bool(_exposure(case, stop).to_any(_faults_between(case, downtime.up_ns, stop.time_ns)))


def may_have_read_request(case: Case, stop: Stop) -> bool:
    """Without recorded connections: whether a call to the restarted node ended otherwise than those to the dead one."""
    downtime = unfinished_restart(case, stop)
    if downtime is None or _contacts(case, stop) is not None:
        return False
    while_down = {call.error for call in _calls_at(case, stop.process, downtime.down_ns, downtime.up_ns)}
    calls = _calls_at(case, stop.process, downtime.up_ns, stop.time_ns)
    return any(call.type == "info" and call.error not in while_down for call in calls)


def was_cured_by_fault(case: Case, stop: Stop) -> bool:
    """Whether the node seems to have rejected its files, and started only after a fault had changed them."""
    downtime = unfinished_restart(case, stop)
    if downtime is None:
        return False
    later = [one for one in restarts(case, stop.process) if one.up_ns > max(stop.time_ns, downtime.up_ns)]
    next_start_ns = min((up_ns for _, up_ns in merged(later)), default=math.inf)
    if not disk_faults.changed_files(case, stop.process, stop.time_ns, next_start_ns + 1):
        return False
    return not was_hindered(case, stop)


def was_hindered(case: Case, stop: Stop) -> bool:
    """Whether a failed start has a cause outside the process: a fault has reached it, or it names one."""
    downtime = unfinished_restart(case, stop)
    faults = _faults_between(case, downtime.up_ns, stop.time_ns) if downtime else []
    if _exposure(case, stop).to_any([row for row in faults if _may_hinder_start(row, stop)]):
        return True
    return _BLAMES_SURROUNDINGS.search(_message(case, stop)) is not None


def has_unrelated_error(case: Case, stop: Stop) -> bool:
    """Whether it has died of an uncaught error that names no obstacle, so that a fault may be a coincidence."""
    lines = last_words(case, stop.process, stop.time_ns - case.started_ns, stop.output, START_NS)
    # Its exit handlers and other threads may have gone on printing until the exit.
    errors = (
        uncaught_errors.of_main_thread(lines),
        uncaught_errors.last_marked(lines),
        uncaught_errors.at_end(lines) or uncaught_errors.at_end(without_routine(case, stop.process, lines)),
    )
    return any(error and not error.lost_connection and not _BLAMES_SURROUNDINGS.search(error.text) for error in errors)


def _may_hinder_start(begin: FaultEvent, stop: Stop) -> bool:
    """Whether this fault may have kept the process from starting.

    I/O errors do not count, because they have their own rule. Nor does a fault that took this process down: the process
    can only have started after it.
    """
    if begin.kind in IO_ERRORS or begin.time_ns >= stop.time_ns:
        return False
    return KINDS[begin.kind].leaves != "down" or not hits(begin, stop.process)


def _first_boot_ns(case: Case) -> int:
    return case.started_ns - min((row.time_ns for row in notes(case, NOTE)), default=case.started_ns)


def _has_refused_a_client(case: Case, stop: Stop, downtime: Downtime) -> bool:
    """Whether the restarted node has answered with an error, which is all that a follower ever does.

    An error that clients also got while the node was down does not come from the node. One with an unknown outcome
    counts only if the node gave it before it went down, too.
    """
    before = {call.error for call in _calls_at(case, stop.process, 0, downtime.down_ns)}
    during = _calls_at(case, stop.process, downtime.down_ns, downtime.up_ns)
    while_down = {call.error for call in during if call.ret_ns is None or call.ret_ns < downtime.up_ns}
    for call in _calls_at(case, stop.process, downtime.up_ns, stop.time_ns):
        if call.error in while_down or _NOT_AN_ANSWER.search(call.error or ""):
            continue
        if call.error in before or (call.ret_ns is not None and call.ret_ns < stop.time_ns):
            return True
    return False


def _calls_at(case: Case, process: str, since_ns: int, until_ns: int) -> Iterator[Call]:
    """The operations that were sent to the process's node in that period."""
    number = _number_of(case, process)
    return (call for call in case.calls if call.node == number and since_ns < call.call_ns < until_ns)


def _number_of(case: Case, process: str) -> int | None:
    node = node_of(process)
    return case.roster.names.index(node) if node in case.roster.names else None
