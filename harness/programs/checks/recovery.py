"""Recovery: the system works again after the faults, and every node comes back after the final power loss.

Rules
-----
* recovery/no-progress: every client gets an answer within `recovery_s` after the faults are healed.
  Between two faults, neither reads nor writes stop for longer than that.
* recovery/operation-stuck: every kind of operation that has succeeded succeeds again, at the nodes that served it,
  within `recovery_s` after the faults are healed and in each `verify` step. With dead connections, it has 180 s more.
* recovery/key-unwritable: a key that the load has used takes another change within `recovery_s` at the end of the run.
* recovery/majority-stalled: during a fault with `must_serve`, the other nodes keep serving writes, if they have served
  some or satisfy `quorum_sizes`.
  They may pause for `recovery_s` or `failover_s`, whichever is longer.
* recovery/consumer-stalled: after the faults are healed, every consumer reaches the end from its own offset,
  and every open watch delivers new changes.
* recovery/node-ended: no node exits after the faults are healed,
  and none ever exits after printing the system's `bug_line`, or logs `needs_restart` for a disk error that it did not get.
* recovery/not-formed: after faults with `while_forming`, every node is ready within `start_timeout_s` plus `recovery_s`.
* recovery/node-lost: every node answers the final reads within `recovery_s`, or refuses them while other nodes answer.

An outage that the harness has caused is no violation, and makes the check inconclusive: the nodes were starved of the
processor or the disk, the load swamped them, or the files of a majority were damaged.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Any

from harness.checkers.case import Case, conclude
from harness.checkers.outages import service_return
from harness.programs.checks import (
    damaged_disks,
    degraded_service,
    doubtful_refusals,
    excused_outages,
    not_formed,
    quiet_stalls,
    stalled_majority,
    undeclared_removals,
    unfinished_verifications,
    unwritable_keys,
)
from harness.programs.checks.excused_exits import Stop, rule_for_stop
from harness.programs.checks.facts import (
    final_fault,
    last_reads,
    left_broken,
    notes,
    unreadable_answers,
    verifications,
)
from harness.programs.checks.lasting_outages import lasting_outages
from harness.programs.checks.overload import overload
from harness.programs.checks.refused_disks import may_stay_down
from harness.programs.checks.refusing_nodes import excuse_for_refusal
from harness.programs.checks.stuck_operations import stuck_operations
from harness.record.excuses import UNCONFIRMED_EXIT, Excuse, in_one_run
from harness.record.outage_causes import HOST_STALLS
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.record.rows import NO_NODE
from harness.text.lists import joined
from harness.text.times import instant
from nemesis.faults.verify import VERIFY
from nemesis.recovery.deadline import STARVED
from nemesis.recovery.verification import DEAD_CONNECTIONS, FAILED

NAME = "recovery"
ABOUT = "After the faults, every kind of operation succeeds again and every node is back, within the recovery time."
NOTABLE_STARVATION = 0.1
"""The share of a time limit for which the host may hold up the nodes, before a stall no longer counts."""

# How far a node got with the final reads, as the record spells it. Any other state is the node's last error.
_ALL_ANSWERED = "answered"
_SOME_ANSWERED = "answers"
_NO_REPLY = "asked"
_REFUSES = "refuses"


def check(case: Case) -> CheckResult:
    """The harness did the waiting during the run. This reads its notes, which ``facts.py`` describes."""
    if unready := list(not_formed.unready_nodes(case)):
        return conclude(NAME, ABOUT, case, ("end",), unready, "")
    if notes(case, not_formed.NOTE) and (starved := next(iter(starvation(case)), None)):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, starved.example, about=ABOUT, excused=in_one_run([starved]))
    if case.healed_ns is None:
        return CheckResult(
            NAME, Verdict.INCONCLUSIVE, "the record does not show when the faults were healed", about=ABOUT
        )
    if not any(call.type == "ok" for call in case.calls) and not any(ended_nodes(case)):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, "no operation ever succeeded", about=ABOUT)
    unreadable = unreadable_answers(case)
    if unreadable and not any(ended_nodes(case)):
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
    failed = [row for row in verified if row.evidence["outcome"] == FAILED]
    stuck = [violation for row in failed for violation in stuck_operations(case, row)]
    lost, excused = _lost_nodes(case, bound_s)
    stalls, doubts = without_slow_host(case, stalled_majority.stalls(case))
    unwritable, excused_keys = unwritable_keys.find(case)
    excused += excused_keys
    outages = [*stalls, *stuck, *_no_progress(case, bound_s), *lost, *unwritable, *_stalled_consumers(case, bound_s)]
    outages += excused_outages.unearned(case)
    if not outages:
        outages, quiet_doubts = without_slow_host(case, quiet_stalls.first_stall(case, case.healed_ns))
        doubts += quiet_doubts
    violations = list(ended_nodes(case))
    doubts += starvation(case)
    first_outage_ns = min((outage.time_ns for outage in outages), default=0)
    cause = _caused_by_harness(case, first_outage_ns) if outages else None
    if cause:
        doubts.append(cause)
    else:
        violations += (undeclared_removals.with_hint(case, outage) for outage in outages)
    excused += [*excused_outages.excuses(case), *doubts]
    if not outages and not doubts:
        excused += lasting_outages(case)
    stats[service_return.KEY], degraded = degraded_service.judge(case, case.healed_ns)
    excused += degraded
    doubt = doubts[0].example if doubts else _slow_consumers(case)
    doubt = doubt or next(unfinished_verifications.doubts(case), "")
    doubt = doubt or next(doubtful_refusals.doubts(case, case.healed_ns), "")
    if doubt and not violations:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, doubt, (), stats, ABOUT, excused=in_one_run(excused))
    coverage = _coverage(case, case.healed_ns)
    summary = _summary(case, coverage, bound_s, {excuse.rule for excuse in excused})
    if any(fault.kind != VERIFY for fault in case.plan.faults):
        summary += f"; {stats[service_return.KEY]}"
    return conclude(NAME, ABOUT, case, ("history", "end"), violations, summary, stats, coverage, excused)


def _caused_by_harness(case: Case, time_ns: int) -> Excuse | None:
    """The first outage decides, because nothing shows that the system has recovered from it before the later ones."""
    if excuse := excuse_for_damage(case, time_ns):
        return excuse
    if text := overload(case, time_ns):
        return Excuse("outage/overload", text)
    return None


def excuse_for_damage(case: Case, time_ns: int) -> Excuse | None:
    damaged = damaged_disks.damaged_majority(case, time_ns)
    if not damaged:
        return None
    text = (
        f"the system stopped serving after faults had damaged the files of {joined(damaged)}, "
        "which it need not survive; damage fewer nodes, or add nodes with --nodes"
    )
    return Excuse("outage/damaged-majority", text)


def starvation(case: Case) -> Iterable[Excuse]:
    for starved in (row.evidence[STARVED] for row in case.faults if STARVED in row.evidence):
        yield _starved(starved["waited_ns"], starved["starved_ns"])


def without_slow_host(case: Case, stalls: Iterable[Violation]) -> tuple[list[Violation], list[Excuse]]:
    """The run did not wait for these stalls to end, so it could not extend their limit while the nodes were starved."""
    certain = []
    doubts = []
    for stall in stalls:
        if doubt := slow_host_before(case, stall.time_ns):
            doubts.append(doubt)
        else:
            certain.append(stall)
    return certain, doubts


def slow_host_before(case: Case, overdue_ns: int) -> Excuse | None:
    """The excuse for a stall that became overdue at this time, if the nodes were starved while it lasted."""
    increases = [pair for row in notes(case, HOST_STALLS) for pair in row.evidence.get("starved", ())]
    limit_ns = case.plan.settle_ns
    starved_ns = sum(more_ns for time_ns, more_ns in increases if 0 <= overdue_ns - time_ns <= limit_ns)
    return _starved(limit_ns, starved_ns) if starved_ns > NOTABLE_STARVATION * limit_ns else None


def _starved(waited_ns: int, starved_ns: int) -> Excuse:
    text = (
        f"the machine is overloaded: the system had not recovered after {instant(waited_ns)}, but its nodes spent "
        f"{instant(starved_ns)} of that waiting for a processor or the host's disk; repeat the run with less load, or "
        "use `torture simulate`"
    )
    return Excuse("outage/starved", text)


def _slow_consumers(case: Case) -> str:
    slow = notes(case, "slow_consumers")
    if not slow:
        return ""
    backlogs = slow[0].evidence["behind"]
    return f"the consumers advanced too slowly to reach the end ({backlogs[0]}); raise recovery_s"


def _summary(case: Case, coverage: Coverage, bound_s: float, excuses: set[str]) -> str:
    back = "every node was" if coverage.checked == coverage.total else f"{coverage} were"
    if "outage/damaged-node" in excuses:
        back = "every undamaged node was"
    summary = f"every client was served and {back} back within {bound_s:g} s"
    unplanned = (row.evidence for row in verifications(case) if not row.is_planned)
    final = [evidence for evidence in unplanned if DEAD_CONNECTIONS not in evidence]
    skipped = [evidence["why"] for evidence in final if "why" in evidence]
    if skipped:
        summary += f"; not every kind of operation was verified, because {skipped[0]}"
    elif final:
        kinds = "reads" if "outage/read-only" in excuses else "every kind of operation"
        summary = f"{kinds} succeeded again, {summary}"
    if notes(case, "consumers"):
        summary += "; every consumer reached the end"
    return summary + unwritable_keys.mention(case)


def _coverage(case: Case, healed_ns: int) -> Coverage:
    """The nodes that answered after the heal, of those that clients used. A follower's refusal is an answer."""
    if case.plan.calls and not case.plan.has_final_calls:
        return Coverage(0, 0, "nodes", why="the plan's calls include no final reads")
    names = dict(enumerate(case.roster.names))
    states = last_reads(case).get("last_reads", {})
    used = {call.node for call in case.calls if call.type != "info"}
    answered = {call.node for call in case.calls if call.type == "ok" and (call.ret_ns or 0) >= healed_ns}
    answered |= {node for node in used if states.get(names.get(node)) == _REFUSES}
    return Coverage(len(answered), len(used), "clusters" if used == {NO_NODE} else "nodes")


