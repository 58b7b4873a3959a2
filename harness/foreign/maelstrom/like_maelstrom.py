"""The verdict that Maelstrom itself would give for a run. It is more lenient than this harness in these ways:

* Sets and broadcasts: an element is lost only if the read that began last lacks it.
* ``lin-kv``: errors 20 (no such key) and 22 (precondition failed) are plain failures,
  so they say nothing about the register.
* Transactions: only cycles of known dependencies count, so nodes that never replicate registers may pass.
* Counters: an add that returned an error may have happened.
* Clients need not be served after the faults, and a malformed reply counts as a missing one.

It is stricter in others: each kind of request must succeed once, the final reads are made only once, and a node's
output is ignored after one malformed line.
"""

from pathlib import Path
from typing import Any

import msgspec

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.choice import make_model
from harness.checkers.linearizability.history import History, Op
from harness.checkers.linearizability.models.stale_counter import amount, possible_sums
from harness.checkers.linearizability.recorded import history_of
from harness.checkers.linearizability.registers import CasRegister, MultiRegister
from harness.checkers.transactions.check import check_level
from harness.checkers.transactions.dependencies import dependencies
from harness.checkers.transactions.levels import READ_UNCOMMITTED
from harness.checkers.transactions.uncommitted import violation
from harness.foreign.maelstrom.messages import BAD_LINES
from harness.foreign.maelstrom.setting import read_setting
from harness.programs.checks.facts import note, notes
from harness.record.results import Results, Verdict
from harness.record.rows import RecordedRun
from harness.stored.plans import load_plan
from harness.systems.loading.from_plan import system_used

# Maelstrom's exit codes.
VALID = 0
INVALID = 1
UNKNOWN = 2
BAD_ARGUMENTS = 254
CRASHED = 255

WORDS = {VALID: "valid", INVALID: "invalid", UNKNOWN: "unknown", CRASHED: "crashed"}
SETS = ("broadcast", "g-set")


class MaelstromVerdict(msgspec.Struct, frozen=True):
    exit_code: int
    why: str

    @property
    def word(self) -> str:
        return WORDS[self.exit_code]


def as_maelstrom(directory: Path, results: Results, available: bool) -> MaelstromVerdict:
    """``available``: whether the share of successful operations reached the required availability."""
    case = Case(RecordedRun(directory), load_plan(directory / "plan.json"))
    setting = read_setting(system_used(case.plan).arguments)
    if ended := notes(case, "exit"):
        return MaelstromVerdict(CRASHED, f"{ended[0].targets[0]} exited with code {ended[0].evidence.get('code')}")
    bad_line = next((row for row in notes(case, "mistake") if row.evidence["kind"] in BAD_LINES), None)
    if bad_line is not None and not setting.one_mistake:
        return MaelstromVerdict(
            INVALID, f"Maelstrom would stop reading from {bad_line.targets[0]}: {bad_line.evidence['text']}"
        )
    protocol = next((one.stats for one in results.checks if one.name == "protocol"), {})
    if never := protocol.get("never_succeeded"):
        return MaelstromVerdict(INVALID, f"no {never[0]} ever succeeded")
    outcome = _workload(case, setting.workload, results, setting.one_mistake)
    if outcome.exit_code != INVALID and not available:
        return MaelstromVerdict(INVALID, "too few operations succeeded")
    return outcome


def _workload(case: Case, workload: str, results: Results, read_once: bool) -> MaelstromVerdict:
    if workload in SETS:
        return _set(case.calls)
    if workload.startswith("txn-"):
        return _transactions(case)
    if workload == "lin-kv":
        return _key_value(history_of(case.operations))
    if workload.endswith("-counter"):
        return _counter(case, read_once)
    outcome = next((one for one in results.checks if one.name == "linearizability"), None)
    if outcome is None:
        return MaelstromVerdict(UNKNOWN, "the run was not checked")
    code = {Verdict.PASS: VALID, Verdict.FAIL: INVALID}.get(outcome.verdict, UNKNOWN)
    if code != INVALID and (unseen := _never_polled(case.calls)):
        return MaelstromVerdict(
            INVALID, f"{len(unseen)} values were acknowledged and never polled, for example {unseen[0]}"
        )
    return MaelstromVerdict(code, outcome.summary)


