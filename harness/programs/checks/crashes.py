"""Crashes: no node reports a bug in its output, exits on its own or fails to restart.

``excused_exits.py`` and ``excused_errors.py`` have the exceptions, and each use of one is recorded. A process's exits are
examined in this order. Those after which it may stay down are excused. If it never came up again, that is a
``_failed_restart``. Otherwise its first exit without an excuse is reported. Trusted programs are left to ``dependencies.py``.

Rules
-----
* crash/panic: no node prints a panic, a fatal runtime error,
  or an uncaught error of any class that ends a thread, a task or a child process.
* crash/assertion: no node prints a failed assertion.
* crash/sanitizer: no node prints a report of a sanitizer or race detector.
* crash/unprovoked: no node or agent exits without an excuse, even with code 0,
  or dies of a signal that the harness did not send.
* crash/cannot-restart: a node that was killed or lost power starts again, on the files that it then has.
* crash/endless-loop: in virtual time, no node spins for good, or makes 250,000 system calls while time stands
  still. A computation of 5 s without a system call makes the run inconclusive.
"""

import math
import signal
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain, takewhile

from msgspec.structs import replace

from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.checkers.recording import Exit, Recording
from harness.failures.findings import error_classes, uncaught_errors
from harness.failures.findings.crash_output import QUOTED_CHARACTERS, CrashOutput
from harness.failures.findings.symptoms import LAST_ERROR
from harness.programs.checks import not_formed, runtime_errors
from harness.programs.checks.child_exits import child_exits, fatal_error
from harness.programs.checks.excused_errors import rule_for_error
from harness.programs.checks.excused_exits import (
    CLEAN_CODES,
    CRASH_CODES,
    Stop,
    fatal_signal,
    forbidding_policy,
    has_unrelated_error,
    is_expected,
    may_have_read_request,
    rule_for_exit,
    rule_for_stop,
    unfinished_restart,
    was_cured_by_fault,
    was_hindered,
)
from harness.programs.checks.facts import (
    SIGNAL_NOTE,
    node_of,
    notes,
    ready_ns,
    restarts,
    tested_logs,
    trusted,
)
from harness.programs.checks.last_words import ROUNDING_NS, last_words
from harness.programs.checks.runtime_errors import Report
from harness.record.excuses import UNCONFIRMED_EXIT, Excuse, notable, voiding
from harness.record.log_lines import LogLine
from harness.record.results import CheckResult, Verdict, Violation
from harness.record.rows import FaultEvent
from harness.text.abridging import abridged
from harness.text.masking import masked
from harness.text.times import instant
from nemesis.faults import Trait, has_trait

NAME = "crashes"
ABOUT = "No node panics, fails an assertion, exits on its own or fails to restart, unless its disk was made to fail."
ANOMALIES = {"panic": "Panic", "assertion": "Failed assertion", "sanitizer": "Sanitizer report"}
LOOP_NOTE = "endless_loop"
"""The backend has killed a node that was in an endless loop. The evidence has ``what``, and a place."""
SAME_CRASH_NS = 3_000_000_000
"""An exit this soon after a logged panic, assertion or sanitizer report counts as the same crash."""
_LAST_LINES = 5
_UNCONFIRMED_ADVICE = ", and nothing shows that a fault caused it; if it stops on purpose, declare expected_errors"


def _on_record_clock(case: Case, since_load_ns: int) -> int:
    """Exits, log lines and ``Recording.faults`` count from the start of the load. ``Case`` and violations do not."""
    return case.started_ns + since_load_ns