def _stalled_consumers(case: Case, bound_s: float) -> Iterable[Violation]:
    for row in notes(case, "consumers"):
        behind = row.evidence["behind"]
        if behind and STARVED not in row.evidence:
            who = f"{len(behind)} of {case.plan.workload.clients} consumers"
            text = f"{who} received nothing new in {bound_s:g} s without faults"
            # The final power cut follows the note at once, and must not look like the cause.
            silent_since_ns = row.time_ns - case.plan.settle_ns
            yield Violation("recovery/consumer-stalled", f"{text}; {behind[0]}", silent_since_ns)


def ended_nodes(case: Case) -> Iterable[Violation]:
    """Each node's first exit after printing the system's ``bug_line``, or after the heal.

    A disk fault can excuse an exit. So can ``expected_errors``, which must match the bug line if there is one.
    """
    assert case.healed_ns is not None
    heal = "a majority was healed" if left_broken(case) else "the last fault"
    seen: set[str] = set()
    for row in notes(case, "exit"):
        name = row.targets[0]
        bug = row.evidence.get("bug")
        printed = str(row.evidence.get("said") or "")
        rule = rule_for_stop(case, Stop(name, row.time_ns, bug or printed, row.evidence.get("code")))
        is_excused = rule and not (bug and rule == UNCONFIRMED_EXIT)
        if name in seen or is_excused:
            continue
        if bug or row.time_ns > case.healed_ns:
            seen.add(name)
            output = printed.strip().splitlines()
            last = f"; its last line was `{output[-1].strip()}`" if output else ""
            how = f"after printing `{bug}`" if bug else f"after {heal}{last}"
            text = f"{name} exited with code {row.evidence.get('code')} {how}"
            yield Violation("recovery/node-ended", text, row.time_ns, agents=(name,), details={"said": output})


