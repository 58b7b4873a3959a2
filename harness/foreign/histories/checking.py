"""Check a history that was read from a file: choose its model, check it, and explain a violation.

Unlike a recorded run, a file does not say what its notation means. So the model may be guessed, and an illegal
history is checked again under more lenient interpretations before it fails.
"""

from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.consistency.check import weaker_levels
from harness.checkers.consistency_levels import LEVELS, WEAK
from harness.checkers.linearizability.check import Engine, adapted, check, find_mistake
from harness.checkers.linearizability.choice import (
    compare_other_models,
    guess_model,
    init_of,
    make_model,
    malformed_transaction,
)
from harness.checkers.linearizability.containers import Counter
from harness.checkers.linearizability.history import History, show
from harness.checkers.linearizability.lost_write import as_lost_write
from harness.checkers.linearizability.models import CasRegister, Model, MultiRegister, Register
from harness.checkers.linearizability.outcome import to_check_result
from harness.checkers.linearizability.own.adapter import Adapter
from harness.checkers.linearizability.own.mistakes import DECLARE_CONVENTION, place_of
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.sequential import BUNDLED, RECORDED
from harness.checkers.linearizability.shrink import shrink_result
from harness.errors import UserError
from harness.foreign.histories import faults
from harness.foreign.histories.ambiguity import Ambiguous
from harness.foreign.histories.events import Nothing
from harness.foreign.histories.interpretation import (
    legal_interpretations,
    nil_read_as_unknown,
    unify_numbers_and_strings,
)
from harness.foreign.histories.reader import Stream
from harness.foreign.histories.value_types import with_expected_types, wrong_type_violation
from harness.record.results import CheckResult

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


class CheckOptions(NamedTuple):
    """The arguments of ``files.check_file`` that affect the check, as opposed to the reading."""

    model: str
    init: Any
    nil_means: Nothing | None
    """The option ``--nothing``: what a read of nil means. None leaves it to the format."""
    engine: Engine
    steps: int
    configurations: int
    level: str | None
    instance: Model | None = None
    """The model, if the user gave a file, a class or an object."""

    def check(self, history: History, model: Model) -> Result:
        return check(history, model, engine=self.engine, steps=self.steps, configurations=self.configurations)


class Origin(NamedTuple):
    """The properties of the file that the check depends on."""

    is_jepsen: bool
    only_completions: bool
    """The file has no invocations, so real time is unknown."""
    clients_unordered: bool
    """Even the order of one client's transactions is unknown."""

    @staticmethod
    def of(stream: Stream) -> Origin:
        """The properties that the stream has detected so far. Call it after reading."""
        return Origin(stream.format.jepsen, stream.task.only_completions, stream.task.clients_unordered)


def check_history(
    history: History,
    origin: Origin,
    options: CheckOptions,
    *,
    known_model: Model | None = None,
    find_weaker_levels: bool = True,
) -> CheckResult:
    """``known_model`` replaces the model of the options. Raises Ambiguous, or ValueError if the model does not fit."""
    known_model = known_model or options.instance
    requested = known_model.name if known_model else options.model
    if all(op.pending for op in history.ops):
        return _nothing_to_check(history, known_model or requested)
    guessed = requested == "auto"
    name = guess_model(history) if guessed else requested
    model = known_model or make_model(name, init_of(name, options.init, history), options.level)
    model = adapted(model, history)
    if isinstance(model, Adapter):
        name = options.model  # its own name may be that of a bundled model
    _expect_options_fit(options, name, model)
    _expect_supported(history, name, model)
    history = with_expected_types(history, model)
    if wrong_type := wrong_type_violation(history, model):
        return to_check_result(wrong_type, history, model)

    history, result = _check_leniently(history, model, options, jepsen=origin.is_jepsen)
    if guessed and model.consistency not in WEAK:
        result = compare_other_models(history, name, result)
    needs_real_time = options.level in (None, MultiRegister.level)  # the default: strict serializability
    if result.legal and needs_real_time and origin.only_completions:
        _qualify_without_real_time(result, history, origin, options.level)

    details: dict[str, Any] = {}
    if result.legal is False:  # None means undecided
        result = as_lost_write(shrink_result(history, model, result), history)
        result.mistake = find_mistake(history, model, result)
        alternatives = legal_interpretations(history, model, result, init_given=options.init is not None)
        if alternatives:
            details["legal_if"] = alternatives
        if find_weaker_levels:
            details |= weaker_levels(history, model)

    if guessed:
        result.stats["model_guessed"] = True
    fault_summary = faults.summarize(history.faults, history.ops)
    if fault_summary:
        result.stats["faults"] = fault_summary
    return to_check_result(result, history, model, details)


