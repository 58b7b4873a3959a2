"""Finds the nodes whose only sign of life is a ``fail`` that may not come from them, for the check ``recovery``.

A client program need not say whether it has reached the node. Its error then shows that the node is up only if the
healthy cluster has caused the same error, and no dead node has. What the error says does not matter.
"""

import math
from collections.abc import Iterator
from itertools import dropwhile, pairwise

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.programs.checks.facts import final_fault, left_broken, restarts
from harness.programs.checks.lasting_outages import absences
from harness.record.rows import REFUSED_OR_UNREACHED
from harness.text.masking import masked


def doubts(case: Case, healed_ns: int) -> Iterator[str]:
    """Yield a sentence for each such node after the final heal, and again after the final power cut."""
    if not any(map(_is_doubtful, case.calls)):
        return
    calls_at = {name: [call for call in case.calls if call.node == node] for node, name in enumerate(case.roster.names)}
    first_fault_ns = min((row.time_ns for row in case.faults if row.edge == "begin"), default=healed_ns)
    of_healthy = {_error(call) for calls in calls_at.values() for call in _when_healthy(calls, first_fault_ns)}
    of_dead = {_error(call) for name, calls in calls_at.items() for call in _when_dead(case, name, calls, healed_ns)}
    answers = of_healthy - of_dead
    power_cut = final_fault(case)
    times_ns = (healed_ns, power_cut.begin.time_ns, math.inf) if power_cut else (healed_ns, math.inf)
    for since_ns, until_ns in pairwise(times_ns):
        for name in sorted(calls_at.keys() - _away(case, since_ns)):
            calls = [call for call in calls_at[name] if since_ns <= call.call_ns < until_ns]
            doubtful = list(filter(_is_doubtful, calls))
            has_answered = any(map(_is_answer, calls)) or any(_error(call) in answers for call in doubtful)
            if doubtful and not has_answered:
                error = str(doubtful[-1].error).partition(": ")[2]
                yield (
                    f"nothing shows that {name} is back: its client only answered `{error}`, which it may also do for "
                    'a dead node; add "reached": true or false to each `fail` of your client program'
                )


def _is_doubtful(call: Call) -> bool:
    return call.type == "fail" and _error_class(call) == REFUSED_OR_UNREACHED


def _is_answer(call: Call) -> bool:
    return call.type == "ok" or _error_class(call) == "Refused"


def _error_class(call: Call) -> str:
    return (call.error or "").partition(":")[0]


def _error(call: Call) -> str:
    return masked(call.error or "")


def _when_healthy(calls: list[Call], first_fault_ns: int) -> list[Call]:
    """One node's calls before the first fault. If its first error did not last, the node may have been starting."""
    early = [call for call in calls if call.ret_ns and call.ret_ns < first_fault_ns]
    return list(dropwhile(lambda call: _error(call) == _error(early[0]), early)) or early


def _when_dead(case: Case, name: str, calls: list[Call], healed_ns: int) -> Iterator[Call]:
    """The final power cut is left out, because the record ends it only after the final reads."""
    for down_ns, up_ns in restarts(case, name):
        until_ns = min(up_ns, healed_ns)
        yield from (call for call in calls if call.ret_ns and down_ns < call.call_ns and call.ret_ns < until_ns)


def _away(case: Case, time_ns: float) -> set[str]:
    """The nodes that need not be back at this time, or whose absence other rules report."""
    absent = (absence.nodes for absence in absences(case) if absence.period[1] > time_ns)
    return set(left_broken(case)).union(*absent)
