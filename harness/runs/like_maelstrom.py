"""What Maelstrom itself would say of a run. It is content with less than we are:

* sets and broadcasts: an element is lost if the read that began last lacks it; a node that never got it may go unnoticed.
* registers in transactions: only who wrote what he had read replaced tells an order. Nodes that never replicate may pass.
* everybody need not be served again after the faults, and a reply in a wrong shape is an operation without an answer.

It also asks for more: each kind of request must succeed once, and who wrote one line that is no message is not heard again.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec

from harness.checkers.blackbox.facts import note, notes
from harness.checkers.case import Call, Case
from harness.checkers.linearizability.choice import make_model
from harness.checkers.linearizability.recorded import history_of
from harness.checkers.linearizability.registers import MultiRegister
from harness.checkers.transactions.check import check_level
from harness.maelstrom.messages import BAD_LINES
from harness.maelstrom.setting import read_setting
from harness.record.results import CheckResult, Results, Verdict
from harness.record.rows import RecordedRun
from nemesis.plan import load_plan

VALID, INVALID, UNKNOWN, BAD_ARGUMENTS, CRASHED = 0, 1, 2, 254, 255
"""Maelstrom's exit codes."""
WORDS = {VALID: "valid", INVALID: "invalid", UNKNOWN: "unknown", CRASHED: "crashed"}
SETS = ("broadcast", "g-set")


class MaelstromVerdict(msgspec.Struct, frozen=True):
    exit_code: int
    why: str

    @property
    def word(self) -> str:
        return WORDS[self.exit_code]


def as_maelstrom(directory: Path, results: Results, available: bool) -> MaelstromVerdict:
    """``available``: whether as many operations succeeded as were asked for."""
    case = Case(RecordedRun(directory), load_plan(directory / "plan.json"))
    assert case.plan.system is not None
    setting = read_setting(case.plan.system.arguments)
    if ended := notes(case, "exit"):
        return MaelstromVerdict(
            CRASHED, f"{ended[0].targets[0]} ended by itself with code {ended[0].evidence.get('code')}"
        )
    deaf = next((row for row in notes(case, "mistake") if row.evidence["kind"] in BAD_LINES), None)
    if deaf is not None and not setting.one_mistake:
        return MaelstromVerdict(INVALID, f"it would not go on with {deaf.targets[0]}: {deaf.evidence['text']}")
    if never := _never_succeeded(results):
        return MaelstromVerdict(INVALID, f"no {never[0]} ever succeeded")
    judged = _workload(case, setting.workload, results)
    if judged.exit_code != INVALID and not available:
        return MaelstromVerdict(INVALID, "too few operations succeeded")
    return judged


def _never_succeeded(results: Results) -> list[str]:
    """Functions that were asked for, and never with success."""
    found: CheckResult | None = next((check for check in results.checks if check.name == "protocol"), None)
    return list(found.stats.get("never_succeeded", [])) if found is not None else []


def _workload(case: Case, workload: str, results: Results) -> MaelstromVerdict:
    if workload in SETS:
        return _set(case.calls)
    if workload == "txn-rw-register":
        return _registers(case)
    judged = next((check for check in results.checks if check.name == "linearizability"), None)
    if judged is None:
        return MaelstromVerdict(UNKNOWN, "the run was not judged")
    code = {Verdict.PASS: VALID, Verdict.FAIL: INVALID}.get(judged.verdict, UNKNOWN)
    if code != INVALID and (unseen := _never_polled(case.calls)):
        return MaelstromVerdict(
            INVALID, f"{len(unseen)} values were acknowledged and never polled, {unseen[0]} for one"
        )
    return MaelstromVerdict(code, judged.summary)


def _never_polled(calls: list[Call]) -> list[str]:
    """Values that were sent to a log and that no poll has ever shown."""
    polled = {value for call in calls if call.f == "poll" and call.type == "ok" for _, value in call.result or ()}
    return [str(call.value) for call in calls if call.f == "send" and call.type == "ok" and call.value not in polled]


def _set(calls: list[Call]) -> MaelstromVerdict:
    """By the read that began last: what was known before it and is not in it is lost."""
    reads = [call for call in calls if call.f == "read" and call.type == "ok"]
    if not reads:
        return MaelstromVerdict(UNKNOWN, "nothing was ever read")
    last = max(reads, key=lambda read: read.call_ns)
    shown = set(last.result or ())
    adds = {call.value: call for call in calls if call.f == "add"}
    known = {value for value, add in adds.items() if add.type == "ok" and (add.ret_ns or 0) < last.call_ns}
    others = set(adds) - known
    for read in reads:
        if (read.ret_ns or 0) < last.call_ns:
            known |= others.intersection(read.result or ())
    if lost := sorted(known - shown):
        return MaelstromVerdict(INVALID, f"the read that began last lacks {len(lost)} elements, {lost[0]} for one")
    if not shown & set(adds):
        return MaelstromVerdict(UNKNOWN, "the read that began last shows no element")
    return MaelstromVerdict(
        VALID, f"the read that began last shows all {len(known)} elements that were known before it"
    )


def _registers(case: Case) -> MaelstromVerdict:
    """By the order that reads before writes tell, and no other."""
    workload: dict[str, Any] = note(case, "workload")
    model = make_model(workload["model"], workload["init"], workload.get("level"))
    assert isinstance(model, MultiRegister)
    found = check_level(history_of(case.operations), model, steps=0)
    if found is not None and found.legal is False:
        return MaelstromVerdict(INVALID, found.sentence)
    return MaelstromVerdict(VALID, f"no cycle among the dependencies that it sees speaks against {model.level}")
