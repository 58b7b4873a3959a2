"""Check a history of transactions against an isolation level. One of the engines of ``linearizability.check``."""

from typing import Any

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, History, Op, show_value
from harness.checkers.linearizability.registers import MultiRegister, has_append
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.search import DEFAULT_STEPS, search
from harness.checkers.transactions import uncommitted
from harness.checkers.transactions.explain import describe_violated, operations, reasons, sentence
from harness.checkers.transactions.levels import LEVELS, READ_UNCOMMITTED, Level, LevelResults, check_levels
from harness.checkers.transactions.observed import KINDS, initial_values

NAME = "dependencies"
MAX_UNTIMED = 60
"""The generic search tries every serial order only for histories of at most this many transactions."""


def check_level(history: History, model: MultiRegister, steps: int = DEFAULT_STEPS) -> Result | None:
    """Whether the history satisfies ``model.level``. None: the generic search must decide strict serializability.

    ``steps`` bounds the search for an order of writes; with 0, only cycles of known dependencies are found.
    """
    if not all(map(_is_transaction, history.ops)):
        return None
    initial = initial_values(history.ops, history.failed) if model.init_unknown else dict(model.init)
    result = _check_from_initial_values(history, model, initial, steps)
    if result.legal is not None:
        return result
    if model.level == Level.STRICT_SERIALIZABLE.value:
        # The generic search cannot append to an unknown list, and would report a false violation.
        appends_to_unknown = model.init_unknown and any(map(has_append, history.ops))
        return result if appends_to_unknown else None
    if model.init_unknown or not steps:
        return result
    return _check_by_search(history, model, steps) or result


def _check_from_initial_values(history: History, model: MultiRegister, initial: dict[Any, Any], steps: int) -> Result:
    """First assume that keys with an UNKNOWN initial value began empty. A pass then holds, as any value is allowed.

    A violation might be due to that assumption, so it counts only if it remains when those keys are ignored.
    """
    known = {key: value for key, value in initial.items() if value is not UNKNOWN}
    assuming_empty = _check_by_dependencies(history, model, known, steps)
    if assuming_empty.legal is not False or known.keys() == initial.keys():
        return assuming_empty
    result = _check_by_dependencies(history, model, initial, steps)
    if result.legal is None:
        result.sentence = (
            "the verdict depends on the initial values; give them with --init. Assuming that no initial value is "
            f"written again later: {assuming_empty.sentence}"
        )
    return result


def _check_by_dependencies(history: History, model: MultiRegister, initial: dict[Any, Any], steps: int) -> Result:
    """Check all levels, and report on ``model.level``.

    Read uncommitted is no ``Level``. Read committed implies it, so its own check runs only if that does not hold. A
    violation of it also breaks read committed, and is explained in place of that level's.
    """
    wants_uncommitted = model.level == READ_UNCOMMITTED
    level = Level.READ_COMMITTED if wants_uncommitted else Level(model.level)
    levels = check_levels(history.ops, history.failed, initial, wanted=level, steps=steps)
    stats = {"levels": {other.value: levels.holds[other] for other in reversed(LEVELS)}}
    holds = levels.holds[level]
    unsuitable = levels.found.unsuitable
    if wants_uncommitted and not holds:
        holds = None if unsuitable else True
        if reason := uncommitted.violation(levels.found):
            holds = False
            levels.broken_by[level] = reason
    if wants_uncommitted:
        stats["levels"][READ_UNCOMMITTED] = holds
    claim = f"{len(history.ops)} transactions satisfy {model.level.replace('-', ' ')}"
    if holds is False:
        result = _violation(levels, history, stats)
        if wants_uncommitted:
            _violated_levels, _, anomaly = result.sentence.partition(": ")
            result.sentence = f"not read uncommitted: {anomaly}"
        return result
    if holds:
        violated = describe_violated(levels)
        return Result(True, f"{claim}, but are {violated}" if violated else claim, NAME, stats=stats)
    why = "the search for an order of the writes used up its budget; raise it with --steps"
    if unsuitable:
        key, ambiguity = next(iter(unsuitable.items()))
        why = f"key {show_value(key)} is ambiguous, because {ambiguity}. Write each value only once per key"
    return Result(None, f"cannot decide whether {claim}: {why}", NAME, "budget", stats=stats)


def _check_by_search(history: History, model: MultiRegister, steps: int) -> Result | None:
    """The generic search also handles repeated values. A serial order that it finds proves every level below strict."""
    ops = history.ops
    legal = search(ops, model, steps=steps // 20).legal
    if not legal and len(ops) <= MAX_UNTIMED:
        # Make all transactions concurrent, so that the search ignores real time.
        untimed = [msgspec.structs.replace(op, call=0, ret=op.ret if op.pending else 1) for op in ops]
        legal = search(untimed, model, steps=steps // 20).legal
        if legal is False and model.level == Level.SERIALIZABLE.value:
            why = f"no serial order of the {len(ops)} transactions explains what they read"
            return Result(
                legal=False,
                sentence=f"not serializable: {why}",
                engine=NAME,
                rule="no-write-order",
                key=None,
                ops=tuple(ops[:6]),
                because=(why,),
            )
    if legal:
        return Result(True, f"{len(ops)} transactions have a serial order", "search")
    return None


def _is_transaction(op: Op) -> bool:
    steps = op.value if op.result is None or op.result is UNKNOWN else op.result
    if steps is None:
        return op.pending
    if not isinstance(steps, tuple):
        return False
    return all(isinstance(step, tuple) and len(step) > 1 and step[0] in KINDS for step in steps)


def _violation(levels: LevelResults, history: History, stats: dict[str, Any]) -> Result:
    """Report the anomaly of the weakest violated level, which is the most serious one."""
    level = levels.weakest_broken
    assert level is not None
    ops = tuple(operations(levels, level))
    because = tuple(reasons(levels, level, history.times_are_ns))
    rule = levels.broken_by[level].name
    return Result(
        legal=False,
        sentence=sentence(levels, level),
        engine=NAME,
        rule=rule,
        key=None,
        ops=ops,
        because=because,
        stats=stats,
    )
