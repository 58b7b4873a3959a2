"""Decide whether a history is linearizable: ``check(history, model)`` picks the fastest engine that applies.

* A model may have its own check (``Model.judge``), or a weaker consistency level (``harness.checkers.consistency``).
* *zones* checks registers, compare-and-set chains, lists and texts whose values are unique, all keys in one pass.
* *levels* checks grow-only sets, and *dependencies* checks transactions.
* *search* takes the rest key by key, smallest first, until a key has no legal order or the budget runs out.

The *witness* engine needs a decided log and has its own entry point, ``witness.check_witness``.
"""

from __future__ import annotations

from typing import Any, Literal

from msgspec.structs import replace

from harness.checkers.consistency.check import check_consistency
from harness.checkers.linearizability import explain
from harness.checkers.linearizability.encode import Direct, Encoded, encode
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, by_key, show
from harness.checkers.linearizability.levels import check_set
from harness.checkers.linearizability.models import (
    AppendList,
    CasRegister,
    KeyValue,
    Model,
    MultiRegister,
    Register,
    SetModel,
    Text,
)
from harness.checkers.linearizability.projection import lost_append, projections, without_unread
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.search import DEFAULT_CONFIGURATIONS, DEFAULT_STEPS, SearchResult, search
from harness.checkers.linearizability.zones import Zones, check_columns
from harness.checkers.transactions.check import check_level
from harness.consistency_levels import WEAK

Engine = Literal["auto", "zones", "search"]


def check(
    history: History,
    model: Model,
    *,
    engine: Engine = "auto",
    steps: int = DEFAULT_STEPS,
    configurations: int = DEFAULT_CONFIGURATIONS,
    certify: bool = False,
) -> Result:
    """Check a history. ``steps`` and ``configurations`` bound the whole search. ``certify`` requests a legal order."""
    stats: dict[str, Any] = {"operations": len(history.ops), "failed": len(history.failed)}
    rest = history.ops
    certificate: list[Op] | None = None
    engines: list[str] = []
    if model.consistency in WEAK:
        own: Result | None = check_consistency(history, model, model.consistency, steps)
    else:
        own = model.judge(history) if engine == "auto" else None
    if own is not None:
        own.stats = stats | own.stats
        return own
    if isinstance(model, MultiRegister) and (found := _transactions(history, model, engine, steps)) is not None:
        found.stats = stats | found.stats
        return found
    if engine != "search" and zones_apply(model):
        encoded, zones = _judge_by_zones(history.ops, model)
        if encoded.ops or not encoded.unsuitable:
            engines.append("zones")
        stats |= {"zones_operations": len(encoded.ops), "keys": len(encoded.keys)}
        found = _zones_result(zones, encoded, history)
        if found is not None:
            _tell_all(found, history, model)
            found.stats = stats
            return found
        if certify:
            certificate = [encoded.ops[position] for position in zones.order().tolist()]
        rest = [op for op in history.ops if op.key in encoded.unsuitable]
        if encoded.unsuitable:
            stats["ambiguous"] = {str(key): why for key, why in list(encoded.unsuitable.items())[:10]}
    elif engine != "search" and type(model) is SetModel:
        engines.append("levels")
        found = _sets_result(history, model)
        if found is not None:
            found.stats = stats
            return found
        rest = []
    if engine == "zones":
        if not zones_apply(model) and not engines:
            return Result(None, f"the zones engine cannot check the model {model.name}", "zones", stats=stats)
        if rest:
            why = next(iter(stats["ambiguous"].items()))
            return Result(None, f"the zones engine cannot check key {why[0]}: {why[1]}", "zones", stats=stats)
    elif rest:
        engines.append("search")
        certificate = None
        unknown: Result | None = None
        used = 0
        groups = by_key(rest) if model.keyed else {None: rest}
        for key, ops in sorted(groups.items(), key=lambda item: len(item[1])):
            result = search(model.prepare(ops), model, steps=max(steps - used, 0), configurations=configurations)
            used += result.steps
            stats["search_steps"] = used
            stats["most_configurations"] = max(stats.get("most_configurations", 0), result.most_configurations)
            if result.legal is None:
                unknown = unknown or _unknown(key, result, steps, configurations)
            elif not result.legal:
                illegal = _search_result(key, result, model)
                illegal.stats = stats
                return illegal
        if unknown is not None:
            unknown.stats = stats
            return unknown
    name = "+".join(engines) or "zones"
    return Result(
        True, f"{len(history.ops)} operations have a legal order ({name})", name, certificate=certificate, stats=stats
    )