def check(case: Case, of_agents: Sequence[Violation | Excuse] = ()) -> CheckResult:
    """Report the bugs in the logs, and at most one exit for each process. ``Exit.node`` is NODE or NODE.PROCESS.

    ``of_agents``: the findings about the exits that only a system's declarations can explain.
    """
    run = Recording(case)
    reported, excused_reports = _reports(case, run)
    violations = _endless_loop(case, run)
    excused = [finding for finding in of_agents if isinstance(finding, Excuse)]
    for node in dict.fromkeys(ended.node for ended in run.exits):
        exits = [ended for ended in run.exits if ended.node == node and _counts(case, ended)]
        violation, excuses = _check_exits(case, run, exits, reported)
        excused += excuses
        if violation:
            violations.append(violation)
    for ended, asked_ns in requested_exits(case):
        if ended.node in trusted(case):
            continue
        if _is_unreported_crash(case, ended, asked_ns, reported):
            text = f"{ended.node} {describe_exit(case, ended)} while it shut down, by {instant(ended.time_ns)}"
            violations.append(run.violation(text, ended, rule="crash/unprovoked", anomaly="Crash"))
        elif ended.code not in CLEAN_CODES:
            what = "had to be killed" if ended.code is None else describe_exit(case, ended)
            excused.append(notable("exit/on-request", f"{ended.node} {what} by {instant(ended.time_ns)}", symptom=what))
    violations += _hidden_crashes(case, run, [*reported, *violations])
    failed = {violation.agents for violation in (*reported, *violations)}
    of_others = [finding for finding in of_agents if isinstance(finding, Violation) and finding.agents not in failed]
    violations += _earliest_per_rule_and_node(of_others)
    excused += [excuse for stop, excuse in excused_reports.items() if not _ends_in_exit(case, run, stop)]
    violations = sorted([*_earliest_per_rule_and_node(reported), *violations], key=lambda violation: violation.time_ns)
    summary = "no panic, failed assertion or crash"
    if excused:
        summary += f", apart from {len(excused):,} excused"
    coverage = all_of(len(run.nodes), "nodes")
    result = conclude(NAME, ABOUT, case, (), violations, summary, {"exits": len(run.exits)}, coverage, excused)
    if result.verdict is Verdict.PASS and (doubt := voiding(excused)):
        return replace(result, verdict=Verdict.INCONCLUSIVE, summary=doubt.example)
    return result


def _counts(case: Case, ended: Exit) -> bool:
    """Whether this exit must be checked.

    Before it is ready, a node may give up because its peers are away. It is started again, and must then get ready.
    """
    if ended.node in trusted(case):
        return False
    was_ready = ended.time_ns >= 0 or _on_record_clock(case, ended.time_ns) > ready_ns(case)
    if was_ready and not case.notes(not_formed.NOTE):
        return True
    return ended.code in CRASH_CODES and any(fault.while_forming for fault in case.plan.faults)


def _check_exits(
    case: Case, run: Recording, exits: list[Exit], reported: list[Violation]
) -> tuple[Violation | None, list[Excuse]]:
    """The first violation among the exits of one process, and the excuses for the others."""
    excuses = []
    unexplained = []
    for ended in exits:
        if rule := rule_for_stop(case, _stop(case, ended)):
            excuses.append(_excuse(rule, case, ended))
        else:
            unexplained.append(ended)
    if violation := _failed_restart(case, run, unexplained):
        return violation, excuses
    for ended in unexplained:
        if _is_already_reported(case, ended, reported) or _is_left_to_recovery(case, ended):
            continue
        rule = rule_for_exit(case, _stop(case, ended))
        if not rule:
            text = f"{ended.node} {describe_exit(case, ended)} at {instant(ended.time_ns)}"
            if policy := forbidding_policy(case, _stop(case, ended)):
                text = f"the restart policy {policy!r} leaves a process down after a fault of its dependency: {text}"
            crash = run.violation(text, ended, rule="crash/unprovoked", anomaly="Crash")
            return with_reason(crash, case, ended), excuses
        if rule == "exit/failed-start" and was_cured_by_fault(case, _stop(case, ended)):
            return _cannot_restart(case, run, [ended]), excuses
        if rule == "exit/failed-start" and _is_doubtful_start(case, _stop(case, ended)):
            rule = UNCONFIRMED_EXIT
        excuses.append(_excuse(rule, case, ended))
    return None, excuses


def _is_doubtful_start(case: Case, stop: Stop) -> bool:
    return may_have_read_request(case, stop) or not was_hindered(case, stop) or has_unrelated_error(case, stop)


