"""Durability: every acknowledged write is still there when all nodes are read after the final power loss.

Linearizability implies this, but this check lists each lost write. Every value is written once, so a value that is read
identifies its write. A write is lost if a node's last read of its key returns the value of another write that had ended before
this write began. Writes with an unknown outcome and deleted keys are left to the linearizability check. For queues see
``lost_from_queues.py``. At the consistency levels that ignore real time, any write to a register may be the one that remains.

Rules
-----
* durability/lost-write: the final reads reflect every acknowledged write, compare-and-set, append, add and transaction.
* durability/lost-transfer: the final balances reflect the acknowledged transfers.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import msgspec

from harness.checkers.anomalies.missed_writes import APPENDING_FUNCTIONS
from harness.checkers.blackbox import lost_from_queues, lost_transactions
from harness.checkers.blackbox.facts import final_fault, last_reads, note, notes
from harness.checkers.case import Call, Case, conclude
from harness.consistency_levels import EVENTUAL, SEQUENTIAL, SESSION
from harness.record.results import CheckResult, Verdict, Violation

NAME = "durability"
ABOUT = "Every acknowledged write is still there when all nodes are read after the final power loss."
FIRST_OFFSET = 0
"""The offset of a poll that returns a whole log."""
MAX_VALUES_SHOWN = 5
"""A message lists a container's values only if there are at most this many."""


def check(case: Case) -> CheckResult | None:
    workload = note(case, "workload")
    if workload.get("model") == "":
        return None
    in_real_time = workload.get("level") not in (SEQUENTIAL, SESSION, EVENTUAL)
    final = final_fault(case)
    final_reads = notes(case, "last_questions")
    since_ns = final[0].time_ns if final is not None else final_reads[-1].time_ns if final_reads else case.healed_ns
    if since_ns is None or not last_reads(case):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, "the run ended before the final reads", about=ABOUT)
    if any(call.f == "enqueue" for call in case.calls):
        return lost_from_queues.check(case, since_ns, NAME, ABOUT)
    by_key: dict[str, list[Call]] = {}
    for call in case.calls:
        by_key.setdefault(call.key, []).append(call)
    final_ops = [call for call in case.calls if call.type == "ok" and call.call_ns >= since_ns]
    # The verification after the final reads writes again. Keep its reads apart, so they cannot hide a loss.
    verification_ns = final[1].time_ns if final is not None else case.ended_ns
    reads = {(one.node, one.key, one.call_ns > verification_ns): one for call in final_ops for one in as_read(call)}
    lost: dict[int, tuple[Call, Call]] = {}  # index of a change -> the change, and the read that misses it
    for read in reads.values():
        any_may_win = not in_real_time and not isinstance(read.result, list | tuple | None)
        for change in () if any_may_win else missing_writes(by_key[read.key], read):
            lost.setdefault(change.index, (change, read))
    violations = [_violation(case, change, read, since_ns, final is not None) for change, read in lost.values()]
    transactional = final is not None and any(call.f in ("txn", "transfer") for call in case.calls) and bool(final_ops)
    violations += lost_transactions.find_lost(case.calls, final_ops) if transactional else ()
    violations.sort(key=lambda one: -one.time_ns)
    changes = [call for call in case.calls if call.type == "ok" and written_value(call) is not None]
    acknowledged = len(changes)
    stats: dict[str, Any] = {"acknowledged_changes": acknowledged, "last_reads": len(reads), "lost": len(lost)}
    if lost:
        stats["lost_share"] = len(lost) / acknowledged
    if transactional:
        summary = "the final reads show no lost transaction"
        return conclude(NAME, ABOUT, case, ("history", "end"), violations, summary, stats)
    counted = {call.key for call in case.calls if call.f == "add" and isinstance(call.value, int)}
    if not any(written_value(call) for call in case.calls) or (counted and reads and not violations):
        summary = "only the workload's model checks the final reads; see linearizability"
        summary = summary if final_ops else "the workload writes nothing that can be read back"
        return CheckResult(NAME, Verdict.PASS, summary, (), stats, ABOUT)
    if not reads:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, "no final read was answered", (), stats, ABOUT)
    read_keys = {read.key for read in reads.values()}
    covered = sum(call.key in read_keys for call in changes)
    share = "all" if covered == acknowledged else f"{covered:,} of"
    summary = f"{len(reads)} final reads reflect {share} {acknowledged:,} acknowledged writes"
    if not in_real_time and not any(call.f in APPENDING_FUNCTIONS for call in case.calls):
        summary = f"none of {len(reads)} final reads finds a written key empty; this level lets any of its writes win"
    summary += "" if final is not None else " (no final power cut)"
    return conclude(NAME, ABOUT, case, ("history", "end"), violations, summary, stats)


