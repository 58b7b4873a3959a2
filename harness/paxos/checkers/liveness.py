"""Liveness: after the final heal, within ``plan.settle_ns``, every client gets answers and all learners catch up.

* *Progress*: each client that sent a request after the heal got at least one answer in time. An operation on an expired
  session is excused; ``sessions`` checks whether the expiry was legal. If the history cannot distinguish the clients of
  one process, the count of clients that made progress is taken from the run's ``settled`` event.
* *Convergence*: after its last restart every learner has applied all slots chosen before the heal,
  and all acknowledged ones.
* *Settled leadership* (only in the simulator, which has no scheduling noise): from ``SETTLED_TIMEOUTS`` election
  timeouts after the heal, the leader no longer changes, and no operation times out. No undecided slot (*gap*) is left
  below a decided one, and logs are compacted as the snapshots allow.

The result is INCONCLUSIVE if the test machine failed (a disk that is really full, an external kill), or if faults
destroyed the disks of a majority of the voters. So it is if only clients went unserved, under a plan that leaves no time
for recovery or overloads the cluster (``unfair_plans.py``).

If the power of all nodes is cut at the end, the time for convergence counts from their restart. Learners whose log was
damaged by a planned fault may refuse to start, and are excused.

Rules
* liveness/no-progress: after the heal every client gets an answer in time.
* liveness/writes-stuck: after the heal writes succeed again, not only reads.
* liveness/not-converged, liveness/down: every node comes back, and every learner catches up with the others, before
  the final power cut and after it.
* liveness/unsettled: in the simulator, the leader stops changing soon after the heal.
* liveness/given-up: in the simulator, operations stop timing out soon after the heal.
  A single late timeout is a violation.
* liveness/stays-degraded: in the simulator, with adaptive elections, throughput and latency return to their earlier
  level after a short fault, if the load uses at most 80 % of the capacity.
* liveness/stalled: in the simulator, with adaptive elections, writes keep succeeding during lasting faults whenever a
  quorum can talk and sync. No gap exceeds ten election timeouts plus ten times what a commit takes under those faults.
* liveness/gap: in the simulator, every slot below a decided one is decided.
* liveness/log-not-cut: in the simulator, logs are compacted as far as the snapshots allow.
* liveness/not-rejoined: in the simulator, a replica that lost its disk is readmitted after the faults are healed.
  Even without a quorum, it votes again if a healthy learner has every slot before its readmission.
"""

from collections.abc import Iterable

from harness.checkers.calls import Call
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.checkers.model import KNOWN
from harness.checkers.outages import service_return
from harness.checkers.roster import client_of
from harness.paxos.checkers.crashes import (
    excused,
    failed_disks,
    hit_by,
    killed_by_others,
    lost_majority,
)
from harness.paxos.checkers.log_growth import uncompacted_logs
from harness.paxos.checkers.positions import final_positions
from harness.paxos.checkers.unfair_plans import SETTLED_TIMEOUTS, unfairness
from harness.record.availability import READS
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.record.rows import TIMED_OUT, Operation, client_name
from harness.text.plurals import count
from harness.text.times import planned_span, span
from paxos_impl.client import OUTDATED

CallId = tuple[int, int]
"""(process, seq)"""
CallsByClient = dict[int, list[Call]]

NAME = "liveness"
ALL_REFUSED = "no leader took it"
"""The error of an operation whose every attempt was refused."""
EXPIRED = "session expired"
"""The error of an operation whose session the cluster no longer knew."""
STUCK_WRITES = 3
"""The fewest failed writes that count as stuck. Fewer may have unrelated causes."""
_RULES_OF_LOAD = ("liveness/no-progress", "liveness/writes-stuck", "liveness/given-up", "liveness/unsettled")
"""The other rules are about the final state, for which the simulator waits without load."""
ABOUT = (
    "Within the plan's settle time after the faults are healed, every client makes progress and all learners converge."
)


