"""Check a history of any format. ``torture check FILE`` calls ``check_file``."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from harness.checkers.consistency.check import HINT_OPERATIONS, weaker_levels
from harness.checkers.linearizability.check import Engine, check, find_mistake
from harness.checkers.linearizability.choice import ANY, guess_model, init_of, make_model, settle, strange_transaction
from harness.checkers.linearizability.history import History, show
from harness.checkers.linearizability.models import MODELS, CasRegister, Model, MultiRegister, Register
from harness.checkers.linearizability.outcome import to_check_result
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.search import DEFAULT_CONFIGURATIONS, DEFAULT_STEPS
from harness.checkers.linearizability.shrink import condensed
from harness.consistency_levels import LEVELS, WEAK
from harness.histories import faults
from harness.histories.events import Fails, Nothing
from harness.histories.limits import refusing_excess
from harness.histories.long_registers import Broken, judge_registers
from harness.histories.meaning import loose_read, numbers_as_texts, other_readings
from harness.histories.order import Order
from harness.histories.own_exports import Export, read_export
from harness.histories.reader import Format, Given, Stream
from harness.histories.source import HEAD, Stored
from harness.record.results import RANK, CheckResult, Verdict

LOOK_INTO = HEAD
_WITHOUT_INITIAL_VALUE = ("owned-lock", "log", "watch", "unique-ids", "echo", "leader")


def check_file(
    path: Path,
    *,
    format: Format = "auto",
    model: str = "auto",
    init: Any = None,
    key_field: str | None = None,
    fails: Fails | None = None,
    nothing: Nothing | None = None,
    engine: Engine = "auto",
    steps: int = DEFAULT_STEPS,
    configurations: int = DEFAULT_CONFIGURATIONS,
    fields: Mapping[str, str] | None = None,
    names: Mapping[str, str] | None = None,
    order: Order = "auto",
    encoding: str | None = None,
    level: str | None = None,
) -> CheckResult:
    """Check whether the history in a file is linearizable: PASS, FAIL with the operations that prove it, or INCONCLUSIVE.

    ``init``: the first value of every key; ``ANY``: not known. ``nothing``: what reading nothing means; None: what it means to
    the tools of the format. Raises FormatError or OSError for a file that cannot be read, ValueError for a model that is
    unknown or does not know the history's functions. ``level``: an isolation level or a consistency level.
    """
    given = Given(format, key_field, fails, nothing or "strict", dict(fields or {}), dict(names or {}), order)
    asked = _Asked(model, init, nothing, engine, steps, configurations, level)
    with refusing_excess(path), Stored(Path(path), encoding) as stored:
        stream = Stream(stored, given)
        plainly = not (key_field or fails or nothing or fields or names) and order == "auto" and len(stored.parts) == 1
        if plainly and (export := read_export(stored.parts[0])) is not None:
            return _judged_export(export, stream, asked._replace(nothing="strict"))
        if (
            model in ("auto", Register.name)
            and engine == "auto"
            and order == "auto"
            and not level
            and init != ANY
            and not names
        ):
            quick = judge_registers(stream, init, guessed=model == "auto")
            if isinstance(quick, CheckResult):
                return quick
            if quick is not None and nothing in (None, "strict"):
                told = _told_by_part(quick, stream, asked)
                if told is not None:
                    return told
        result = _judged(stream.history(), stream, asked)
        if stream.task.unclear_cas and result.verdict is Verdict.PASS:
            _expect_same_verdict(Stream(stored, given._replace(fails="differed")), asked)
    return result


def _judged_export(export: Export, stream: Stream, asked: _Asked) -> CheckResult:
    """As its run was checked, unless the user chooses a model or a level."""
    name = stream.stored.name
    if asked.model == "auto" and export.model is not None:
        if export.model not in MODELS:  # a history must not decide which code is run
            how = f"the model {export.model}; name it with --model" if export.model else "no model: nothing was read"
            raise ValueError(f"{name}: its run was checked against {how}")
        asked = asked._replace(model=export.model, level=asked.level or export.level)
    chosen = asked.model != "auto" or asked.level is not None or asked.init is not None
    if chosen and len(export.parts) > 1:
        raise ValueError(f"{name} has the operations of several models; leave out --model, --level and --init")
    results = [_judged(history, stream, asked, None if chosen else model) for history, model in export.parts]
    return max(results, key=lambda result: RANK[result.verdict])


def _expect_same_verdict(stricter: Stream, asked: _Asked) -> None:
    """Refuse to guess what an unsuccessful compare-and-set means if the other reading fails."""
    if _judged(stricter.history(), stricter, asked).verdict is Verdict.FAIL:
        raise ValueError(
            f"{stricter.stored.name}: the verdict depends on what an unsuccessful compare-and-set means. Choose "
            "one:\n"
            "  --fails differed        if it ran and found another value\n"
            "  --fails did-not-happen  if it had no effect\n"
            "  --fails unknown         if it may have taken effect, as after a timeout"
        )


class _Asked(NamedTuple):
    model: str
    init: Any
    nothing: Nothing | None
    engine: Engine
    steps: int
    configurations: int
    level: str | None


def _told_by_part(broken: Broken, stream: Stream, asked: _Asked) -> CheckResult | None:
    """FAIL if that part is illegal without any assumption that the rest of the history could contradict."""
    notes = list(broken.part.notes)
    result = _judged(broken.part, stream, asked, whole=False)
    if result.verdict is not Verdict.FAIL or result.stats.get("notes", []) != notes:
        return None
    if any("legal_if" in violation.details for violation in result.violations):
        return None
    result.stats.update(broken.counts)
    if broken.counts["operations"] <= HINT_OPERATIONS:
        result.violations[0].details.update(weaker_levels(stream.history(), Register(asked.init)))
    return result


def _judged(
    history: History, stream: Stream, asked: _Asked, known: Model | None = None, *, whole: bool = True
) -> CheckResult:
    """``known``: the model, if the file determines it. ``whole``: the history is all that the file holds."""
    model, init, nothing, engine, steps, configurations, level = asked
    model = known.name if known else model
    if not any(not op.pending for op in history.ops):
        return _nothing_to_judge(history, model)
    name = guess_model(history) if model == "auto" else model
    chosen = known or make_model(name, init_of(name, init, history), level)
    if init is not None and name in _WITHOUT_INITIAL_VALUE:
        raise ValueError(f"--init does not apply to the model {name}, which has no initial value")
    if level not in (None, MultiRegister.level, *LEVELS) and type(chosen) is not MultiRegister:
        raise ValueError(f"--level {level} applies only to the model multi-register, not to {chosen.name}")
    if chosen.functions:
        strange = {op.f for op in history.ops} - chosen.functions
        if strange:
            raise ValueError(
                f"the model {chosen.name} does not support {', '.join(sorted(strange))}; it supports "
                f"{', '.join(sorted(chosen.functions))}; translate a name with --names NAME=MEANING"
            )
    if name == "multi-register" and (odd := strange_transaction(history.ops)) is not None:
        raise ValueError(
            f"operation {odd.index}: the model multi-register expects the value [[f key value], …] "
            f"with r, w or append as f, found {show(odd)}"
        )
    if isinstance(chosen, CasRegister):
        for op in history.ops:
            if op.f == "cas" and not (isinstance(op.value, tuple) and len(op.value) == 2):
                raise ValueError(f"operation {op.index}: a cas needs the value [expected new], found {show(op)}")
    result = check(history, chosen, engine=engine, steps=steps, configurations=configurations)
    if result.legal is False and nothing is None and stream.format.jepsen:
        history, result = _as_not_known(history, chosen, result, engine, steps, configurations)
    if result.legal is False and (alike := numbers_as_texts(history)) is not None:
        again = check(alike, chosen, engine=engine, steps=steps, configurations=configurations)
        history, result = alike, again
    if model == "auto" and chosen.consistency not in WEAK:
        result = settle(history, name, result)
    if result.legal and stream.task.only_completions and level in (None, MultiRegister.level):
        ordered = "" if stream.task.clients_unordered else " in the order of each client"
        result.sentence = (
            f"{len(history.ops)} transactions are serializable{ordered}; real time is unknown without invocations"
        )
        if level or not ordered:
            result.legal, result.sentence = None, f"{result.sentence}. Record them, or pass --level serializable"
    details: dict[str, Any] = {}
    if result.legal is False:
        result = condensed(history, chosen, result)
        result.mistake = find_mistake(history, chosen, result)
        readings = other_readings(history, chosen, result, init_given=init is not None)
        if readings:
            details["legal_if"] = readings
        details |= weaker_levels(history, chosen) if whole else {}
    if model == "auto":
        result.stats["model_guessed"] = True
    during = faults.told(history.faults, history.ops)
    if during is not None:
        result.stats["faults"] = during
    return to_check_result(result, history, chosen, details)


def _nothing_to_judge(history: History, model: str) -> CheckResult:
    """INCONCLUSIVE: a history in which nothing succeeded shows nothing."""
    asked = len(history.ops) + len(history.failed)
    sentence = "the history has no client operations, so nothing was checked"
    if asked:
        failed = f"{len(history.failed)} failed, {len(history.ops)} without an answer"
        sentence = f"no operation succeeded ({failed}), so nothing was checked"
    return to_check_result(
        Result(None, sentence, "none"), history, make_model("register" if model == "auto" else model)
    )


def _as_not_known(
    history: History, model: Model, strict: Result, engine: Engine, steps: int, configurations: int
) -> tuple[History, Result]:
    """An illegal history of registers judged as Knossos does: who read nothing does not know the value."""
    if type(model) not in (Register, CasRegister) or model.consistency in WEAK:
        return history, strict
    nothing = sum(op.f == "read" and op.result is None and not op.pending for op in history.ops)
    if not nothing:
        return history, strict
    loose = History(
        [loose_read(op) for op in history.ops], history.failed, history.times_are_ns, history.notes, history.faults
    )
    result = check(loose, model, engine=engine, steps=steps, configurations=configurations)
    if result.legal:
        loose.notes.append(
            f"{nothing} reads returned nothing and were treated as unknown, as Knossos does. "
            f"With --nothing strict the history is illegal: {strict.sentence}"
        )
    return loose, result
