"""Decides a run's verdict. A PASS needs evidence for every property that applies.

Each kind of system states its ``Demands`` from the declarations and the plan: which checks can show each property, and
whether the run is exempt from it. A check only reports what it has examined, so it cannot switch itself off.

==========================================  ==============
the property's checks                       its status
==========================================  ==============
one has found a violation                   violated
one is in doubt, or has ended in an error   unchecked
one has examined something                  checked
none has, and the run is exempt             that exemption
none has                                    unchecked
==========================================  ==============

The verdict is the worst of the checks, and at best INCONCLUSIVE if a property is unchecked.
"""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.record.excuses import voiding
from harness.record.properties import Property, PropertyResult, Status
from harness.record.results import CheckResult, Verdict, worst
from harness.text.lists import joined


class Demand(NamedTuple):
    checks: tuple[str, ...]
    """The names of the checks that can supply the evidence."""
    without_evidence: Status = Status.UNCHECKED
    why: str = ""
    """The reason for an exemption."""
    stand_ins: tuple[str, ...] = ()
    """Checks of other properties whose PASS shows this one too."""


def checked_by(*checks: str) -> Demand:
    return Demand(checks)


def waived(*checks: str) -> Demand:
    return Demand(checks, Status.WAIVED, "the system file waives it")


def not_applicable(why: str, *checks: str) -> Demand:
    return Demand(checks, Status.NOT_APPLICABLE, why)


def beyond_model(why: str, *checks: str) -> Demand:
    return Demand(checks, Status.BEYOND_MODEL, why)


class Demands(NamedTuple):
    """One field for each ``Property``, in its order."""

    agreement: Demand
    validity: Demand
    votes: Demand
    acknowledged_writes: Demand
    client_results: Demand
    progress: Demand
    catching_up: Demand
    no_crash: Demand


class Decision(NamedTuple):
    verdict: Verdict
    properties: tuple[PropertyResult, ...]
    checks: list[CheckResult]
    """One that had nothing to examine is now inconclusive, if a property needed it."""


def decide(demands: Demands, checks: Sequence[CheckResult]) -> Decision:
    """``checks`` have been through ``coverage.derive_verdict``."""
    decided = list(checks)
    properties = []
    for name, demand in zip(Property, demands, strict=True):
        result = _result(name, demand, checks)
        properties.append(result)
        if result.status is Status.UNCHECKED:
            decided = _with_doubt(decided, demand, result.why)
    verdict = worst([check.verdict for check in decided if not check.not_tested])
    return Decision(verdict, tuple(properties), decided)


def _result(name: Property, demand: Demand, checks: Sequence[CheckResult]) -> PropertyResult:
    own = [check for check in checks if check.name in demand.checks]
    if failed := next((check for check in own if check.verdict is Verdict.FAIL), None):
        return PropertyResult(name, Status.VIOLATED, f"see the check `{failed.name}`")
    if doubtful := next(filter(_prevents_pass, own), None):
        return PropertyResult(name, Status.UNCHECKED, doubtful.summary)
    stand_ins = [check for check in checks if check.name in demand.stand_ins and check.verdict is Verdict.PASS]
    for check in own + stand_ins:
        if check.coverage and check.coverage.checked and demand.without_evidence is not Status.WAIVED:
            return PropertyResult(name, Status.CHECKED, str(check.coverage))
    if demand.without_evidence is not Status.UNCHECKED:
        return PropertyResult(name, demand.without_evidence, demand.why)
    why = own[0].summary if own else "the run ended before it could be checked"
    return PropertyResult(name, Status.UNCHECKED, why)


def _prevents_pass(check: CheckResult) -> bool:
    return check.verdict is not Verdict.PASS and not check.not_tested


def _with_doubt(checks: list[CheckResult], demand: Demand, why: str) -> list[CheckResult]:
    """Let one of the property's checks carry the doubt, so that every report that lists the checks shows it."""
    own = [check for check in checks if check.name in demand.checks]
    if any(map(_prevents_pass, own)):
        return checks
    if own:
        doubtful = replace(own[0], verdict=Verdict.INCONCLUSIVE, not_tested=False)
        return [doubtful if check is own[0] else check for check in checks]
    if any(map(_prevents_pass, checks)):
        return checks  # that check says why the run ended early
    return [*checks, CheckResult(demand.checks[0], Verdict.INCONCLUSIVE, why)]


def _had_no_input(check: CheckResult) -> bool:
    return check.coverage is not None and not check.coverage.total


def why_inconclusive(decision: Decision) -> str:
    """The unchecked properties, and the first cause. Empty if the verdict is another."""
    if decision.verdict is not Verdict.INCONCLUSIVE:
        return ""
    doubtful = sorted(filter(_prevents_pass, decision.checks), key=_had_no_input)  # that follows from other doubts
    excuse = voiding(excuse for check in doubtful for excuse in check.excused)  # it is why the checks saw too little
    cause = (excuse.example if excuse else doubtful[0].summary).rstrip(".")
    if names := [result.name.value for result in decision.properties if result.status is Status.UNCHECKED]:
        return f"{joined(names)} not checked: {cause}."
    if excuse:
        return f"{cause[0].upper()}{cause[1:]}."
    first, *rest = doubtful
    others = f" ({', '.join(check.name for check in rest)} too)" if rest else ""
    return f"{first.name} is inconclusive{others}: {cause}."