def check(case: Case) -> CheckResult:
    if case.plan.steps:
        why = "a plan with steps has no clock, and is never healed"
        return CheckResult(NAME, Verdict.PASS, why, about=ABOUT, coverage=Coverage(0, 0, "clients", why=why))
    healed_ns = case.healed_ns
    if healed_ns is None:
        summary = "the record does not say when the faults were healed"
        return CheckResult(NAME, Verdict.INCONCLUSIVE, summary, about=ABOUT)
    bound_ns = case.plan.settle_ns
    calls_by_client = _calls_after(case, healed_ns)
    timeouts = [row for row in case.operations if row.type == "info" and row.error == TIMED_OUT]
    excusable = _excusable(case, timeouts, healed_ns)
    violations = [
        *_no_progress(case, calls_by_client, excusable, healed_ns),
        *_reported_no_progress(case, healed_ns, bound_ns),
        *_writes_stuck(case, calls_by_client, excusable, healed_ns),
        *_not_converged(case, healed_ns),
    ]
    if case.deterministic or case.notes("not_converged"):
        violations += _lagging_learners(case, healed_ns)
    if case.deterministic:
        violations += _gap(case)
        violations += _late_timeouts(case, timeouts, healed_ns)
        violations += _late_elections(case, healed_ns)
        violations += uncompacted_logs(case, _left_broken(case, healed_ns))
    stats = {
        "healed_ns": healed_ns,
        "bound_ns": bound_ns,
        "clients_told_apart": len(calls_by_client),
        "first_answer_ns": _first_answers(calls_by_client, healed_ns),
    }
    if not calls_by_client and not violations:
        return CheckResult(
            NAME,
            Verdict.INCONCLUSIVE,
            summary="no client sent a request after the heal",
            violations=(),
            stats=stats,
            about=ABOUT,
        )
    summary = f"every client made progress and all learners converged within {planned_span(bound_ns)} of the heal"
    for row in case.notes("simulated"):
        if conclusion := row.evidence.get(service_return.KEY):
            stats[service_return.KEY] = conclusion
            summary += f"; {conclusion}"
    # On real processes, the history tells only client processes apart, and the run has waited for each of their clients.
    has_waited_for_all = not case.clients and bool(case.notes("settled"))
    coverage = all_of(case.plan.workload.clients if has_waited_for_all else len(calls_by_client), "clients")
    result = conclude(NAME, ABOUT, case, ("decided", "history", "end"), violations, summary, stats, coverage=coverage)
    is_about_load = bool(result.violations) and all(one.rule in _RULES_OF_LOAD for one in result.violations)
    if is_about_load and (unfair := unfairness(case, healed_ns)):
        return excused(result, unfair)
    return excused(result, lost_majority(case) + failed_disks(case) + killed_by_others(case, since_ns=healed_ns))


def _gap(case: Case) -> Iterable[Violation]:
    """Report a slot that is in no log although a later slot is decided.

    If the record is complete, it was never decided.
    """
    if case.holes:
        slot = case.holes[0]
        highest = max(case.log)
        sentence = f"slot {slot} was never decided, though slot {highest} was: no later slot can be applied"
        yield Violation("liveness/gap", sentence, case.log[highest].time_ns, slot)


def _late_elections(case: Case, healed_ns: int) -> Iterable[Violation]:
    """Elections long after the heal, which mean that a healthy leader was deposed."""
    leaders = sorted((row.time_ns, name) for (name, _), rows in case.trace.items() for row in rows.of_kinds("leader"))
    # A leader with damaged memory steps down when that is detected, which may be after the heal.
    noticed = [
        row.time_ns
        for rows in (*case.trace.values(), *case.decided.values())
        for row in rows.of_kinds("state_damaged", "state_doubted")
    ]
    settled_ns = max([healed_ns, *noticed]) + SETTLED_TIMEOUTS * case.plan.timing.election_timeout_ns
    # Ignore the very end, when agents that were left broken return with stale state.
    late = [(time_ns, name) for time_ns, name in leaders if settled_ns < time_ns < healed_ns + case.plan.settle_ns]
    if late:
        first_ns, first_leader = late[0]
        yield Violation(
            "liveness/unsettled",
            f"{first_leader} took over {span(first_ns - healed_ns)} after the heal, but leadership "
            f"must settle within {SETTLED_TIMEOUTS} election timeouts",
            first_ns,
            agents=tuple(name for _, name in late[:6]),
            details={"leaders": len(late)},
        )