def _check_leniently(history: History, model: Model, options: CheckOptions, *, jepsen: bool) -> tuple[History, Result]:
    """Check, and retry if the notation alone may have caused a violation. Also returns the history as last checked."""
    result = options.check(history, model)
    if result.legal is False and options.nil_means is None and jepsen:
        history, result = _retry_nil_as_unknown(history, model, result, options)
    if result.legal is not False:
        return history, result
    if isinstance(model, Adapter) and model.convention != BUNDLED:
        _expect_types_irrelevant(history, model, options)
        return history, result
    unified = unify_numbers_and_strings(history)
    if unified is not None:
        history = unified
        result = options.check(unified, model)
    return history, result


def _expect_types_irrelevant(history: History, model: Adapter, options: CheckOptions) -> None:
    """Raise Ambiguous if a user's model rejects the history only because 8 is not "8", and has not declared that."""
    if model.convention == RECORDED:
        return
    with_arguments = {op.f for op in history.ops if op.value is not None}
    unified = unify_numbers_and_strings(history, reads={op.f for op in history.ops} - with_arguments)
    try:
        is_legal = unified is not None and options.check(unified, model).legal
    except UserError:  # the model cannot take the numbers
        return
    if is_legal:
        question = 'whether 8 and "8" are the same value, as they are for the bundled models'
        raise Ambiguous(question, f"{place_of(model.model)}: {DECLARE_CONVENTION}")


def _expect_options_fit(options: CheckOptions, name: str, model: Model) -> None:
    if options.init is not None and name in _WITHOUT_INITIAL_VALUE:
        raise ValueError(f"--init does not apply to the model {name}, which has no initial value")
    if options.level not in (None, MultiRegister.level, *LEVELS) and type(model) is not MultiRegister:
        raise ValueError(f"--level {options.level} applies only to the model multi-register, not to {model.name}")


def _qualify_without_real_time(result: Result, history: History, origin: Origin, level: str | None) -> None:
    """A file without invocations cannot prove strict serializability, so weaken ``result`` in place.

    It becomes undecided if the user asked for that level, or if even each client's order is unknown.
    """
    ordered = "" if origin.clients_unordered else " in the order of each client"
    result.sentence = (
        f"{len(history.ops)} transactions are serializable{ordered}; real time is unknown without invocations"
    )
    if level or origin.clients_unordered:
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


def _nothing_to_check(history: History, model: str | Model) -> CheckResult:
    """INCONCLUSIVE, because a history without a successful operation proves nothing."""
    sentence = "the history has no client operations, so nothing was checked"
    if history.ops or history.failed:
        failed = f"{len(history.failed)} failed, {len(history.ops)} without an answer"
        sentence = f"no operation succeeded ({failed}), so nothing was checked"
    return to_check_result(
        Result(None, sentence, "none"), history, make_model("register" if model == "auto" else model)
    )


def _retry_nil_as_unknown(
    history: History, model: Model, strict: Result, options: CheckOptions
) -> tuple[History, Result]:
    """Check an illegal register or counter history again as Knossos does: a read of nil means that the value is unknown.

    Raises Ambiguous if it is then legal.
    """
    if type(model) not in (Register, CasRegister, Counter) or model.consistency in WEAK:
        return history, strict
    if not any(op.f == "read" and op.result is None and not op.pending for op in history.ops):
        return history, strict
    relaxed = replace(history, ops=list(map(nil_read_as_unknown, history.ops)))
    result = options.check(relaxed, model)
    if result.legal:
        raise Ambiguous(
            "what a read of nil means",
            f"--nothing strict: the key was empty. The history is then illegal: {strict.sentence}",
            "--nothing unknown: the value is unknown, as in Knossos. The history is then legal",
        )
    return relaxed, result