def _transactions(history: History, model: MultiRegister, engine: Engine, steps: int) -> Result | None:
    """Check transactions by their dependencies. None leaves them to the search, which knows only strict serializability."""
    if model.level != MultiRegister.level:
        found = check_level(history, model, steps) if type(model) is MultiRegister else None
        why = f"{model.level} can be checked only for transactions of the model multi-register: [[f key value], …]"
        return found or Result(None, why, "dependencies")
    if engine != "auto" or type(model) is not MultiRegister:
        return None
    found = check_level(history, model, steps)
    if not model.any_first and (found is None or found.rule == "no-write-order"):
        return _register_result(history, model) or found  # one register alone gives the simpler proof
    return found


def _tell_all(found: Result, history: History, model: Model) -> None:
    """Add the operations whose results prove what was assumed about the others."""
    if found.rule == "aborted-read":
        return
    key_ops = [op for op in history.ops if op.key == found.key]

    def illegal(ops: tuple[Op, ...]) -> bool:
        return search(sorted(ops, key=lambda op: op.call), model).legal is False

    found.ops, told = explain.add_witnesses(found.ops, key_ops, illegal)
    found.because += told


def _register_result(history: History, model: MultiRegister) -> Result | None:
    """A violation that a single register of the transactions shows."""
    lists, plain = projections(history, model)
    for part, alone in ((without_unread(lists), AppendList()), (plain, Register())):
        found = check(part, alone, engine="zones")
        if found.legal is False:
            return found
    lost = lost_append(lists)
    if lost is None:
        return None
    append, read = lost
    because = (
        explain.edge(append, read, "real time", history.times_are_ns),
        explain.edge(read, append, "less", history.times_are_ns),
    )
    sentence = explain.sentence("stale-list", read.key, lost)
    return Result(False, sentence, "zones", "stale-list", read.key, lost, because)


def _sets_result(history: History, model: SetModel) -> Result | None:
    for key, ops in by_key(history.ops).items():
        finding = check_set(ops, model.init)
        if finding is not None:
            sentence = explain.sentence(finding.rule, key, finding.ops)
            return Result(False, sentence, "levels", finding.rule, key, finding.ops, finding.because)
    return None


def zones_apply(model: Model) -> bool:
    """Whether the zones support exactly this model; subclasses are not supported."""
    return type(model) in (Register, CasRegister, KeyValue, AppendList, Text)


def _judge_by_zones(ops: list[Op], model: Model) -> tuple[Encoded, Zones]:
    """Check by zones. A key that is illegal only if its initial value was never written again is left to the search."""
    doubtful: set[Any] = set()
    while True:
        encoded = encode(
            ops, model.init, lists=isinstance(model, AppendList), texts=isinstance(model, Text), doubtful=doubtful
        )
        zones = check_columns(encoded.columns)
        if model.init is not UNKNOWN or zones.finding is None:
            return encoded, zones
        key = encoded.keys[zones.finding.key]
        if key in encoded.settled:
            return encoded, zones
        doubtful.add(key)