def _late_timeouts(case: Case, timeouts: list[Operation], healed_ns: int) -> Iterable[Violation]:
    """An operation that timed out after the leadership had time to settle, even if others succeeded."""
    settled_ns = healed_ns + SETTLED_TIMEOUTS * case.plan.timing.election_timeout_ns
    ended = {(row.process, row.seq): row.time_ns for row in timeouts if row.time_ns > settled_ns}
    if ended:
        for call in case.calls:
            ended_ns = ended.get((call.process, call.seq))
            if ended_ns is not None and call.f in KNOWN and call.call_ns <= healed_ns + case.plan.settle_ns:
                sentence = f"{call.name} got no reply and timed out {span(ended_ns - healed_ns)} after the heal"
                yield Violation("liveness/given-up", sentence, ended_ns, key=call.key, operations=(call.as_dict(),))


def _calls_after(case: Case, healed_ns: int) -> CallsByClient:
    """The calls since the heal. One client may appear as several processes: it gets a new one after each timeout."""
    calls = [call for call in case.calls if call.call_ns >= healed_ns and call.f in KNOWN]
    processes = {call.process for call in calls}
    client_of_process = {process: case.clients.get(process, client_of(process)) for process in processes}
    calls_by_client: CallsByClient = {}
    for call in calls:
        calls_by_client.setdefault(client_of_process[call.process], []).append(call)
    return calls_by_client


def _first_answers(calls_by_client: CallsByClient, healed_ns: int) -> dict[str, int | None]:
    """Client -> time from the heal to its first answer; None if there was none."""
    first: dict[str, int | None] = {}
    for client, calls in sorted(calls_by_client.items()):
        waits_ns = [call.ret_ns - healed_ns for call in calls if _is_answered(call) and call.ret_ns is not None]
        first[str(client)] = min(waits_ns, default=None)
    return first


def _is_answered(call: Call) -> bool:
    """The refusal of an operation bound to an old epoch counts as an answer."""
    return call.type == "ok" or call.error == OUTDATED


def _no_progress(
    case: Case, calls_by_client: CallsByClient, excusable: set[CallId], healed_ns: int
) -> Iterable[Violation]:
    """Clients that got no answer by the deadline, although they sent a request that should have had one."""
    bound_ns = case.plan.settle_ns
    deadline_ns = healed_ns + bound_ns
    for _, calls in sorted(calls_by_client.items()):
        if any(_is_answered(call) and call.ret_ns is not None and call.ret_ns <= deadline_ns for call in calls):
            continue
        if case.ended_ns < deadline_ns and calls[-1].type == "info" and calls[-1].ret_ns is None:
            continue  # the run ended before this client's deadline
        if _unexcused(case, calls, excusable, deadline_ns):
            sent = f"{_who(calls, bool(case.clients))} sent {count(len(calls), 'request')} after the faults were healed"
            sentence = f"{sent} and got no answer within {planned_span(bound_ns)}"
            yield Violation(
                "liveness/no-progress", sentence, deadline_ns, operations=tuple(map(Call.as_dict, calls[:3]))
            )


def _writes_stuck(
    case: Case, calls_by_client: CallsByClient, excusable: set[CallId], healed_ns: int
) -> Iterable[Violation]:
    """Clients whose reads are answered count as making progress, so writes are checked on their own."""
    calls = [call for own in calls_by_client.values() for call in own]
    writes = [call for call in calls if call.f not in READS]
    if any(map(_is_answered, writes)) or not any(map(_is_answered, calls)):
        return
    bound_ns = case.plan.settle_ns
    failed = _unexcused(case, writes, excusable, healed_ns + bound_ns)
    if len(failed) >= STUCK_WRITES and (case.deterministic or case.notes("nothing_decided")):
        yield Violation(
            "liveness/writes-stuck",
            f"reads succeeded after the heal, but none of {len(writes)} writes did within {planned_span(bound_ns)}; the "
            f"first ended in `{failed[0].error or 'no answer'}`",
            healed_ns + bound_ns,
            operations=tuple(call.as_dict() for call in failed[:3]),
        )