def as_read(call: Call) -> Iterator[Call]:
    """The call as a read of the value that it observed, if any. A compare-and-set observes one too."""
    if call.f == "read" or (call.f == "poll" and call.value == FIRST_OFFSET):
        yield call
    elif call.f == "cas" and call.applied and isinstance(call.value, (list, tuple)):
        yield msgspec.structs.replace(call, result=call.value[0])
    elif call.f == "cas" and call.seen is not None:
        yield msgspec.structs.replace(call, result=call.seen)


def written_value(call: Call) -> Any:
    """The value that the call writes to its key or adds to its container; None if it changes nothing."""
    if call.f in ("write", *APPENDING_FUNCTIONS):
        return call.value
    if call.f == "cas" and call.applied is not False and isinstance(call.value, (list, tuple)):
        return call.value[1]
    return None


def missing_writes(calls: Sequence[Call], read: Call) -> Iterable[Call]:
    """The acknowledged writes to one key that a final read should reflect and does not."""
    done = (call for call in calls if call.type == "ok" and written_value(call) is not None)
    before = [call for call in done if call.ret_ns is not None and call.ret_ns < read.call_ns]
    if read.f == "poll":
        contents = {str(value) for _, value in read.result or ()}
        return [call for call in before if call.f == "send" and str(call.value) not in contents]
    if any(call.f in APPENDING_FUNCTIONS for call in before):
        if any(call.f not in ("read", *APPENDING_FUNCTIONS) for call in calls) or not isinstance(
            read.result, list | tuple | None
        ):
            return []  # not a plain container; a counter's model checks its sum
        contents = set(map(str, read.result or ()))
        return [call for call in before if str(call.value) not in contents]
    if any(call.f == "delete" for call in calls):
        return []
    if read.result is None:
        return before
    written = next((call for call in calls if written_value(call) == read.result), None)
    if written is None or written.type != "ok" or written.ret_ns is None:
        return []
    return [call for call in before if call.call_ns > written.ret_ns]


def _violation(case: Case, change: Call, read: Call, since_ns: int, after_power_loss: bool) -> Violation:
    assert change.ret_ns is not None
    agents = (case.roster.names[read.node],) if 0 <= read.node < len(case.roster.names) else ()
    node = f" at {agents[0]}" if agents else ""
    when = "at the end" if since_ns < change.ret_ns else "before the end"
    if after_power_loss and since_ns >= change.ret_ns:
        when = f"{(since_ns - change.ret_ns) / 1e9:.3f} s before the final power loss"
    found = "nothing" if read.result is None else f"{read.result!r}"
    if isinstance(read.result, list | tuple) and len(read.result) > MAX_VALUES_SHOWN:
        found = f"{len(read.result)} others"
    write = f"{change.f} {change.key} {written_value(change)!r}"
    return Violation(
        "durability/lost-write",
        f"{write} was acknowledged {when} and is gone: a final read{node} found {found}",
        change.ret_ns,
        key=change.key,
        agents=agents,
        operations=(change.as_dict(), read.as_dict()),
    )
