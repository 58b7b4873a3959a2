"""Choose how to read and check a history file. ``torture check FILE`` calls ``check_file``.

It takes the first of three routes that applies:

1. An export of one of our runs is checked as that run was (``exported_runs``).
2. A long history of registers takes a fast path (``long_registers``).
3. Any other file is read whole (``reader``) and then checked (``checking``).
"""

import shlex
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from harness.checkers.consistency.check import HINT_OPERATIONS, weaker_levels
from harness.checkers.linearizability.check import Engine
from harness.checkers.linearizability.choice import ANY, GivenModel, make_model
from harness.checkers.linearizability.history import show_value
from harness.checkers.linearizability.models import MODELS, Model, Register
from harness.checkers.linearizability.own.adapter import is_own
from harness.checkers.linearizability.own.mistakes import DECLARE_CONVENTION
from harness.checkers.linearizability.own.values import with_recorded_results
from harness.checkers.linearizability.recorded import history_of
from harness.checkers.linearizability.search import DEFAULT_CONFIGURATIONS, DEFAULT_STEPS
from harness.checkers.linearizability.sequential import BUNDLED, RECORDED
from harness.errors import UserError
from harness.foreign.histories.ambiguity import Ambiguous
from harness.foreign.histories.checking import CheckOptions, Origin, check_history
from harness.foreign.histories.etcd_guarantees import with_etcd_guarantees
from harness.foreign.histories.events import Fails, FormatError, Nothing
from harness.foreign.histories.exported_runs import Export, read_export
from harness.foreign.histories.limits import report_exhaustion
from harness.foreign.histories.long_registers import IllegalKey, check_registers
from harness.foreign.histories.order import Order
from harness.foreign.histories.own_models import OwnReading
from harness.foreign.histories.reader import Format, ReadOptions, Stream
from harness.foreign.histories.source import HistorySource
from harness.record.results import RANK, CheckResult, Verdict
from harness.systems.own_code.own_files import is_own_file


