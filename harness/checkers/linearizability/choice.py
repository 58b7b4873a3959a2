"""Choose the model for a history: infer it from the operations, look it up by name, or load it from the user's file."""

import copy
from typing import Any, NoReturn

import msgspec

from harness.checkers import consistency_levels
from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.containers import Counter
from harness.checkers.linearizability.history import UNKNOWN, History, Op
from harness.checkers.linearizability.models import MODELS, Model
from harness.checkers.linearizability.models.fields import field, is_map, number, without_colon
from harness.checkers.linearizability.models.locks import fence
from harness.checkers.linearizability.models.semaphore import permits
from harness.checkers.linearizability.registers import is_transaction
from harness.checkers.linearizability.result import Result
from harness.systems.own_code.introspection import signature
from harness.systems.own_code.own_files import is_own_file, load_class
from harness.workloads.specified.calls import SPECIFICATION_ATTRIBUTE
from harness.workloads.specified.loading import load_description
from harness.workloads.workload import MODEL_ATTRIBUTE, Workload
from nemesis.suggest import did_you_mean
lazy from harness.programs.servers.specifications.checking.model import SpecifiedModel

GivenModel = str | type[Model] | Model
ANY = "any"
"""The ``init`` for an unknown initial value."""
COUNTER_FUNCTIONS = Counter.functions - {"read", "add"}
_OWN_FUNCTION = {
    "bank": "transfer",
    "unique-ids": "generate",
    "leader": "leader",
    "watch": "watch",
    "echo": "echo",
    "versioned-watch": "watch",
    "versions": "vwrite",
    "lease": "renew",
}
"""Model -> a function that only this model has."""
_LOG_FUNCTIONS = frozenset({"send", "poll"})


def guess_model(history: History) -> str:
    """Infer the model from the history's functions and results, or raise ValueError.

    See also ``compare_other_models``.
    """
    ops = [*history.ops, *history.failed]
    used = {op.f for op in ops}
    for name, f in _OWN_FUNCTION.items():
        if f in used and used <= MODELS[name].functions:
            return name
    if used <= MODELS["log"].functions and (used & _LOG_FUNCTIONS or any(map(_is_log_transaction, ops))):
        return "log"
    if used == {"read"} and _are_balances([op.result for op in ops if op.result not in (None, UNKNOWN)]):
        return "bank"
    name = _guess_register(ops, used) or _guess_container(history, ops, used)
    if not name:
        _reject(used)
    return name


def _guess_register(ops: list[Op], used: set[str]) -> str:
    if used <= {"read", "write", "txn"} and ("txn" in used or malformed_transaction(ops) is None):
        return "multi-register"
    if used <= {"read", "write"}:
        _expect_no_set(ops)
        if _begins_as_empty_text(ops):
            return "text"
        return "versioned-register" if _has_versions(ops) else "register"
    if used <= {"read", "write", "cas"}:
        return "versioned-register" if _has_versions(ops) else "cas-register"
    return ""


def _guess_container(history: History, ops: list[Op], used: set[str]) -> str:
    if used <= MODELS["mutex"].functions:
        return _kind_of_lock(ops)
    if used <= MODELS["unordered-queue"].functions:
        return "unordered-queue"
    results = [op.result for op in ops if op.f == "read" and op.result not in (None, UNKNOWN, ())]
    if used & COUNTER_FUNCTIONS and used <= Counter.functions:
        return "counter"
    if used <= {"read", "add"}:
        if history.told_model:
            return history.told_model
        reads_numbers = any(isinstance(number(result), (int, float)) for result in results)
        reads_collections = any(isinstance(result, (tuple, frozenset)) for result in results)
        return "counter" if reads_numbers and not reads_collections else "set"
    reads_texts = results and all(isinstance(result, str) for result in results)
    if used <= {"read", "write", "append"} and reads_texts:
        return "text"
    for name in ("append-list", "kv"):
        if used <= MODELS[name].functions:
            return name
    return ""


def _reject(used: set[str]) -> NoReturn:
    known = frozenset[str]().union(*(model.functions for model in MODELS.values()))
    if unsupported := sorted(used - known):
        raise ValueError(
            f"no model supports the function {', '.join(unsupported)}; the known functions are "
            f"{', '.join(sorted(known))}. Translate it or skip it: --names {unsupported[0]}=read or --names "
            f"{unsupported[0]}=ignore. For operations of your own, pass --model FILE.py:CLASS"
        )
    raise ValueError(
        f"no single model supports all of {', '.join(sorted(used))} (torture list models); skip those that belong to "
        f"another object: --names {min(used)}=ignore"
    )