def _zones_result(zones: Zones, encoded: Encoded, history: History) -> Result | None:
    if zones.finding is None and not encoded.findings:
        return None
    in_ns = history.times_are_ns
    if zones.finding is not None:
        finding = zones.finding
        key = encoded.keys[finding.key]
        rule, ops, because, sentence = explain.of_finding(finding, encoded, in_ns)
    else:
        direct: Direct = encoded.findings[0]
        rule, key = direct.rule, direct.key
        ops, because, sentence = explain.of_direct(direct)
    if rule == "phantom-read":
        aborted = next((op for op in history.failed if op.key == key and _produces(op, ops[0])), None)
        if aborted is not None:
            rule, ops = "aborted-read", (ops[0], aborted)
            because = (
                f"the only operation that could have written this value is {show(aborted)}, which was reported as "
                "failed",
            )
            sentence = explain.sentence(rule, key, ops)
    return Result(False, sentence, "zones", rule, key, ops, because)


def _produces(op: Op, read: Op) -> bool:
    """Whether ``op`` would have written what ``read`` returned."""
    if op.f == "cas":
        return isinstance(op.value, tuple) and len(op.value) == 2 and bool(op.value[1] == read.result)
    if op.f == "append":
        return isinstance(read.result, tuple) and op.value in read.result
    return op.value is not None and bool(op.value == read.result)


def _search_result(key: Any, result: SearchResult, model: Model) -> Result:
    assert result.op is not None
    because, sentence = explain.of_search(result, key, model.describe)
    ops = (result.op, *sorted(result.in_flight, key=lambda op: op.call)[: explain.MOST_OPERATIONS - 1])
    return Result(
        False,
        sentence,
        "search",
        "no-state-left",
        key,
        ops,
        because,
        result.in_flight,
        tuple(model.describe(state) for state in result.states),
    )


def _unknown(key: Any, result: SearchResult, steps: int, configurations: int) -> Result:
    assert result.op is not None
    where = "" if key is None else f"key {key}: "
    return Result(
        None,
        f"{where}the search used up its budget ({steps} steps, {configurations} configurations) at {show(result.op)}, "
        f"operation {result.op.index} of the history; raise it with --steps",
        "search",
        "budget",
        key,
        (result.op,),
    )


def relaxed(history: History, *, only: Op | None = None) -> History:
    """The history with all failures, or only one, treated as pending."""
    back = history.failed if only is None else [only]
    ops = [Op(op.index, op.process, op.f, op.key, op.value, UNKNOWN, op.call, NEVER) for op in back if op.f != "read"]
    failed = [] if only is None else [op for op in history.failed if op is not only]
    return replace(history, ops=sorted([*history.ops, *ops], key=lambda op: (op.call, op.index)), failed=failed)


def find_mistake(history: History, model: Model, result: Result, *, steps: int = 200_000) -> str:
    """If the history is legal with failures as unknown: which operation was probably a timeout; otherwise "".

    It tries at most 50 failures on the violated key, the latest before the violation first, within ``steps`` in total.
    """
    if model.consistency in WEAK and result.rule != "garbage-read":
        return ""
    part = history.only(result.key) if model.keyed else history
    last = max((op.ret for op in result.ops if not op.pending), default=NEVER)
    changing = [op for op in part.failed if op.f not in model.queries and op.call < last]
    left = steps

    def legal(only: Op | None) -> bool | None:
        nonlocal left
        found = check(relaxed(part, only=only), model, steps=left)
        left -= left if found.legal is None else found.stats.get("search_steps", 0)
        return found.legal

    if not changing or not legal(None):
        return ""
    several = True
    for op in sorted(changing, key=lambda op: (op not in result.ops, -op.index))[:50]:
        alone = legal(op)
        if alone:
            return (
                f"if {show(op)} (operation {op.index}) was a timeout and not a failure, the history is legal: "
                "does the client report timeouts as failures?"
            )
        if alone is None:
            several = False
            break
    which = "several failures" if several else "one or more of the failures"
    return f"if {which} were timeouts, the history is legal: does the client report timeouts as failures?"
