"""Recovery: the system works again after the faults, and every node comes back after the final power loss.

Rules
-----
* recovery/no-progress: every client gets an answer within `recovery_s` after the faults are healed.
* recovery/operation-stuck: every kind of operation that has succeeded succeeds again, at the nodes that served it,
  within `recovery_s` after the faults are healed and in each `verify` step.
* recovery/consumer-stalled: after the faults are healed, every consumer reaches the end from its own offset.
* recovery/node-ended: no node exits after the faults are healed,
  and none ever exits after printing the system's `bug_line`.
* recovery/node-lost: every node answers the final reads within `recovery_s`, or refuses them while other nodes answer.

A timeout while other programs starved the nodes of the processor is no violation, and makes the check inconclusive.
"""

import re
from collections import Counter
from collections.abc import Iterable
from typing import Any

from harness.checkers.blackbox.facts import (
    LOSES_DATA,
    declared,
    final_fault,
    last_reads,
    may_stop,
    notes,
    unreadable_answers,
    verifications,
)
from harness.checkers.case import Case, conclude
from harness.checkers.recording import listed, seconds
from harness.record.availability import kind_of
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.record.rows import NO_NODE, FaultEvent
from nemesis.deadline import STARVED
from nemesis.verification import FAILED

NAME = "recovery"
ABOUT = "After the faults, every kind of operation succeeds again and every node is back, within the recovery time."


def check(case: Case) -> CheckResult:
    if case.healed_ns is None:
        return CheckResult(
            NAME, Verdict.INCONCLUSIVE, "the record does not show when the faults were healed", about=ABOUT
        )
    if not any(call.type == "ok" for call in case.calls) and not any(_exits(case)):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, "no operation ever succeeded", about=ABOUT)
    unreadable = unreadable_answers(case)
    if unreadable and not any(_exits(case)):
        text = f"an unreadable answer cannot be told from an outage: {unreadable[0]}"
        return CheckResult(NAME, Verdict.INCONCLUSIVE, text, about=ABOUT)
    bound_s = case.plan.settle_ns / 1e9
    served = (call for call in case.calls if call.type == "ok" and call.call_ns >= case.healed_ns)
    first_ns = min((call.ret_ns for call in served if call.ret_ns), default=None)
    stats: dict[str, Any] = {
        "bound_s": bound_s,
        "first_answer_after_heal_ms": None if first_ns is None else (first_ns - case.healed_ns) / 1e6,
        "last_reads": last_reads(case).get("last_reads", {}),
    }
    verified = verifications(case)
    stats["verifications"] = dict(Counter(row.evidence["outcome"] for row in verified))
    stuck = [violation for row in verified if row.evidence["outcome"] == FAILED for violation in _stuck(case, row)]
    violations = [*_exits(case), *stuck, *_no_progress(case, bound_s), *_lost_nodes(case, bound_s)]
    violations += _stalled_consumers(case, bound_s)
    doubt = _doubt(case)
    if doubt and not violations:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, doubt, (), stats, ABOUT)
    coverage = _coverage(case, case.healed_ns)
    summary = _summary(case, coverage, bound_s)
    return conclude(NAME, ABOUT, case, ("history", "end"), violations, summary, stats, coverage=coverage)


def _doubt(case: Case) -> str:
    """Why the system missed the recovery time without being to blame, or ""."""
    starved = next((row.evidence[STARVED] for row in case.faults if STARVED in row.evidence), None)
    if starved is not None:
        return (
            f"the machine is overloaded: the system had not recovered after {seconds(starved['waited_ns'])}, but "
            f"its nodes spent {seconds(starved['starved_ns'])} of that waiting for a processor; repeat the run "
            "with less load, or use `torture simulate`"
        )
    slow = notes(case, "slow_consumers")
    if slow:
        backlogs = slow[0].evidence["behind"]
        return f"the consumers advanced too slowly to reach the end ({backlogs[0]}); raise recovery_s"
    return ""


def _summary(case: Case, coverage: Coverage, bound_s: float) -> str:
    back = "every node was" if coverage.checked == coverage.total else f"{coverage} were"
    summary = f"every client was served and {back} back within {bound_s:g} s"
    final = [row.evidence for row in verifications(case) if not row.is_planned]
    skipped = [evidence["why"] for evidence in final if "why" in evidence]
    if skipped:
        summary += f"; not every kind of operation was verified, because {skipped[0]}"
    elif final:
        excused = any(row.kind in declared(case).read_only_after for row in case.faults)
        summary = f"{'reads' if excused else 'every kind of operation'} succeeded again, {summary}"
    if notes(case, "consumers"):
        summary += "; every consumer reached the end"
    return summary


def _coverage(case: Case, healed_ns: int) -> Coverage:
    """The nodes that answered after the heal, of those that clients used. A follower's refusal is an answer."""
    names = dict(enumerate(case.roster.names))
    states = last_reads(case).get("last_reads", {})
    used = {call.node for call in case.calls if call.type != "info"}
    answered = {call.node for call in case.calls if call.type == "ok" and (call.ret_ns or 0) >= healed_ns}
    answered |= {node for node in used if states.get(names.get(node)) == "refuses"}
    return Coverage(len(answered), len(used), "clusters" if used == {NO_NODE} else "nodes")


