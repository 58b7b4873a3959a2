"""Puts the outcome of a check against a specification into words."""

from collections import Counter
from collections.abc import Sequence
from itertools import islice
from typing import Any

from harness.checkers.anomalies.mistake_kinds import Kind
from harness.checkers.linearizability.explain import MAX_OPERATIONS
from harness.checkers.linearizability.result import EXPECTED, SPECIFICATION, Result
from harness.programs.servers.specifications.checking.diagnosis.choosing import diagnose
from harness.programs.servers.specifications.checking.diagnosis.mistake import Mistake
from harness.programs.servers.specifications.checking.diagnosis.timeline import Violation
from harness.programs.servers.specifications.checking.discrepancy import discrepancy
from harness.programs.servers.specifications.checking.invariants import Broken
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.listings import unique_arguments
from harness.programs.servers.specifications.checking.repairs import DeadEnd
from harness.programs.servers.specifications.checking.runner import UNSEEN_INTEGER, Choices, Runner
from harness.record.results import DIAGNOSIS
from harness.workloads.specified.calls import MAX_CHARACTERS, show_value
from harness.workloads.specified.values import atoms, error_of

MAX_BLAMED = 3
VOTES_OF_EVIDENCE = 10
MAX_UNSEEN_IDS = 10_000
MAX_COMPARED_BY_EYE = 2
"""Two lists of up to this length are shown side by side."""
_NOUNS: dict[type, str] = {list: "a list", dict: "a dict", str: "a string"}


class _NewId:
    def __repr__(self) -> str:
        return "<a new id>"


def _mismatch(runner: Runner, dead_end: DeadEnd) -> str:
    wrong = dead_end.invocation
    if dead_end.size is None:  # the order contradicts real time, so nothing was expected
        return f"{wrong} {wrong.outcome}, which fits at no point between its start and its end"
    if error := error_of(dead_end.expected):
        return f"{wrong} {wrong.outcome}, but the specification expected it to raise {error}"
    chosen = dead_end.applied.chosen if dead_end.applied else ()
    expected = _without_invented_ids(dead_end.expected, chosen)
    concurrent = (one for one in runner.invocations if one.ret >= wrong.call)
    optional = {value for one in concurrent for value in unique_arguments(one).values()}
    clause = "" if error_of(wrong.result) else discrepancy(wrong.result, expected, optional)
    if clause and len(show_value(wrong.result)) > MAX_CHARACTERS // 2:
        return f"{wrong} returned {_NOUNS[type(wrong.result)]} that {clause}"
    if clause and type(expected) is list and max(len(wrong.result), len(expected)) > MAX_COMPARED_BY_EYE:
        return f"{wrong} {wrong.outcome}, which {clause}"
    return f"{wrong} {wrong.outcome}, but the specification expected {show_value(expected)}"


def _without_invented_ids(value: Any, chosen: Choices) -> Any:
    """Replace the ids that the check has invented by a placeholder. It invents one if the service returned no new id."""
    if type(value) is list:
        return [_without_invented_ids(item, chosen) for item in value]
    if type(value) is dict:
        return {key: _without_invented_ids(item, chosen) for key, item in value.items()}
    is_invented = type(value) is int and 0 <= value - UNSEEN_INTEGER < MAX_UNSEEN_IDS
    return _NewId() if is_invented or (type(value) is str and value in chosen) else value


def _expectation(dead_end: DeadEnd) -> str:
    if error := error_of(dead_end.expected):
        return f"it to raise {error}"
    chosen = dead_end.applied.chosen if dead_end.applied else ()
    return show_value(_without_invented_ids(dead_end.expected, chosen))


def mismatch(runner: Runner, key: str | None, dead_end: DeadEnd) -> Result:
    """Like ``illegal``, but without a diagnosis."""
    return Result(
        False, _mismatch(runner, dead_end), SPECIFICATION, rule="no-state-left", key=key, ops=(dead_end.invocation.op,)
    )