def _expect_no_set(ops: list[Op]) -> None:
    """Raise ValueError if reads return lists of individually written values, as a set or a list would."""
    written = {op.value for op in ops if op.f == "write"}
    lists = [op.result for op in ops if op.f == "read" and isinstance(op.result, (tuple, frozenset)) and op.result]
    one_by_one = not any(isinstance(value, (tuple, frozenset)) for value in written)
    if one_by_one and any(not written.isdisjoint(answer) for answer in lists):
        raise ValueError(
            "reads return lists of values that were written one at a time; say what a write does: "
            "--names write=add (into a set) or --names write=append (to a list)"
        )


def _are_balances(answers: list[Any]) -> bool:
    """Whether reads return several accounts with numeric balances."""
    if not answers or not all(is_map(answer) and len(answer) > 1 for answer in answers):
        return False
    return all(type(balance) is int for answer in answers for _, balance in answer)


def _kind_of_lock(ops: list[Op]) -> str:
    if any(op.f == "acquire" and fence(op) is not None for op in ops):
        return "fenced-lock"
    if any(field(op.value, "client", "owner") is not None for op in ops):
        return "owned-lock"
    return "semaphore" if any(permits(op) != 1 for op in ops) else "mutex"


def _is_log_transaction(op: Op) -> bool:
    return isinstance(op.value, tuple) and any(
        isinstance(step, tuple) and step and without_colon(step[0]) in _LOG_FUNCTIONS for step in op.value
    )


def malformed_transaction(every: list[Op]) -> Op | None:
    """An operation whose result, or else argument, is not ``[[f key value], …]``."""
    for op in every:
        steps = op.value if op.result in (None, UNKNOWN) else op.result
        if not is_transaction(steps) and not (op.pending and steps is None):
            return op
    return None


def _has_versions(ops: list[Op]) -> bool:
    """Whether reads are invoked with ``[nil nil]``, and other operations with ``[nil value]``."""
    reads = {op.value for op in ops if op.f == "read"}
    return reads == {(None, None)} and all(isinstance(op.value, tuple) and len(op.value) == 2 for op in ops)


def _begins_as_empty_text(ops: list[Op]) -> bool:
    """Whether all values are strings, and an empty one was read but never written."""
    if not any(op.f == "read" and op.result == "" for op in ops):
        return False
    written = {op.value for op in ops if op.f == "write"}
    read = {op.result for op in ops if op.f == "read" and op.result not in (None, UNKNOWN)}
    return all(isinstance(value, str) for value in written | read) and "" not in written


def _find_model(name: GivenModel) -> type[Model] | Model:
    if isinstance(name, str) and not is_own_file(name):
        if name not in MODELS:
            choices = f"the models are {', '.join(MODELS)}, or your own FILE.py:Class"
            raise ValueError(f"unknown model {name!r}{did_you_mean(name, MODELS)}; {choices}")
        return MODELS[name]
    model: Any = name
    if isinstance(name, str) and name.endswith(SPECIFICATION_ATTRIBUTE):
        return SpecifiedModel(load_description(name))
    if isinstance(name, str) and name.endswith(MODEL_ATTRIBUTE):
        model = load_class(name.removesuffix(MODEL_ATTRIBUTE), Workload, "a workload").model
    elif isinstance(name, str):
        model = load_class(name, Model, "a model")
    class_ = model if isinstance(model, type) else type(model)
    if not issubclass(class_, Model):
        raise ValueError(f"{class_.__name__} is not a model: derive it from {Model.__module__}.Model")
    class_.name = class_.name or class_.__name__
    return model if isinstance(model, Model) else class_


def _create(model: type[Model] | Model, init: Any) -> Model:
    if isinstance(model, Model):
        if init is not None:
            raise ValueError(f"the model {model.name} is an instance, which has its initial value; leave out init")
        return copy.copy(model)
    arguments = () if init is None else (init,)
    try:
        signature(model).bind(*arguments)
    except TypeError as error:
        advice = "its __init__ gets only the initial value (--init), if there is one"
        raise ValueError(f"the model {model.name} cannot be created: {error}; {advice}") from None
    return model(*arguments)