def _no_progress(case: Case, bound_s: float) -> Iterable[Violation]:
    for row in notes(case, "settled"):
        if row.evidence.get("every_client_progressed") is False and STARVED not in row.evidence:
            since = "the last fault ended"
            if broken := left_broken(case):
                since = f"a majority was healed, while a fault still held {joined(broken)}"
            text = f"some clients had not been served {bound_s:g} s after {since}"
            yield Violation("recovery/no-progress", text, row.time_ns)


def _lost_nodes(case: Case, bound_s: float) -> tuple[list[Violation], list[Excuse]]:
    """The nodes that did not answer the final reads. A node may refuse them, as a follower does, if another answers."""
    reads = last_reads(case)
    states = reads.get("last_reads", {})
    silent = {name: state for name, state in states.items() if state not in (_ALL_ANSWERED, _SOME_ANSWERED)}
    timed_out = reads.get("read_back") is False and STARVED not in reads
    after = "the final power loss" if final_fault(case) else "the end of the load"
    verified = [row for row in verifications(case) if "took_ns" in row.evidence]
    removed = verified[-1].evidence.get("removed", {}) if verified else {}
    violations = []
    excused = []
    for name, state in silent.items():
        why = "no answer" if state == _NO_REPLY else state
        if name in removed and len(silent) < len(states):
            text = f"{name} did not answer the final reads, after `{removed[name]}`: {why}"
            excused.append(Excuse("outage/removed-node", text))
        elif damaged_disks.lasting_damage(case, name, case.ended_ns) or may_stay_down(case, name, case.ended_ns):
            excused.append(Excuse("outage/damaged-node", f"{name} did not answer the final reads: {why}"))
        elif state == _REFUSES and len(silent) < len(states):
            excused.append(excuse_for_refusal(case, name, answering=states.keys() - silent.keys()))
        elif timed_out:
            text = f"{name} did not answer the final reads within {bound_s:g} s of {after}: {why}"
            violations.append(Violation("recovery/node-lost", text, case.ended_ns, agents=(name,)))
    return violations, excused