def _never_polled(calls: list[Call]) -> list[str]:
    """Return the values that were sent to a log but never returned by a poll."""
    succeeded = [call for call in calls if call.type == "ok"]
    batches = [call.result for call in succeeded if call.f == "poll" and call.result]
    polled = {value for batch in batches for _, value in batch}
    return [str(call.value) for call in succeeded if call.f == "send" and call.value not in polled]


def _set(calls: list[Call]) -> MaelstromVerdict:
    """An element is lost if it was acknowledged or read before the last read began, and that read lacks it."""
    reads = [call for call in calls if call.f == "read" and call.type == "ok"]
    if not reads:
        return MaelstromVerdict(UNKNOWN, "no read succeeded")
    last = max(reads, key=lambda read: read.call_ns)
    shown = set(last.result or ())
    adds = {call.value: call for call in calls if call.f == "add"}
    known = {value for value, add in adds.items() if add.type == "ok" and (add.ret_ns or 0) < last.call_ns}
    others = set(adds) - known
    for read in reads:
        if (read.ret_ns or 0) < last.call_ns:
            known |= others.intersection(read.result or ())
    if lost := sorted(known - shown):
        return MaelstromVerdict(INVALID, f"the read that began last lacks {len(lost)} elements, for example {lost[0]}")
    if not shown & set(adds):
        return MaelstromVerdict(UNKNOWN, "the read that began last shows no element")
    return MaelstromVerdict(
        VALID, f"the read that began last shows all {len(known)} elements that were known before it"
    )


def _key_value(history: History) -> MaelstromVerdict:
    """Check the registers without the operations that Maelstrom records as failed."""
    ops = [op for op in history.ops if not _is_refusal(op)]
    never = {op.f for op in history.ops} - {op.f for op in ops if not op.pending}
    if never:
        return MaelstromVerdict(INVALID, f"no {min(never)} ever succeeded")
    result = check(History(ops, history.failed, history.times_are_ns), CasRegister())
    return MaelstromVerdict({True: VALID, False: INVALID, None: UNKNOWN}[result.legal], result.sentence)


def _is_refusal(op: Op) -> bool:
    """Whether the node replied with error 20 (no such key) or 22 (precondition failed)."""
    if op.pending:
        return False
    if op.f == "read":
        return op.result is None
    if op.f == "cas":
        applied, *_ = op.result
        return not applied
    return False


def _counter(case: Case, read_once: bool) -> MaelstromVerdict:
    """Each final read must be the sum of the acknowledged adds plus any subset of the unacknowledged ones."""
    rounds = notes(case, "last_questions")
    if not rounds:
        return MaelstromVerdict(UNKNOWN, "the run ended before the final reads")
    history = history_of(case.operations)
    adds = [op for op in history.ops if op.f != "read"]
    total = sum(amount(op) for op in adds if not op.pending)
    unsure = [op for op in adds if op.pending]
    unsure += [op for op in history.failed if op.f != "read"]
    possible = possible_sums(total, [amount(op) for op in unsure])
    reads = [op for op in history.ops if op.f == "read" and not op.pending and op.call >= rounds[-1].time_ns]
    wrong = [op.result for op in reads if op.result not in possible]
    if wrong:
        return MaelstromVerdict(INVALID, f"a final read returned {wrong[0]}, but the acknowledged adds total {total}")
    if not read_once and len(rounds) > 1 and note(case, "network").get("messages", {}).get("with_services"):
        why = "the final reads had to be repeated, but Maelstrom reads only once; run with --like-maelstrom"
        return MaelstromVerdict(UNKNOWN, why)
    return MaelstromVerdict(VALID, f"all {len(reads)} final reads return the sum of the adds")


def _transactions(case: Case) -> MaelstromVerdict:
    """Look for cycles of known dependencies, as Elle does, without searching for an order of the writes."""
    workload: dict[str, Any] = note(case, "workload")
    model = make_model(workload["model"], workload["init"], workload.get("level"))
    assert isinstance(model, MultiRegister)
    history = history_of(case.operations)
    found = check_level(history, model, steps=0)
    invalid = found is not None and found.legal is False
    if invalid and model.level == READ_UNCOMMITTED:
        invalid = violation(dependencies(history.ops, history.failed, dict(model.init)), list_order=False) is not None
    if found is not None and invalid:
        return MaelstromVerdict(INVALID, found.sentence)
    return MaelstromVerdict(VALID, f"no cycle of known dependencies violates {model.level}")
