"""Convergence: where reads may be stale, all nodes must agree in the end.

The history alone cannot show this, because a write with an unknown outcome may take effect between two final reads. But
the harness repeats the final reads until they agree or the recovery time is over. Nodes that gave the same differing
answers in the last two rounds have diverged.
"""

from bisect import bisect_right
from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.model import shown
from harness.checkers.recording import Recording
from harness.programs.checks.facts import final_fault, final_rounds_ns
from harness.record.results import Violation
from harness.text.times import instant
from harness.workloads.answers import comparable

Round = dict[tuple[str, str], dict[int, Call]]
"""(key, argument) -> node -> its last answer."""


def divergences(case: Case) -> Iterator[Violation]:
    starts_ns = final_rounds_ns(case)
    final = final_fault(case)
    # After a final power cut there are two series of rounds, with the writes of a verification between them.
    split_ns = final.end.time_ns if final else case.ended_ns
    before = [start_ns for start_ns in starts_ns if start_ns <= split_ns]
    after = starts_ns[len(before) :]
    yield from list(_in_series(case, before, split_ns)) or _in_series(case, after, case.ended_ns)


def _in_series(case: Case, starts_ns: list[int], end_ns: int) -> Iterator[Violation]:
    if len(starts_ns) < 2:  # the first round agreed
        return
    previous, last = _rounds(case, starts_ns[-2:], end_ns)
    for request, reads in last.items():
        earlier = previous.get(request, {})
        stable: dict[Any, Call] = {}  # one read for each answer that a node gave in both rounds
        for node, read in reads.items():
            if node in earlier and comparable(earlier[node].result) == comparable(read.result):
                stable.setdefault(comparable(read.result), read)
        if len(stable) > 1:
            one, other, *_ = stable.values()
            yield _violation(case, one, other, starts_ns[-1] - starts_ns[0])


def _rounds(case: Case, starts_ns: list[int], end_ns: int) -> list[Round]:
    rounds: list[Round] = [{} for _ in starts_ns]
    for call in case.calls:
        if call.type == "ok" and starts_ns[0] <= call.call_ns <= end_ns and case.is_read(call):
            reads = rounds[bisect_right(starts_ns, call.call_ns) - 1]
            reads.setdefault((call.key, repr(call.value)), {})[call.node] = call
    return rounds


def _violation(case: Case, one: Call, other: Call, waited_ns: int) -> Violation:
    run = Recording(case)
    first = run.operation(one)
    second = run.operation(other)
    text = (
        f"the nodes still disagree on {one.key or 'the data'} after {instant(waited_ns)} without writes or faults: "
        f"{first.node} returns {_own_part(one.result, other.result)}, but {second.node} "
        f"{_own_part(other.result, one.result)}"
    )
    violation = run.violation(text, first, second, rule="consistency/not-converged", anomaly="Divergence")
    return replace(violation, key=one.key or None, operations=(one.as_dict(), other.as_dict()))


def _own_part(answer: Any, other: Any) -> str:
    """Describe an answer. Of a list, name only the items that the other answer lacks."""
    if not (isinstance(answer, list) and isinstance(other, list)):
        return "no value" if answer is None else shown(answer)
    shared = set(map(repr, other))
    own = [item for item in answer if repr(item) not in shared]
    return f"{len(answer)} items" + (f" including {shown(own)}" if own else "")
