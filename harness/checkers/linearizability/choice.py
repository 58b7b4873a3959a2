"""Choose the model for a history: infer it from the operations, look it up by name, or load it from the user's file."""

from __future__ import annotations

from typing import Any

import msgspec

from harness import consistency_levels
from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.containers import Counter
from harness.checkers.linearizability.history import UNKNOWN, History, Op
from harness.checkers.linearizability.models import MODELS, Model
from harness.checkers.linearizability.models.fenced_lock import fence
from harness.checkers.linearizability.models.fields import field, is_map, plain
from harness.checkers.linearizability.models.semaphore import permits
from harness.checkers.linearizability.registers import STEPS_THAT_READ, STEPS_THAT_WRITE
from harness.checkers.linearizability.result import Result
from harness.own_files import is_own_file, load_class
from nemesis.suggest import did_you_mean

ANY = "any"
"""The ``init`` for an unknown initial value."""
COUNTS = Counter.functions - {"read", "add"}
_STEPS = STEPS_THAT_READ | STEPS_THAT_WRITE | {"append"}
_TELLING = {"transfer": "bank", "generate": "unique-ids", "leader": "leader", "watch": "watch", "echo": "echo"}
"""Functions that only one model has."""
_LOG = frozenset({"send", "poll"})


def guess_model(history: History) -> str:
    """Infer the model from the history's functions and results, or raise ValueError. See also ``settle``."""
    every = [*history.ops, *history.failed]
    used = {op.f for op in every}
    for f, name in _TELLING.items():
        if f in used and used <= MODELS[name].functions:
            return name
    if used <= MODELS["log"].functions and (used & _LOG or any(map(_is_log_transaction, every))):
        return "log"
    if used == {"read"} and _tell_balances([op.result for op in every if op.result not in (None, UNKNOWN)]):
        return "bank"
    if used <= {"read", "write", "txn"} and ("txn" in used or strange_transaction(every) is None):
        return "multi-register"
    if used <= {"read", "write"}:
        _expect_no_set(every)
        if _begins_as_empty_text(every):
            return "text"
        return "versioned-register" if _has_versions(every) else "register"
    if used <= {"read", "write", "cas"}:
        return "versioned-register" if _has_versions(every) else "cas-register"
    if used <= MODELS["mutex"].functions:
        return _kind_of_lock(every)
    if used <= MODELS["unordered-queue"].functions:
        return "unordered-queue"
    answers = [op.result for op in every if op.f == "read" and op.result not in (None, UNKNOWN, ())]
    if used & COUNTS and used <= Counter.functions:
        return "counter"
    if used <= {"read", "add"}:
        if history.told_model:
            return history.told_model
        return "counter" if answers and all(isinstance(answer, (int, float)) for answer in answers) else "set"
    if used <= {"read", "write", "append"} and answers and all(isinstance(answer, str) for answer in answers):
        return "text"
    for name in ("append-list", "kv"):
        if used <= MODELS[name].functions:
            return name
    known = frozenset[str]().union(*(model.functions for model in MODELS.values()))
    strange = sorted(used - known)
    if strange:
        raise ValueError(
            f"no model supports the function {', '.join(strange)}; the known functions are "
            f"{', '.join(sorted(known))}. Translate it or skip it: --names {strange[0]}=read or --names "
            f"{strange[0]}=ignore"
        )
    raise ValueError(
        f"no single model supports all of {', '.join(sorted(used))} (torture list models); skip those that belong to "
        f"another object: --names {min(used)}=ignore"
    )


def _expect_no_set(every: list[Op]) -> None:
    """Raise ValueError if reads return lists of individually written values, as a set or a list would."""
    written = {op.value for op in every if op.f == "write"}
    lists = [op.result for op in every if op.f == "read" and isinstance(op.result, (tuple, frozenset)) and op.result]
    one_by_one = not any(isinstance(value, (tuple, frozenset)) for value in written)
    if one_by_one and any(not written.isdisjoint(answer) for answer in lists):
        raise ValueError(
            "reads return lists of values that were written one at a time; say what a write does: "
            "--names write=add (into a set) or --names write=append (to a list)"
        )


def _tell_balances(answers: list[Any]) -> bool:
    """Whether reads return several accounts with numeric balances."""
    return bool(answers) and all(
        is_map(answer) and len(answer) > 1 and all(type(balance) is int for _, balance in answer) for answer in answers
    )


def _kind_of_lock(every: list[Op]) -> str:
    if any(op.f == "acquire" and fence(op) is not None for op in every):
        return "fenced-lock"
    if any(field(op.value, "client", "owner") is not None for op in every):
        return "owned-lock"
    return "semaphore" if any(permits(op) != 1 for op in every) else "mutex"


def _is_log_transaction(op: Op) -> bool:
    return isinstance(op.value, tuple) and any(isinstance(step, tuple) and plain(step[0]) in _LOG for step in op.value)


def strange_transaction(every: list[Op]) -> Op | None:
    """An operation whose result, or else argument, is not ``[[f key value], …]``."""
    for op in every:
        steps = op.value if op.result in (None, UNKNOWN) else op.result
        if not _is_transaction(steps) and not (op.pending and steps is None):
            return op
    return None


def _is_transaction(steps: Any) -> bool:
    """A read may leave its value out."""
    return isinstance(steps, tuple) and all(
        isinstance(step, tuple)
        and len(step) in (2, 3)
        and isinstance(step[0], str)
        and plain(step[0]) in _STEPS
        and (len(step) == 3 or plain(step[0]) in STEPS_THAT_READ)
        for step in steps
    )