def _hidden_crashes(case: Case, run: Recording, found: list[Violation]) -> Iterator[Violation]:
    """The first fatal signal on each node that has no violation yet, such as that of a worker whose parent lives on."""
    failed_nodes = {node_of(name) for violation in found for name in violation.agents}
    for row in notes(case, SIGNAL_NOTE):
        ended = Exit(row.time_ns - case.started_ns, row.targets[0], -row.evidence["signal"], row.evidence["said"])
        node = node_of(ended.node)
        if node in failed_nodes or not _counts(case, ended):
            continue
        words = "\n".join(last_words(case, ended.node, ended.time_ns, ended.output))
        texts = (words, str(signal.strsignal(row.evidence["signal"])))
        if any(is_expected(case, Stop(ended.node, row.time_ns, text)) for text in texts):
            continue
        failed_nodes.add(node)
        text = f"a process of {ended.node} {describe_exit(case, ended)} at {instant(ended.time_ns)}"
        yield with_reason(run.violation(text, ended, rule="crash/unprovoked", anomaly="Crash"), case, ended)


def requested_exits(case: Case) -> Iterator[tuple[Exit, int]]:
    """The exits that ``terminate`` and ``upgrade`` asked for, each with the time of the request.

    An exit has the time of the end of its fault. A hung node has no code.
    """
    for row in case.faults:
        time_ns = row.time_ns - case.started_ns
        for node, outcome in row.evidence.get("stopped", {}).items():
            code = outcome.get("exit_code")
            name = _stopped_program(case, row, node)
            asked_ns = min(one.time_ns for one in case.faults if one.fault == row.fault) - case.started_ns
            since_ns = -math.inf if code in CRASH_CODES else asked_ns - ROUNDING_NS
            output = "" if code in (None, *CLEAN_CODES) else last_output(case, name, time_ns, since_ns)
            yield Exit(time_ns, name, code, output), asked_ns


def _stopped_program(case: Case, row: FaultEvent, node: str) -> str:
    """NODE.PROCESS if the fault has stopped only trusted processes there, and otherwise NODE."""
    names = trusted(case)
    if not names or not row.is_planned:
        return node
    process = case.plan.faults[row.fault].process
    stopped = [file.source for file in case.logs.files if file.node == node and process in ("", file.process)]
    return stopped[0] if stopped and all(source in names for source in stopped) else node


def last_output(case: Case, name: str, time_ns: int, since_ns: float = -math.inf) -> str:
    sources = {file.source for file in case.logs.files if name in (file.node, file.source)}
    return "\n".join(line.text for line in case.logs.last(_LAST_LINES, sources, since_ns, time_ns - 1))


def _is_unreported_crash(case: Case, ended: Exit, asked_ns: int, reported: list[Violation]) -> bool:
    is_reported = any(ended.node in report.agents for report in reported)
    lines = last_words(case, ended.node, ended.time_ns, ended.output, ended.time_ns - asked_ns + ROUNDING_NS)
    error = uncaught_errors.of_main_thread(lines) or uncaught_errors.at_end(lines)
    has_error = runtime_errors.is_programming_error(ended.output) or (error and not error.may_follow_shutdown)
    has_crashed = ended.code in CRASH_CODES or bool(has_error)
    return has_crashed and not is_reported and not rule_for_stop(case, _stop(case, ended))


def _stop(case: Case, ended: Exit) -> Stop:
    return Stop(ended.node, _on_record_clock(case, ended.time_ns), ended.output, ended.code)


def _excuse(rule: str, case: Case, ended: Exit) -> Excuse:
    text = f"{ended.node} {describe_exit(case, ended)} at {instant(ended.time_ns)}"
    symptom = describe_exit(case, ended)
    if quote := _reason(case, ended):
        output = CrashOutput.find(case.logs, [node_of(ended.node)], quote, ended.time_ns)
        if output and output.has_last_words(ended.time_ns):  # a routine line would make each exit look distinct
            symptom = output.message
            quote = abridged(output.better_quote, QUOTED_CHARACTERS) or quote
        text += f" after printing `{quote}`"
    return _notable(rule, text, symptom)


def _notable(rule: str, text: str, symptom: str) -> Excuse:
    return notable(rule, text + _UNCONFIRMED_ADVICE if rule == UNCONFIRMED_EXIT else text, symptom)


