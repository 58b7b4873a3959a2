"""Check a history of any format. ``torture check FILE`` calls ``check_file``.

There are three routes. An export of a run is checked as the run was (``exported_runs``). A long history of registers
takes a fast path (``long_registers``). Everything else is read whole (``reader``) and goes to ``_check_history``.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.consistency.check import HINT_OPERATIONS, weaker_levels
from harness.checkers.linearizability.check import Engine, check, find_mistake
from harness.checkers.linearizability.choice import (
    ANY,
    compare_other_models,
    guess_model,
    init_of,
    make_model,
    malformed_transaction,
)
from harness.checkers.linearizability.history import History, show
from harness.checkers.linearizability.lost_write import as_lost_write
from harness.checkers.linearizability.models import MODELS, CasRegister, Model, MultiRegister, Register
from harness.checkers.linearizability.outcome import to_check_result
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.search import DEFAULT_CONFIGURATIONS, DEFAULT_STEPS
from harness.checkers.linearizability.shrink import shrink_result
from harness.consistency_levels import LEVELS, WEAK
from harness.histories import faults
from harness.histories.events import Fails, Nothing
from harness.histories.exported_runs import Export, read_export
from harness.histories.interpretation import legal_interpretations, nil_read_as_unknown, unify_numbers_and_strings
from harness.histories.limits import report_exhaustion
from harness.histories.long_registers import IllegalKey, check_registers
from harness.histories.order import Order
from harness.histories.reader import Format, ReadOptions, Stream
from harness.histories.source import HistorySource
from harness.record.results import RANK, CheckResult, Verdict

_WITHOUT_INITIAL_VALUE = (
    "owned-lock",
    "log",
    "watch",
    "unique-ids",
    "echo",
    "leader",
    "versions",
    "revisions",
    "tags",
    "versioned-watch",
    "coalesced-watch",
)


class _CheckOptions(NamedTuple):
    """The arguments of ``check_file`` that affect the check, as opposed to the reading."""

    model: str
    init: Any
    nothing: Nothing | None
    engine: Engine
    steps: int
    configurations: int
    level: str | None

    def check(self, history: History, model: Model) -> Result:
        return check(history, model, engine=self.engine, steps=self.steps, configurations=self.configurations)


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
    """Check whether the history in a file is linearizable.

    The verdict is PASS, FAIL with the operations that prove it, or INCONCLUSIVE.

    ``init``: the initial value of every key, or ``ANY`` if unknown. ``nothing``: the meaning of a nil read; by default
    as in the format's own tools. ``level``: an isolation or consistency level.

    Raises FormatError or OSError for an unreadable file, and ValueError for a model that is unknown or does not support
    the history's functions.
    """
    given = ReadOptions(
        format,
        key_field,
        fails,
        nothing=nothing or "strict",
        fields=dict(fields or {}),
        names=dict(names or {}),
        order=order,
    )
    options = _CheckOptions(model, init, nothing, engine, steps, configurations, level)
    with report_exhaustion(path), HistorySource(Path(path), encoding) as stored:
        stream = Stream(stored, given)
        reading_options = key_field or fails or nothing or fields or names or order != "auto"
        may_be_export = not reading_options and len(stored.parts) == 1
        export = read_export(stored.parts[0]) if may_be_export else None
        if export is not None:
            return _check_export(export, stream, options._replace(nothing="strict"))
        has_plain_options = engine == order == "auto" and not (level or names) and init != ANY
        if model in ("auto", Register.name) and has_plain_options:
            fast_result = _check_fast(stream, options)
            if fast_result is not None:
                return fast_result
        result = _check_history(stream.history(), stream, options)
        if stream.task.unclear_cas and result.verdict is Verdict.PASS:
            _expect_same_verdict(Stream(stored, given._replace(fails="differed")), options)
    return result


def _check_fast(stream: Stream, options: _CheckOptions) -> CheckResult | None:
    """Try the fast path for long histories of registers. None if the general path must decide."""
    outcome = check_registers(stream, options.init, guessed=options.model == "auto")
    if not isinstance(outcome, IllegalKey):
        return outcome
    if options.nothing in (None, "strict"):
        return _explain_illegal_key(outcome, stream, options)
    return None


def _check_export(export: Export, stream: Stream, options: _CheckOptions) -> CheckResult:
    """Check an exported history as its run was checked, unless the user chooses a model or a level."""
    name = stream.stored.name
    if options.model == "auto" and export.model is not None:
        if export.model not in MODELS:  # never load a model file that an untrusted history names
            how = f"the model {export.model}; name it with --model" if export.model else "no model: nothing was read"
            raise ValueError(f"{name}: its run was checked against {how}")
        options = options._replace(model=export.model, level=options.level or export.level)
        if options.init is None:
            options = options._replace(init=export.init)
    overridden = options.model != "auto" or options.level is not None or options.init is not None
    if overridden and len(export.parts) > 1:
        raise ValueError(f"{name} has the operations of several models; leave out --model, --level and --init")
    results = [
        _check_history(history, stream, options, None if overridden else model) for history, model in export.parts
    ]
    return max(results, key=lambda result: RANK[result.verdict])


def _expect_same_verdict(stricter: Stream, options: _CheckOptions) -> None:
    """Raise ValueError if the history fails once a failed compare-and-set is taken to have found another value."""
    if _check_history(stricter.history(), stricter, options).verdict is Verdict.FAIL:
        raise ValueError(
            f"{stricter.stored.name}: the verdict depends on what an unsuccessful compare-and-set means. Choose one:\n"
            "  --fails differed        if it ran and found another value\n"
            "  --fails did-not-happen  if it had no effect\n"
            "  --fails unknown         if it may have taken effect, as after a timeout"
        )


def _explain_illegal_key(illegal: IllegalKey, stream: Stream, options: _CheckOptions) -> CheckResult | None:
    """Check only the key that the fast path rejected.

    Returns FAIL, or None if the verdict may depend on the other keys.
    """
    notes = list(illegal.part.notes)
    result = _check_history(illegal.part, stream, options, whole=False)
    # A new note or a "legal_if" hint comes from reinterpreting the history, which must hold for all keys at once.
    if result.verdict is not Verdict.FAIL or result.stats.get("notes", []) != notes:
        return None
    if any("legal_if" in violation.details for violation in result.violations):
        return None
    result.stats.update(illegal.counts)
    if illegal.counts["operations"] <= HINT_OPERATIONS:
        result.violations[0].details.update(weaker_levels(stream.history(), Register(options.init)))
    return replace(result, coverage=illegal.coverage)


def _check_history(
    history: History, stream: Stream, options: _CheckOptions, known: Model | None = None, *, whole: bool = True
) -> CheckResult:
    """Check a history. ``known``: the model, if the file names it.

    ``whole``: False if this is only part of the file.
    """
    init = options.init
    level = options.level
    requested = known.name if known else options.model
    if all(op.pending for op in history.ops):
        return _nothing_to_check(history, requested)
    guessed = requested == "auto"
    name = guess_model(history) if guessed else requested
    model = known or make_model(name, init_of(name, init, history), level)
    _expect_options_fit(options, name, model)
    _expect_supported(history, name, model)
    history, result = _check_leniently(history, model, options, jepsen=stream.format.jepsen)
    if guessed and model.consistency not in WEAK:
        result = compare_other_models(history, name, result)
    if result.legal and stream.task.only_completions and level in (None, MultiRegister.level):
        _qualify_without_real_time(result, history, stream, level)
    details: dict[str, Any] = {}
    if result.legal is False:
        result = as_lost_write(shrink_result(history, model, result), history)
        result.mistake = find_mistake(history, model, result)
        if alternatives := legal_interpretations(history, model, result, init_given=init is not None):
            details["legal_if"] = alternatives
        if whole:
            details |= weaker_levels(history, model)
    if guessed:
        result.stats["model_guessed"] = True
    if during := faults.summarize(history.faults, history.ops):
        result.stats["faults"] = during
    return to_check_result(result, history, model, details)


def _check_leniently(history: History, model: Model, options: _CheckOptions, *, jepsen: bool) -> tuple[History, Result]:
    """Check, and retry if the notation alone may have caused a violation. Also returns the history as last checked."""
    result = options.check(history, model)
    if result.legal is False and options.nothing is None and jepsen:
        history, result = _retry_nil_as_unknown(history, model, result, options)
    unified = unify_numbers_and_strings(history) if result.legal is False else None
    if unified is not None:
        history = unified
        result = options.check(unified, model)
    return history, result


def _expect_options_fit(options: _CheckOptions, name: str, model: Model) -> None:
    if options.init is not None and name in _WITHOUT_INITIAL_VALUE:
        raise ValueError(f"--init does not apply to the model {name}, which has no initial value")
    if options.level not in (None, MultiRegister.level, *LEVELS) and type(model) is not MultiRegister:
        raise ValueError(f"--level {options.level} applies only to the model multi-register, not to {model.name}")


def _qualify_without_real_time(result: Result, history: History, stream: Stream, level: str | None) -> None:
    """A file without invocations cannot prove strict serializability."""
    ordered = "" if stream.task.clients_unordered else " in the order of each client"
    result.sentence = (
        f"{len(history.ops)} transactions are serializable{ordered}; real time is unknown without invocations"
    )
    if level or stream.task.clients_unordered:
        result.legal = None
        result.sentence += ". Record them, or pass --level serializable"


def _expect_supported(history: History, name: str, model: Model) -> None:
    """Raise ValueError for an operation whose function or value the model cannot interpret."""
    unsupported = {op.f for op in history.ops}.difference(model.functions or ())
    if model.functions and unsupported:
        raise ValueError(
            f"the model {model.name} does not support {', '.join(sorted(unsupported))}; it supports "
            f"{', '.join(sorted(model.functions))}; translate a name with --names NAME=MEANING"
        )
    malformed = malformed_transaction(history.ops) if name == "multi-register" else None
    if malformed is not None:
        raise ValueError(
            f"operation {malformed.index}: the model multi-register expects the value [[f key value], …] "
            f"with r, w or append as f, found {show(malformed)}"
        )
    if isinstance(model, CasRegister):
        for op in history.ops:
            if op.f == "cas" and not (isinstance(op.value, tuple) and len(op.value) == 2):
                raise ValueError(f"operation {op.index}: a cas needs the value [expected new], found {show(op)}")


def _nothing_to_check(history: History, model: str) -> CheckResult:
    """INCONCLUSIVE, because a history without a successful operation proves nothing."""
    sentence = "the history has no client operations, so nothing was checked"
    if history.ops or history.failed:
        failed = f"{len(history.failed)} failed, {len(history.ops)} without an answer"
        sentence = f"no operation succeeded ({failed}), so nothing was checked"
    return to_check_result(
        Result(None, sentence, "none"), history, make_model("register" if model == "auto" else model)
    )


def _retry_nil_as_unknown(
    history: History, model: Model, strict: Result, options: _CheckOptions
) -> tuple[History, Result]:
    """Check an illegal register history again as Knossos does: a read of nil means that the value is unknown."""
    if type(model) not in (Register, CasRegister) or model.consistency in WEAK:
        return history, strict
    nil_reads = sum(op.f == "read" and op.result is None and not op.pending for op in history.ops)
    if not nil_reads:
        return history, strict
    relaxed = replace(history, ops=list(map(nil_read_as_unknown, history.ops)))
    result = options.check(relaxed, model)
    if result.legal:
        relaxed.notes.append(
            f"{nil_reads} reads returned nothing and were treated as unknown, as Knossos does. "
            f"With --nothing strict the history is illegal: {strict.sentence}"
        )
    return relaxed, result