def _unexcused(case: Case, calls: list[Call], excusable: set[CallId], deadline_ns: int) -> list[Call]:
    """Leave out the excusable calls, and those invoked so late that their client would still wait at the deadline."""
    # The cap keeps a long client timeout from excusing the whole settle time.
    wait_ns = min(case.plan.timing.operation_timeout_ns, 2 * case.plan.settle_ns // 5)
    latest_ns = deadline_ns - wait_ns
    return [call for call in calls if call.call_ns <= latest_ns and (call.process, call.seq) not in excusable]


def _excusable(case: Case, timeouts: list[Operation], healed_ns: int) -> set[CallId]:
    """Operations whose session had expired, perhaps displaced by sessions that other clients abandoned.

    In the simulator, also those abandoned while the leadership was settling, since their client may send no further
    request.
    """
    rows = [row for row in case.operations if row.type == "info" and row.error == EXPIRED]
    if case.deterministic:
        settled_ns = healed_ns + min(SETTLED_TIMEOUTS * case.plan.timing.election_timeout_ns, case.plan.settle_ns // 2)
        refused = [row for row in case.operations if row.type == "fail" and row.error == ALL_REFUSED]
        rows += [row for row in (*timeouts, *refused) if row.time_ns < settled_ns]
    return {(row.process, row.seq) for row in rows}


def _who(calls: list[Call], is_one_client: bool) -> str:
    """Name the client as the history does, or list all clients of a process if the history cannot tell them apart."""
    names = list(dict.fromkeys(client_name(call.process) for call in calls))
    if len(names) == 1:
        return f"client {names[0]}"
    more = f" and {len(names) - 4} more" if len(names) > 4 else ""
    if is_one_client:
        return f"client {names[0]}, later {', '.join(names[1:4])}{more},"
    return f"clients {', '.join(names[:4])}{more}"


def _reported_no_progress(case: Case, healed_ns: int, bound_ns: int) -> Iterable[Violation]:
    """Report a ``settled`` event which says that some clients made no progress although the run waited for them."""
    for event in case.faults:
        is_settled_note = not event.is_planned and event.kind == "settled"
        if is_settled_note and event.evidence.get("every_client_progressed") is False:
            sentence = f"not every client got an answer within {planned_span(bound_ns)} of the heal"
            details = {"waited_ns": event.time_ns - healed_ns, **event.evidence}
            yield Violation("liveness/no-progress", sentence, event.time_ns, details=details)


def _left_broken(case: Case, healed_ns: int) -> set[str]:
    """Agents that a fault still isolated after the heal. If a single link stayed cut, both its ends are included."""
    peers = {index: str(fault.params.get("peer", "")) for index, fault in enumerate(case.plan.faults)}
    left: set[str] = set()
    for row in case.faults:
        if row.is_planned and row.time_ns > healed_ns:
            peer = peers.get(row.fault, "")
            if peer:
                left.add(peer)
            only_peer_is_isolated = peer and len(row.targets) > 1
            if not only_peer_is_isolated:
                left.update(row.targets)
    return left


def _lagging_learners(case: Case, healed_ns: int) -> Iterable[Violation]:
    """Learners that were behind when the load had ended, before the final power cut restarted them."""
    exempt = hit_by(case, "corrupt") | _left_broken(case, healed_ns)
    positions = {name: slot for name, slot in case.positions_before_cut.items() if name not in exempt}
    furthest = max(positions.values(), default=0)
    for name, slot in positions.items():
        if slot < furthest:
            sentence = f"after the load had ended learner {name} stayed at slot {slot}, others reached {furthest}"
            yield _behind(name, sentence, healed_ns + case.plan.settle_ns, furthest, positions)


def _behind(name: str, sentence: str, time_ns: int, slot: int, positions: dict[str, int]) -> Violation:
    details = {"positions": positions}
    return Violation("liveness/not-converged", sentence, time_ns, slot, agents=(name,), details=details)


def _highest_acknowledged(case: Case) -> int:
    """The highest slot in which an answered operation was first executed; 0: none."""
    for entry in reversed(case.executions):
        call = entry.call
        if call is not None and call.type == "ok" and case.execution_of[call.index] is entry:
            return entry.slot
    return 0


def _not_converged(case: Case, healed_ns: int) -> Iterable[Violation]:
    """Learners whose final state lacks a slot that was acknowledged, or chosen before the heal."""
    chosen_before = next((slot for slot in reversed(case.log) if case.log[slot].time_ns <= healed_ns), 0)
    target = max(chosen_before, _highest_acknowledged(case))
    exempt = hit_by(case, "corrupt")
    positions = final_positions(case)
    for name in case.roster.learner_names:
        position = positions.get(name, 0)
        if position < target and name not in exempt:
            sentence = (
                f"learner {name} ended at slot {position}, but slot {target} was chosen before the heal or acknowledged"
            )
            yield _behind(name, sentence, case.ended_ns, target, positions)
