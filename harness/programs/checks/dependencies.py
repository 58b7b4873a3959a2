"""Dependencies: a trusted program that breaks is no finding against the application.

The run is then inconclusive, unless it had shown a violation before. Later violations may be consequences, and are dropped.
"""

import signal
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.coverage import all_of
from harness.checkers.recording import Exit, Recording
from harness.failures.findings.crash_output import QUOTED_CHARACTERS
from harness.programs.checks import not_formed, runtime_errors
from harness.programs.checks.crashes import LOOP_NOTE, last_output, requested_exits
from harness.programs.checks.data_elsewhere import DISK_FAULTS
from harness.programs.checks.excused_exits import CRASH_CODES
from harness.programs.checks.facts import SIGNAL_NOTE, note, restarts, shutdown_ns, tested_logs, trusted
from harness.programs.checks.last_words import last_words
from harness.record.excuses import BROKEN_DEPENDENCY, Excuse
from harness.record.results import CheckResult, Verdict, Violation, times_ns
from harness.systems.loading.declared import SILENT_NOTE
from harness.text.abridging import abridged
from harness.text.lists import joined
from harness.text.times import instant
from nemesis.faults import KINDS

NAME = "dependencies"
ABOUT = "The trusted programs keep running and restart when asked, so that a failure is the application's own."
_BACKDATED = ("recovery/consumer-stalled", "eventually/")
"""These rules may give the time at which a wait began. They are certain only after the time for recovery."""


class Breakage(NamedTuple):
    time_ns: int
    """Since the start of the load."""
    process: str
    what: str
    output: str


def check(case: Case) -> CheckResult | None:
    names = trusted(case)
    if not names:
        return None
    first = min(_breakages(case), default=None)
    if first is None:
        summary = f"{joined(sorted(set(names.values())))} did not break"
        return CheckResult(NAME, Verdict.PASS, summary, about=ABOUT, coverage=all_of(len(names), "trusted programs"))
    name = names[first.process]
    text = f"the dependency {name} broke: {first.process} {first.what} at {instant(first.time_ns)}"
    if quote := runtime_errors.reason(last_words(case, first.process, first.time_ns, first.output)):
        text += f" after printing `{abridged(quote, QUOTED_CHARACTERS)}`"
    text += f"; see logs/{first.process}.*.log and fix its set-up, or remove it from `trusted` to test it too"
    stats = {"dependency": name, "broke_ns": first.time_ns}
    return CheckResult(NAME, Verdict.INCONCLUSIVE, text, (), stats, ABOUT, excused=(Excuse(BROKEN_DEPENDENCY, text),))


def _breakages(case: Case) -> Iterator[Breakage]:
    names = trusted(case)
    until_ns = shutdown_ns(case, default=case.ended_ns) - case.started_ns
    has_formed = not case.notes(not_formed.NOTE)
    for breakage in (*_deaths(case), *_hangs(case)):
        was_cured = breakage.time_ns < 0 and has_formed
        if breakage.process in names and breakage.time_ns <= until_ns and not was_cured:
            yield breakage


def _deaths(case: Case) -> Iterator[Breakage]:
    exits = [*Recording(case).exits, *(ended for ended, _ in requested_exits(case) if ended.code in CRASH_CODES)]
    for row in case.notes(SIGNAL_NOTE):
        code = -row.evidence["signal"]
        exits.append(Exit(row.time_ns - case.started_ns, row.targets[0], code, row.evidence["said"]))
    for ended in exits:
        what = f"exited with code {ended.code}"
        if ended.code is not None and -ended.code in set(signal.Signals):
            what = f"died of {signal.Signals(-ended.code).name}"
        yield Breakage(ended.time_ns, ended.node, what, ended.output)


def _hangs(case: Case) -> Iterator[Breakage]:
    for row in case.notes(LOOP_NOTE):
        time_ns = row.time_ns - case.started_ns
        yield Breakage(time_ns, row.targets[0], "hung in a loop", last_output(case, row.targets[0], time_ns))
    for row in case.notes(SILENT_NOTE):
        process = row.targets[0]
        up_ns = max((downtime.up_ns for downtime in restarts(case, process)), default=row.time_ns)
        if row.time_ns - up_ns >= case.plan.settle_ns:
            output = last_output(case, process, row.time_ns - case.started_ns)
            yield Breakage(up_ns - case.started_ns, process, "no longer listens since its restart", output)


def pointless_faults(case: Case) -> list[str]:
    """The kinds of disk fault, if only wholly trusted nodes have written to their disks."""
    if not trusted(case):
        return []
    tested = {file.node for file in tested_logs(case)}
    if any(disk["writes"] for node, disk in note(case, "disks").items() if node in tested):
        return []
    return [kind for kind in KINDS if kind in DISK_FAULTS]


def without_consequences(case: Case, checks: Sequence[CheckResult]) -> list[CheckResult]:
    """Keep only the violations that were certain before a dependency broke."""
    broken = next((check.stats for check in checks if check.name == NAME and "broke_ns" in check.stats), None)
    if broken is None:
        return list(checks)
    results = []
    for check in checks:
        kept = tuple(one for one in check.violations if _is_certain_by(case, one, broken["broke_ns"]))
        if kept:
            check = replace(check, violations=kept, summary=kept[0].sentence)
        elif check.verdict is Verdict.FAIL:
            summary = f"not counted, because the dependency {broken['dependency']} broke"
            stats = {"suspicions": [violation.rule for violation in check.violations]}
            check = replace(check, verdict=Verdict.INCONCLUSIVE, summary=summary, violations=(), stats=stats)
        results.append(check)
    return results


def _is_certain_by(case: Case, violation: Violation, time_ns: int) -> bool:
    """A lost write may have the time of the write, but only a later read shows it."""
    evidence_ns = [one for call in violation.operations for one in times_ns(call, case.started_ns) if one is not None]
    if violation.time_ns:
        waited_ns = case.plan.settle_ns if violation.rule.startswith(_BACKDATED) else 0
        evidence_ns.append(violation.time_ns - case.started_ns + waited_ns)
    return max(evidence_ns, default=time_ns) < time_ns
