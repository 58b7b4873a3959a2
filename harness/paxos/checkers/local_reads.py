"""Local reads: they may be stale, but return a state that existed, and never an older one than the client saw before.

One learner answers a local read from its own state, and says up to which slot it had applied. So the answer can be
checked exactly: it is the value that the agreed log gives after that slot, and for each client these slots never
decrease. The age of an answer is not checked, since the system promises nothing about it.

Rules
* local-reads/value-differs: a local read returns the value that the log gives at the slot number in the reply.
* local-reads/version-sank: no client reads an older state than it has seen before.

Source: The Part-Time Parliament, section 3.3.4 (learning the law).
"""

from collections.abc import Iterable

from harness.checkers.calls import Call
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.checkers.model import shown
from harness.paxos.checkers.violations import about_call
from harness.record.results import CheckResult, Violation

NAME = "local-reads"
ABOUT = (
    "A local read returns a state that the agreed log went through, and never an older one than its client saw before."
)


def check(case: Case) -> CheckResult:
    case.look_for_holes()
    reads = case.local_reads
    violations = [*_version_regressions(reads), *_differing(case, reads)]
    violations.sort(key=lambda violation: violation.time_ns)
    summary = f"{len(reads)} local reads return states of the agreed log, none older than an earlier read"
    coverage = all_of(len(reads), "local reads")
    return conclude(
        NAME, ABOUT, case, ("decided", "history"), violations, summary, {"reads": len(reads)}, coverage=coverage
    )


def _version_regressions(reads: Iterable[Call]) -> Iterable[Violation]:
    highest: dict[int, Call] = {}
    for call in reads:
        before = highest.get(call.process)
        if before is not None and call.seen < before.seen:
            sentence = (
                f"{call.name} returned the state after slot {call.seen}, but its client had seen slot {before.seen}"
            )
            both = (before.as_dict(), call.as_dict())
            yield about_call("local-reads/version-sank", sentence, call, call.seen, operations=both)
        else:
            highest[call.process] = call


def _differing(case: Case, reads: list[Call]) -> Iterable[Violation]:
    """Wrong answers, ordered by the slot number in the reply."""
    for call in sorted(reads, key=lambda call: call.seen):
        expected = case.replay.local[call.index]
        if call.result != expected and call.index not in case.excused:
            sentence = f"{call.name} returned {shown(call.result)}; "
            sentence += f"after slot {call.seen} the agreed log gives {shown(expected)}"
            yield about_call("local-reads/value-differs", sentence, call, call.seen)