def _stalled_consumers(case: Case, bound_s: float) -> Iterable[Violation]:
    for row in notes(case, "consumers"):
        behind = row.evidence["behind"]
        if behind and STARVED not in row.evidence:
            who = f"{len(behind)} of {case.plan.workload.clients} consumers"
            text = f"{who} received nothing new in {bound_s:g} s without faults"
            yield Violation("recovery/consumer-stalled", f"{text}; {behind[0]}", row.time_ns)


def _exits(case: Case) -> Iterable[Violation]:
    """Nodes that exited after printing the system's ``bug_line``, or after the heal."""
    assert case.healed_ns is not None
    expected = declared(case).expected_errors
    seen: set[str] = set()
    for row in notes(case, "exit"):
        name = row.targets[0]
        bug = row.evidence.get("bug")
        printed = str(row.evidence.get("said") or "")
        is_expected = expected and re.search(expected, bug or printed, re.MULTILINE)
        if name in seen or is_expected or may_stop(case, name, row.time_ns):
            continue
        if bug or row.time_ns > case.healed_ns:
            seen.add(name)
            output = printed.strip().splitlines()
            last = f"; its last line was `{output[-1]}`" if output else ""
            how = f"after printing `{bug}`" if bug else f"after the last fault{last}"
            text = f"{name} exited with code {row.evidence.get('code')} {how}"
            yield Violation("recovery/node-ended", text, row.time_ns, agents=(name,), details={"said": output})


def _stuck(case: Case, row: FaultEvent) -> Iterable[Violation]:
    """One violation for each kind of operation that did not succeed during the failed verification in ``row``."""
    began_ns = row.time_ns - row.evidence["took_ns"]
    calls = [call for call in case.calls if call.call_ns <= row.time_ns]
    anything_works = any(call.type == "ok" and call.call_ns >= began_ns for call in calls)
    missing: dict[str, list[int]] = {}  # kind -> where it had to succeed; NO_NODE means anywhere
    for kind, node in row.evidence["missing"]:
        missing.setdefault(kind, []).append(node)
    for kind, nodes in missing.items():
        at_nodes = (call for call in calls if call.node in nodes or NO_NODE in nodes)
        of_kind = [call for call in at_nodes if kind_of(call.f, call.value) == kind]
        last = next((call for call in reversed(of_kind) if call.type == "ok" and call.call_ns < began_ns), None)
        attempts = [call for call in of_kind if call.call_ns >= began_ns]
        names = [case.roster.names[node] for node in nodes if node != NO_NODE]
        errors = Counter(call.error for call in attempts if call.error).most_common(1)
        since = f"since {seconds((last.ret_ns or 0) - case.started_ns)}" if last else "or been declined"
        where = f"at {listed(names)} " if names else ""
        outcome = "no answer"
        commonest = None
        if errors:
            commonest, times = errors[0]
            outcome = f"{times:,} of them ending in `{commonest}`"
        text = (
            f"no {kind} has succeeded {where}{since}, although no fault was active from "
            f"{seconds(began_ns - case.started_ns)} to {seconds(row.time_ns - case.started_ns)}; {len(attempts):,} "
            f"attempts in that time, {outcome}"
        )
        yield Violation(
            "recovery/operation-stuck" if anything_works else "recovery/no-progress",
            text,
            row.time_ns,
            agents=tuple(names),
            operations=tuple(call.as_dict() for call in (last, *attempts[:1]) if call),
            details={"operation": kind, "error": commonest},
        )


def _may_refuse(case: Case) -> set[str]:
    """The nodes that lost their disks, and so may refuse to start."""
    return {name for row in case.faults if row.kind in LOSES_DATA for name in row.targets}


def _no_progress(case: Case, bound_s: float) -> Iterable[Violation]:
    for row in notes(case, "settled"):
        if row.evidence.get("every_client_progressed") is False and STARVED not in row.evidence:
            text = f"some clients had not been served {bound_s:g} s after the last fault ended"
            yield Violation("recovery/no-progress", text, row.time_ns)


def _lost_nodes(case: Case, bound_s: float) -> Iterable[Violation]:
    """The nodes that did not answer the final reads.

    A node's state is "answered" (all of them), "answers" (some), "refuses", "asked" (no reply), or an error message.
    """
    reads = last_reads(case)
    if reads.get("read_back") is not False or STARVED in reads:
        return
    excused = _may_refuse(case)
    after = "the final power loss" if final_fault(case) else "the end of the load"
    states = reads.get("last_reads", {})
    answering = ("answered", "answers")
    silent = {name: state for name, state in states.items() if state not in answering and name not in excused}
    if any(state in answering for state in states.values()):
        silent = {name: state for name, state in silent.items() if state != "refuses"}
    for name, state in silent.items():
        why = "no answer" if state == "asked" else state
        text = f"{name} did not answer the final reads within {bound_s:g} s of {after}: {why}"
        yield Violation("recovery/node-lost", text, case.ended_ns, agents=(name,))