def make_model(name: GivenModel, init: Any = None, level: str | None = None) -> Model:
    """Create a bundled model, or a user's ``FILE.py:Class``, with this initial value.

    ``level``: the isolation level of transactions, or the consistency level of a register or a set. Raises ValueError
    for an unknown model, and UserError for a file that does not define one.
    """
    if name == "stale-set" and level in consistency_levels.LEVELS:
        name = "set"
    model = _find_model(name)
    if not isinstance(name, str):
        name = model.name
    if init == ANY and not model.allows_unknown_init:
        supported = ", ".join(name for name, model in MODELS.items() if model.allows_unknown_init)
        raise ValueError(f"the model {name} needs a known initial value; --init any works with {supported}")
    if init == ANY:
        init = UNKNOWN
    elif init is not None and model.initial and not model.initial.fits(init):
        raise ValueError(f"--init {init}: the model {name} needs {model.initial.name}")
    instance = _create(model, init)
    if level in consistency_levels.LEVELS:
        instance.consistency = consistency_levels.LEVELS[level]
        if instance.consistency in consistency_levels.WEAK and name not in consistency_levels.MODELS:
            models = ", ".join(consistency_levels.MODELS)
            raise ValueError(f"the level {level} applies only to the models {models}, not to {name}")
    elif level is not None:
        if not hasattr(instance, "level"):
            raise ValueError(
                f"an isolation level applies only to transactions (multi-register), not to the model {name}"
            )
        instance.level = level
    return instance


def init_of(name: str, init: Any, history: History) -> Any:
    """The model's initial value.

    For several registers: one value for all, or a map in which ``x`` also matches ``:x``.
    """
    if name != "multi-register" or init is None or init == ANY:
        return init
    steps = [step for op in history.ops if isinstance(op.value, tuple) for step in op.value]
    keys = {step[1] for step in steps if isinstance(step, tuple) and len(step) > 1}  # other steps are reported later
    if not isinstance(init, dict):
        return dict.fromkeys(keys, init)
    written = {str(key).removeprefix(":"): key for key in keys}
    unused = [str(key) for key in init if key not in keys and str(key) not in written]
    if unused:
        history.notes.append(f"--init had no effect for {', '.join(unused[:8])}: no transaction uses that key")
    return {key if key in keys else written.get(str(key), key): value for key, value in init.items()}


class _Alternative(msgspec.Struct, frozen=True):
    """Another model that supports the same functions."""

    name: str
    after_verdict: bool
    """Try this model only if the inferred model's ``Result.legal`` has this value.

    Otherwise the two cannot disagree.
    """
    guarantee: str = ""
    """Its stronger or weaker guarantee; empty if it models another kind of object."""


_ALTERNATIVES = {
    "mutex": (_Alternative("semaphore", False), _Alternative("owned-lock", True, "only the holder may release a lock")),
    "unordered-queue": (_Alternative("fifo-queue", True),),
    "set": (_Alternative("stale-set", False, "reads may be stale"),),
    "counter": (_Alternative("stale-counter", False, "reads may be stale"),),
    "bank": (
        _Alternative("solvent-bank", True, "no balance may be negative"),
        _Alternative("current-bank", True, "each read must show all completed transfers"),
    ),
}
OTHER_MODEL_STEPS = 500_000


def compare_other_models(history: History, name: str, result: Result) -> Result:
    """Qualify the verdict of an inferred model with those of other models that fit.

    If the model of a different kind of object disagrees, the result is unknown and names both models. If the
    disagreeing model is only a stronger or weaker guarantee, a note goes into ``stats["other_models"]``.
    """
    notes = []
    for other in _ALTERNATIVES.get(name, ()):
        if result.legal is not other.after_verdict:
            continue
        found = check(history, make_model(other.name), steps=OTHER_MODEL_STEPS)
        if found.legal is None or found.legal is result.legal:
            continue
        verdicts = {True: "legal", False: "illegal"}
        if not other.guarantee:
            sentence = (
                f"the verdict depends on the model: the history is {verdicts[result.legal]} as {name} "
                f"({result.sentence}), but {verdicts[found.legal]} as {other.name} ({found.sentence}); choose --model "
                f"{name} or --model {other.name}"
            )
            ops = result.ops or found.ops
            return Result(
                legal=None,
                sentence=sentence,
                engine=result.engine,
                rule="two-models",
                key=result.key,
                ops=ops,
                stats=result.stats,
            )
        notes.append(f"if {other.guarantee}, it is {verdicts[found.legal]}: --model {other.name} ({found.sentence})")
    if notes:
        result.stats["other_models"] = notes
    return result