def _is_left_to_recovery(case: Case, ended: Exit) -> bool:
    """A clean exit after the final heal breaks ``recovery/node-ended``."""
    is_after_heal = case.healed_ns is not None and _on_record_clock(case, ended.time_ns) > case.healed_ns
    return is_after_heal and ended.code in CLEAN_CODES


def _ends_in_exit(case: Case, run: Recording, panic: Stop) -> bool:
    """A panic and the exit that follows it count as one."""
    exits_ns = (_on_record_clock(case, ended.time_ns) for ended in run.exits if ended.node == panic.process)
    return any(abs(exit_ns - panic.time_ns) < SAME_CRASH_NS for exit_ns in exits_ns)


def _reports(case: Case, run: Recording) -> tuple[list[Violation], dict[Stop, Excuse]]:
    """The first report of a bug without an excuse in each log file, and the excused reports before it."""
    violations = []
    excused: dict[Stop, Excuse] = {}
    of_children = _errors_of_children(case)
    for file in tested_logs(case):
        for report in chain(runtime_errors.reports(file), of_children.get((file.source, file.incarnation), ())):
            line = report.lines[0]
            text = " ".join(line.text.strip() for line in report.lines)
            message = f"{line.source} printed `{abridged(text, QUOTED_CHARACTERS)}` at {instant(line.time_ns)}"
            stop = Stop(line.source, _printed_ns(case, run, line), text)
            if _is_left_to_exit(case, run, report, stop) or stop in excused:
                continue
            if rule := _rule_for_report(case, report, stop):
                excused[stop] = _notable(rule, message, masked(text))
                continue
            anomaly = ANOMALIES[report.kind]
            violations.append(run.violation(message, *report.lines, rule=f"crash/{report.kind}", anomaly=anomaly))
            break  # what follows is usually part of the same report
    return violations, excused


def _errors_of_children(case: Case) -> dict[tuple[str, int], list[Report]]:
    """Source and incarnation -> the errors of which forked processes have died after the start."""
    reports = defaultdict(list)
    for child in child_exits(case):
        has_started = _on_record_clock(case, child.ended_ns) > ready_ns(case)
        if has_started and (found := fatal_error(case, child)):
            line, error = found
            reports[line.source, line.incarnation].append(runtime_errors.report_of(line, error))
    return reports


def _is_left_to_exit(case: Case, run: Recording, report: Report, stop: Stop) -> bool:
    """If the whole program ends with an uncaught error, the rules for exits apply, which know about failed starts."""
    error = report.error
    if error is None or (error_classes.is_accident(error.text) and not error.ends_process):
        return False
    exits = (ended for ended in run.exits if ended.node == stop.process and ended.code not in CLEAN_CODES)
    return any(0 <= _on_record_clock(case, ended.time_ns) - stop.time_ns < SAME_CRASH_NS for ended in exits)


def _rule_for_report(case: Case, report: Report, stop: Stop) -> str:
    if report.error is not None:
        return rule_for_error(case, stop, report.error)
    rule = rule_for_stop(case, stop)
    return "" if report.kind == runtime_errors.SANITIZER and rule != "exit/expected" else rule


def _printed_ns(case: Case, run: Recording, line: LogLine) -> int:
    """When the line was printed, on the record's clock.

    A timestamp that was rounded up past an exit is moved back to it, so that a panic never follows its own exit.
    """
    exits_ns = (ended.time_ns for ended in run.exits if ended.node == line.source)
    just_before_ns = (exit_ns for exit_ns in exits_ns if 0 < line.time_ns - exit_ns <= ROUNDING_NS)
    return _on_record_clock(case, next(just_before_ns, line.time_ns))