def check_file(
    path: Path,
    *,
    format: Format = "auto",
    model: GivenModel = "auto",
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

    ``init``: the initial value of every key, or ``ANY`` if unknown. ``level``: an isolation or consistency level.
    ``nothing``: whether a read of nil saw an empty key ("strict") or any value ("unknown"). The default is
    "strict", but a Jepsen file whose verdict depends on it is INCONCLUSIVE.
    ``fails``: whether a failed compare-and-set "did-not-happen", ran and "differed", or has an
    "unknown" outcome. ``reader.read_history`` describes the other options for reading.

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
    name = model if isinstance(model, str) else ""
    instance = make_model(model, init, level) if not name or is_own_file(name) else None
    options = CheckOptions(name, init, nothing, engine, steps, configurations, level, instance)
    with report_exhaustion(path), HistorySource(Path(path), encoding) as stored:
        stream = Stream(stored, given)
        try:
            result = _try_export(stream, options) or _try_fast_path(stream, options) or _check_in_full(stream, options)
        except Ambiguous as ambiguous:
            result = ambiguous.result()
        return with_etcd_guarantees(result, stored) if stream.given.format == "etcd-report" else result


def _try_export(stream: Stream, options: CheckOptions) -> CheckResult | None:
    """None if the file is no export. A user who says how to read it gets the general route, which obeys."""
    given = stream.given
    has_reading_options = any((given.key_field, given.fails, given.fields, given.names, options.nil_means))
    if has_reading_options or given.order != "auto" or len(stream.stored.parts) != 1:
        return None
    export = read_export(stream.stored.parts[0])
    if export is None:
        return None

    name = stream.stored.name
    options = _with_settings_of_run(options, export, name)
    # Only an export of the built-in Paxos has several parts. Each brings its own model, so no options are set.
    options_decide_model = options.model != "auto" or options.level is not None or options.init is not None
    if options_decide_model and len(export.parts) > 1:
        raise ValueError(f"{name} has the operations of several models; leave out --model, --level and --init")
    if options.instance and is_own(options.instance) and export.rows:
        ((history, _),) = export.parts
        history = with_recorded_results(options.instance, history, history_of(export.rows, literal=True))
        return check_history(history, Origin.of(stream), options)
    results = [
        check_history(history, Origin.of(stream), options, known_model=None if options_decide_model else model)
        for history, model in export.parts
    ]
    return max(results, key=lambda result: RANK[result.verdict])


def _with_settings_of_run(options: CheckOptions, export: Export, name: str) -> CheckOptions:
    """Unless the user chooses a model, the run's model, level and initial value are the defaults."""
    options = options._replace(nil_means="strict")
    if options.model != "auto" or export.model is None:
        return options
    if export.model not in MODELS:  # never load a model file that an untrusted history names
        how = f"the model {export.model}; name it with --model" if export.model else "no model: nothing was read"
        raise ValueError(f"{name}: its run was checked against {how}")
    init = export.init if options.init is None else options.init
    return options._replace(model=export.model, level=options.level or export.level, init=init)


def _try_fast_path(stream: Stream, options: CheckOptions) -> CheckResult | None:
    """None if the fast path does not implement the options, or cannot decide this history."""
    asks_for_plain_registers = options.model in ("auto", Register.name) and not options.level and options.init != ANY
    is_read_as_written = stream.given.order == "auto" and not stream.given.names
    if not (asks_for_plain_registers and is_read_as_written and options.engine == "auto"):
        return None
    outcome = check_registers(stream, options.init, guessed=options.model == "auto")
    if not isinstance(outcome, IllegalKey):
        return outcome
    if options.nil_means not in (None, "strict"):
        return None  # the fast path takes nil strictly: its PASS holds for any meaning of nil, but its FAIL does not
    return _explain_illegal_key(outcome, stream, options)


def _explain_illegal_key(illegal: IllegalKey, stream: Stream, options: CheckOptions) -> CheckResult | None:
    """Explain the violation from the rejected key alone, since one illegal key makes the history illegal.

    Returns None if the check of that key assumes or suggests another interpretation, such as that 1 equals "1".
    An interpretation must fit all keys, so the whole file has to be checked then.
    """
    notes_before = list(illegal.part.notes)
    try:
        result = check_history(illegal.part, Origin.of(stream), options, find_weaker_levels=False)
    except Ambiguous:  # another key may be illegal under every interpretation
        return None
    made_assumption = result.stats.get("notes", []) != notes_before  # the check reports each one as a note
    made_suggestion = any("legal_if" in violation.details for violation in result.violations)
    if result.verdict is not Verdict.FAIL or made_assumption or made_suggestion:
        return None
    # The counts and the weaker levels must describe the whole file.
    result.stats.update(illegal.counts)
    if illegal.counts["operations"] <= HINT_OPERATIONS:
        result.violations[0].details.update(weaker_levels(stream.history(), Register(options.init)))
    return replace(result, coverage=illegal.coverage)


def _check_in_full(stream: Stream, options: CheckOptions) -> CheckResult:
    """Raises Ambiguous if the verdict depends on a guess about the order, or about unsuccessful compare-and-sets.

    If the file does not say what those did, the reader assumes an unknown outcome, which can hide a violation. So a
    PASS must also hold if each of them ran and found another value.
    """
    result = _read_and_check(stream, options)
    if result.verdict is Verdict.PASS and stream.task.unclear_cas:
        stricter = Stream(stream.stored, stream.given._replace(fails="differed"))
        if _read_and_check(stricter, options).verdict is Verdict.FAIL:
            raise Ambiguous(
                "what an unsuccessful compare-and-set means",
                "--fails differed: it ran and found another value",
                "--fails did-not-happen: it had no effect",
                "--fails unknown: it may have taken effect, as after a timeout",
            )
    _expect_order_irrelevant(stream, options, result.verdict)
    return result


def _expect_order_irrelevant(stream: Stream, options: CheckOptions, verdict: Verdict) -> None:
    """Raises Ambiguous if the timestamps and the indexes contradict each other, and give opposite verdicts."""
    if stream.rival_order is None or verdict not in (Verdict.PASS, Verdict.FAIL):
        return
    try:
        rival = _read_and_check(Stream(stream.stored, stream.given._replace(order=stream.rival_order)), options)
    except FormatError:  # in that order, the events are no history
        return
    if rival.verdict in (Verdict.PASS, Verdict.FAIL) and rival.verdict is not verdict:
        used = "index" if stream.rival_order == "time" else "time"
        raise Ambiguous(
            "whether the timestamps or the indexes give the order of the events",
            f"--order {used} gives {verdict}",
            f"--order {stream.rival_order} gives {rival.verdict}",
        )


def _read_and_check(stream: Stream, options: CheckOptions) -> CheckResult:
    if options.instance and is_own(options.instance) and options.instance.convention != BUNDLED:
        return _check_with_own_model(stream, options, options.instance)
    history = stream.history()
    return check_history(history, Origin.of(stream), options)


def _check_with_own_model(stream: Stream, options: CheckOptions, model: Model) -> CheckResult:
    """Raises Ambiguous if the verdict depends on whether a result such as "failed" is data or a status."""
    reading = OwnReading(stream)
    history = reading.history()
    if model.convention == RECORDED or not reading.doubtful:
        return check_history(history, Origin.of(stream), options)
    try:
        as_status = check_history(reading.history(doubtful_as_data=False), Origin.of(stream), options)
    except UserError:  # the model cannot take an operation without an answer
        return check_history(history, Origin.of(stream), options)
    with suppress(UserError):  # the model cannot take the result
        result = check_history(history, Origin.of(stream), options)
        if result.verdict is as_status.verdict:
            return result
    doubtful = reading.doubtful[0].result
    if not isinstance(doubtful, str):
        raise Ambiguous(f"whether the result {show_value(doubtful)} is an answer", DECLARE_CONVENTION)
    word = doubtful.removeprefix(":")
    option = f"--names {shlex.quote(word)}"
    raise Ambiguous(
        f"what the result {word!r} means",
        f"{option}=data: it is an answer for the model to check",
        f"{option}=fail: the operation had no effect",
        f"{option}=info: it may have taken effect, as after a timeout",
    )