def _has_versions(every: list[Op]) -> bool:
    """Whether reads are invoked with ``[nil nil]``, and other operations with ``[nil value]``."""
    reads = [op.value for op in every if op.f == "read"]
    return (
        bool(reads)
        and all(value == (None, None) for value in reads)
        and all(isinstance(op.value, tuple) and len(op.value) == 2 for op in every)
    )


def _begins_as_empty_text(every: list[Op]) -> bool:
    """Whether all values are strings, and an empty one was read but never written."""
    if not any(op.f == "read" and op.result == "" for op in every):
        return False
    values = {op.value for op in every if op.f == "write"} | {
        op.result for op in every if op.f == "read" and op.result not in (None, UNKNOWN)
    }
    return all(isinstance(value, str) for value in values) and not any(
        op.f == "write" and op.value == "" for op in every
    )


def make_model(name: str, init: Any = None, level: str | None = None) -> Model:
    """A bundled model or a user's ``FILE.py:Class``, with an initial value, and an isolation ``level`` for transactions.

    ``level``: the isolation level of transactions, or the consistency level of a register or a set. Raises ValueError
    naming the models there are, and UserError for a file that does not fit.
    """
    if name == "stale-set" and level in consistency_levels.LEVELS:
        name = "set"
    if is_own_file(name):
        model: type[Model] = load_class(name, Model, "a model")
        model.name = model.name or model.__name__
    elif name in MODELS:
        model = MODELS[name]
    else:
        there = f"the models are {', '.join(MODELS)}, or your own FILE.py:Class"
        raise ValueError(f"unknown model {name!r}{did_you_mean(name, MODELS)}; {there}")
    if init == ANY and not model.takes_any_first:
        takers = ", ".join(name for name, model in MODELS.items() if model.takes_any_first)
        raise ValueError(f"the model {name} needs a known initial value; --init any works with {takers}")
    made = model() if init is None else model(UNKNOWN if init == ANY else init)
    if level in consistency_levels.LEVELS:
        made.consistency = consistency_levels.LEVELS[level]
        if made.consistency in consistency_levels.WEAK and name not in consistency_levels.MODELS:
            raise ValueError(
                f"the level {level} applies only to the models {', '.join(consistency_levels.MODELS)}, not to {name}"
            )
    elif level is not None:
        if not hasattr(made, "level"):
            raise ValueError(
                f"an isolation level applies only to transactions (multi-register), not to the model {name}"
            )
        made.level = level
    return made


def init_of(name: str, init: Any, history: History) -> Any:
    """The model's initial value. For several registers: one value for all, or a map in which ``x`` also matches ``:x``."""
    if name != "multi-register" or init is None or init == ANY:
        return init
    steps = [step for op in history.ops if isinstance(op.value, tuple) for step in op.value]
    keys = {
        step[1] for step in steps if isinstance(step, tuple) and len(step) > 1
    }  # malformed steps are reported later
    if not isinstance(init, dict):
        return dict.fromkeys(keys, init)
    written = {str(key).removeprefix(":"): key for key in keys}
    unused = [str(key) for key in init if key not in keys and str(key) not in written]
    if unused:
        history.notes.append(f"--init had no effect for {', '.join(unused[:8])}: no transaction uses that key")
    return {key if key in keys else written.get(str(key), key): value for key, value in init.items()}


class _Other(msgspec.Struct, frozen=True):
    """A second model that knows the same functions."""

    name: str
    on: bool
    """The verdict of the first model after which this one may differ."""
    another_object: bool
    """Whether it models another kind of object, rather than a stronger or weaker guarantee."""
    promise: str


_OTHERS = {
    "mutex": (
        _Other("semaphore", False, True, ""),
        _Other("owned-lock", True, False, "only the holder may release a lock"),
    ),
    "unordered-queue": (_Other("fifo-queue", True, True, ""),),
    "set": (_Other("stale-set", False, False, "reads may be stale"),),
    "counter": (_Other("stale-counter", False, False, "reads may be stale"),),
    "bank": (
        _Other("solvent-bank", True, False, "no balance may be negative"),
        _Other("current-bank", True, False, "each read must show all completed transfers"),
    ),
}
OTHER_STEPS = 500_000


def settle(history: History, name: str, result: Result) -> Result:
    """Qualify the verdict of an inferred model with those of other models that fit.

    If a model of another object disagrees, the result is unknown and names both. If it is only a stronger or weaker
    guarantee, a note goes into ``stats["other_models"]``.
    """
    notes = []
    for other in _OTHERS.get(name, ()):
        if result.legal is not other.on:
            continue
        found = check(history, make_model(other.name), steps=OTHER_STEPS)
        if found.legal is None or found.legal is result.legal:
            continue
        verdicts = {True: "legal", False: "illegal"}
        if other.another_object:
            sentence = (
                f"the verdict depends on the model: the history is {verdicts[result.legal]} as {name} "
                f"({result.sentence}), but {verdicts[found.legal]} as {other.name} ({found.sentence}); choose --model "
                f"{name} or --model {other.name}"
            )
            return Result(
                None, sentence, result.engine, "two-models", result.key, result.ops or found.ops, stats=result.stats
            )
        notes.append(f"if {other.promise}, it is {verdicts[found.legal]}: --model {other.name} ({found.sentence})")
    if notes:
        result.stats["other_models"] = notes
    return result
