"""A system whose violations are functions of its plan. Everything after the checkers is the real code."""

import tempfile
from collections.abc import Callable
from concurrent.futures import Executor, Future
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.case import conclude
from harness.checkers.verdict import sentence
from harness.failures.reproducing.recorded_runner import RecordedRunner
from harness.failures.reproducing.runner import Begun
from harness.record.results import EXIT_CODES, Results, Verdict, Violation, worst, write_results
from harness.runs.failure_inbox import deliver_record
from nemesis.plan import encode_plan

CHECKS = ("durability", "agreement", "validity", "votes", "assertions", "crashes", "progress", "ledger")


class Bug(NamedTuple):
    check: str
    rule: str
    anomaly: str
    is_unsafe: bool
    masked_by: str = ""
    """The bug does not show in a plan with this kind of fault."""

    def violation(self, time_ns):
        events = ({"time_ns": time_ns, "kind": "log", "node": "n1", "text": "a line"},) if self.anomaly else ()
        text = f"{self.anomaly or 'Unnamed'}: it broke {self.rule}"
        return Violation(self.rule, text, time_ns, anomaly=self.anomaly, events=events, details={"instance": time_ns})


BUGS = {
    "disk_full": Bug("crashes", "crash/panic", "Panic", is_unsafe=False),
    "pause": Bug("crashes", "crash/endless-loop", "Endless loop", is_unsafe=False),
    "partition": Bug("progress", "progress/stalled", "No progress", is_unsafe=False),
    "duplicate": Bug("agreement", "agreement/two-values", "Disagreement", is_unsafe=True),
    "kill": Bug("votes", "promise/broken", "Broken promise", is_unsafe=True),
    "clock_jump": Bug("votes", "vote/unsafe-value", "Unsafe value", is_unsafe=True),
    "clock_drift": Bug("validity", "validity/not-submitted", "Invented value", is_unsafe=True),
    "sync_error": Bug("durability", "durability/lost-write", "Lost write", is_unsafe=True),
    "io_error": Bug("ledger", "ledger/violated", "", is_unsafe=True),
    "drop": Bug("assertions", "assertion/always", "Failed assertion", is_unsafe=True, masked_by="delay"),
}
"""The kind of fault -> the bug that it provokes."""
UNSAFE_RULES = {bug.rule for bug in BUGS.values() if bug.is_unsafe}


def results_with(found, plan=None):
    """``found``: pairs of a check's name and one of its violations."""
    by_check = {name: [violation for check, violation in found if check == name] for name in CHECKS}
    checks = tuple(conclude(name, "", None, (), violations, "fine") for name, violations in by_check.items())
    verdict = worst([check.verdict for check in checks])
    text = sentence(verdict, checks, (), (), interrupted=False)
    seed = plan.seed if plan else 0
    environment = {"digest": f"digest-{hash(encode_plan(plan))}"} if plan else {}
    head = (1, "model", verdict, EXIT_CODES[verdict], text, False, seed, "virtual", "system", None, 0, 0, None)
    return Results(*head, "torture replay plan.json", checks, (), {}, {}, environment, {})


class ProvokedBugs(RecordedRunner):
    """``fixed``: the kinds of fault that provoke nothing. ``has_symptoms`` is false for the built-in Paxos."""

    def __init__(self, backend="virtual", *, fixed=(), has_symptoms=True):
        super().__init__(backend)
        self.fixed = fixed
        self.has_symptoms = has_symptoms
        self.recorded = []
        """The plan and the broken rules of every run so far."""

    def attempt(self, plan, scratch, **_):
        directory = Path(tempfile.mkdtemp(dir=scratch))
        (directory / "plan.json").write_bytes(encode_plan(plan))
        found = list(self.violations_of(plan))
        self.recorded.append((plan, {violation.rule for _, violation in found}))
        results = results_with(found, plan)
        write_results(directory, results)
        deliver_record(directory, results)
        attempt = self.read(results, directory)
        begun = {index: Begun(_start_ns(fault), ("n1",), "n1") for index, fault in enumerate(plan.faults)}
        assert bool(found) == (attempt.verdict is Verdict.FAIL)
        return replace(attempt, begun=begun, directory=str(directory))

    def violations_of(self, plan):
        kinds = {fault.kind for fault in plan.faults}
        for fault in plan.faults:
            bug = BUGS.get(fault.kind)
            if bug and bug.masked_by not in kinds and fault.kind not in self.fixed:
                yield bug.check, bug.violation(_start_ns(fault) + 1)

    def symptoms(self, violations, directory, started_ns):
        return super().symptoms(violations, directory, started_ns) if self.has_symptoms else ()

    def keep(self, plan, attempt, directory):
        Path(attempt.directory).rename(directory)

    def explain_mismatch(self, plan, record=None):
        return "by design"


def _start_ns(fault):
    return fault.at_ns or (fault.from_ns or 0) + fault.wait_ns + fault.after_ns


class InThisProcess(Executor):
    def __init__(self, *_, **__):
        pass

    def submit(self, function: Callable, /, *arguments):
        future = Future()
        try:
            future.set_result(function(*arguments))
        except Exception as error:
            future.set_exception(error)
        return future