def _endless_loop(case: Case, run: Recording) -> list[Violation]:
    """Only the first loop counts, because the backend is less patient with later ones. No fault excuses it."""
    rows = notes(case, LOOP_NOTE)
    if not rows or rows[0].targets[0] in trusted(case):
        return []
    source, evidence = rows[0].targets[0], rows[0].evidence
    time_ns = rows[0].time_ns - case.started_ns
    function, line = evidence.get("function", ""), evidence.get("line", "")
    place = f" in {function}" if function else ""
    if line:
        place += f" ({line})"
    text = f"{source} hung{place} at {instant(time_ns)}: a thread {evidence['what']}"
    if last_seen := evidence.get("last_seen"):
        text += f". Last seen: {last_seen}"
    cause = [fault for fault in run.faults if fault.hit(node_of(source)) and fault.start_ns <= time_ns][-1:]
    violation = run.violation(text, *cause, rule="crash/endless-loop", anomaly="Endless loop")
    return [replace(violation, time_ns=rows[0].time_ns, agents=(node_of(source),), details={"function": function})]


def _earliest_per_rule_and_node(reports: list[Violation]) -> list[Violation]:
    latest_first = sorted(reports, key=lambda report: -report.time_ns)
    earliest = {(report.rule, report.agents): report for report in latest_first}
    return list(earliest.values())


def _was_restarted_after(case: Case, ended: Exit) -> bool:
    """The final heal counts as a restart, so this is true of every exit before it."""
    exit_ns = _on_record_clock(case, ended.time_ns)
    return any(exit_ns < outage.down_ns for outage in restarts(case, ended.node))


def _failed_restart(case: Case, run: Recording, exits: list[Exit]) -> Violation | None:
    """If the node's last starts all failed, report the first of these failures.

    One of them must have come after the final heal, since a node may be unable to start while faults are active. It
    counts even if the final power cut then happens to remove the offending file.
    """
    if case.healed_ns is None:
        return None
    failed = list(takewhile(lambda ended: unfinished_restart(case, _stop(case, ended)), reversed(exits)))
    failed.reverse()
    if not failed:
        return None
    failed_after_heal = _on_record_clock(case, failed[-1].time_ns) > case.healed_ns
    if not failed_after_heal and _was_restarted_after(case, failed[-1]):
        return None
    return _cannot_restart(case, run, failed)


def _cannot_restart(case: Case, run: Recording, failed: list[Exit]) -> Violation:
    first = failed[0]
    node = node_of(first.node)
    crashes = (fault for fault in run.faults if has_trait(fault.kind, Trait.CRASHES) and fault.hit(node))
    cause = [fault for fault in crashes if fault.start_ns <= first.time_ns][-1:]
    times = "" if len(failed) == 1 else f" ({len(failed)} attempts)"
    when = f"while starting at {instant(first.time_ns)}{times}"
    text = f"{first.node} {describe_exit(case, first)} {when}"
    violation = run.violation(text, *cause, first, rule="crash/cannot-restart", anomaly="Failed restart")
    return with_reason(violation, case, first)


def _is_already_reported(case: Case, ended: Exit, reported: list[Violation]) -> bool:
    """Whether the exit belongs to a panic, assertion or sanitizer report in the node's log."""
    exit_ns = _on_record_clock(case, ended.time_ns)
    node = node_of(ended.node)
    return any(node in report.agents and abs(exit_ns - report.time_ns) < SAME_CRASH_NS for report in reported)


def describe_exit(case: Case, ended: Exit) -> str:
    number = fatal_signal(case, _stop(case, ended))
    cause = f" on {signal.Signals(number).name}" if number and ended.code != -number else ""
    if ended.code is not None and -ended.code in set(signal.Signals):
        return f"died of {signal.Signals(-ended.code).name}{cause}"
    return f"exited with code {ended.code}{cause}"


def _reason(case: Case, ended: Exit) -> str:
    """The line that says why the process stopped, or ""."""
    lines = last_words(case, ended.node, ended.time_ns, ended.output)
    return abridged(runtime_errors.reason(lines), QUOTED_CHARACTERS)


def with_reason(violation: Violation, case: Case, ended: Exit) -> Violation:
    quote = _reason(case, ended)
    if not quote:
        return violation
    output = CrashOutput.find(case.logs, violation.agents, quote, ended.time_ns)
    if output and output.better_quote:
        violation = replace(violation, details={LAST_ERROR: quote})
        quote = abridged(output.better_quote, QUOTED_CHARACTERS)
    return replace(violation, sentence=f"{violation.sentence} after printing `{quote}`")