def illegal(key: str | None, violation: Violation) -> Result:
    """The result for a key whose calls have no legal order, with its diagnosis."""
    wrong = violation.dead_end.invocation
    details: dict[str, Any] = {}
    if violation.dead_end.size is not None:
        details[EXPECTED] = _expectation(violation.dead_end)
    try:
        mistake = diagnose(violation)
    except Exception as error:  # a user's class may fail in a state that no real order has, but the verdict stands
        mistake = Mistake(Kind.UNEXPLAINED, (), wrong)
        details["not_explained"] = f"{type(error).__name__}: {error}"
    blamed = mistake.blamed[:MAX_BLAMED]
    shown = list(dict.fromkeys(one for one in (wrong, *blamed, mistake.witness, *_context(violation, mistake)) if one))
    details[DIAGNOSIS] = {
        "kind": mistake.kind.value,
        "blamed": [shown.index(one) for one in blamed],
        "is_evident": mistake.is_evident,
    }
    return Result(
        legal=False,
        sentence=f"{_mismatch(violation.runner, violation.dead_end)}. {mistake.sentence}",
        engine=SPECIFICATION,
        rule="no-state-left",
        key=key,
        ops=tuple(invocation.op for invocation in shown)[:MAX_OPERATIONS],
        anomaly=mistake.title,
        details=details,
    )


def _context(violation: Violation, mistake: Mistake) -> list[Invocation]:
    """The changes that have brought in the values of the mismatch. Without a diagnosis, also the latest ones."""
    dead_end = violation.dead_end
    changes = [one for one, *_ in violation.order if one.operation.name not in violation.queries]
    origins: list[Invocation] = []
    for hint in dead_end.hints:
        having = (one for one in changes if type(hint) is str and hint in atoms(list(one.arguments.values())))
        origins += islice(having, 1)
    if mistake.kind is Kind.UNEXPLAINED:
        return [*origins[:2], *reversed(changes[-MAX_OPERATIONS:])]
    return origins[:1]


def clearest(results: Sequence[Result]) -> Result:
    """One bug often damages several keys, and some of them show it better. Returns the first with the usual title."""
    votes: Counter[str] = Counter()
    for result in results:
        diagnosis = result.details.get(DIAGNOSIS, {})
        if diagnosis.get("kind") != Kind.UNEXPLAINED:
            votes[result.anomaly] += VOTES_OF_EVIDENCE if diagnosis.get("is_evident") else 1
    return max(results, key=lambda result: votes[result.anomaly])


def too_large(runner: Runner, key: str | None, dead_end: DeadEnd, queries: set[str], limit: int) -> Result:
    """No legal order was found, and the limit ended the proof that there is none."""
    description = runner.description
    before = [one for one in runner.invocations if one.call <= dead_end.deadline]
    unanswered = sum(one.is_pending and one.operation.name not in queries for one in before)
    if description.key is None:
        advice = "mark the argument that names an independent object with key(), or use shorter runs"
    elif description.key.values:
        advice = "use key() without values, so that the harness can move on to fresh keys, or use shorter runs"
    else:
        advice = "use fewer clients, or keep less in the state"
    sentence = (
        f"this may be a bug: {_mismatch(runner, dead_end)}. That is the best order that the check found before it reached its "
        f"limit of {limit:,} steps, among {len(before):,} calls, of which {unanswered} changes got no answer. "
        f"To split the check, {advice}"
    )
    stats = {"suspect": dead_end.invocation.operation.name, "suspect_ns": dead_end.deadline}
    return Result(None, sentence, SPECIFICATION, rule="budget", key=key, ops=(dead_end.invocation.op,), stats=stats)


def broken_invariant(key: str | None, broken: Broken, invocations: Sequence[Invocation]) -> Result:
    """``invocations``: the calls that show it, the decisive one last."""
    shown = invocations[-MAX_OPERATIONS:]
    where = "" if key is None else f" for the key {key}"
    after = f" after {shown[-1]} {shown[-1].outcome}" if shown else where
    return Result(
        legal=False,
        sentence=f"it does not hold{after} ({broken.reason})",
        engine=SPECIFICATION,
        rule="broken-invariant",
        key=key,
        ops=tuple(invocation.op for invocation in reversed(shown)),
        anomaly=f"Broken invariant `{broken.name}`",
    )
