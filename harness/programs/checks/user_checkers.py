"""Run the checkers that a system file or a plan lists in ``checkers``. Each becomes a check of its own in the verdict."""

import inspect
import sys
import traceback
from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from harness.checkers.case import Case, conclude
from harness.checkers.checker import Checker, Inconclusive
from harness.checkers.recording import Recording, searched_patterns
from harness.errors import UserError
from harness.programs.checks.facts import declared
from harness.record.redaction.masking import Mask
from harness.record.results import CheckResult, Verdict, Violation
from harness.record.unmasked_checks import masked_result
from harness.systems.loading.declared import checker_name
from harness.systems.loading.from_plan import system_of
from harness.systems.loading.secret_values import secrets_of
from harness.systems.loading.user_code import loaded
from harness.systems.own_code import calls
from harness.systems.own_code.calls import UserCodeError, call
from harness.systems.own_code.places import definition_of


def check_all(case: Case, taken: Iterable[str]) -> Iterator[CheckResult]:
    """Run the checkers under names that are not in ``taken``.

    Loads the user's code only if the run recorded any checkers.
    """
    names = declared(case).checkers
    if not names:
        return
    try:
        checkers = system_of(case.plan).checkers
        why = "the system's `checkers` list no longer contains it"
    except UserError as error:
        checkers = ()
        why = f"the system cannot be loaded: {error}"
    used = set(taken)
    for checker in checkers:
        yield from _results(checker, case, used)
    for name in sorted(set(names) - set(map(checker_name, checkers))):
        yield CheckResult(name, Verdict.INCONCLUSIVE, f"the checker did not run because {why}")


def check_planned(case: Case, taken: Iterable[str]) -> Iterator[CheckResult]:
    """Like ``check_all``, for the plan's own checkers."""
    used = set(taken)
    for code in case.plan.checkers:
        try:
            checker = loaded(code)
        except UserError as error:
            yield CheckResult(_unused(code.name, used), Verdict.INCONCLUSIVE, f"the checker did not run: {error}")
        else:
            yield from _results(checker, case, used)


def _results(checker: Any, case: Case, used: set[str]) -> Iterator[CheckResult]:
    """Adds their names to ``used``."""
    for result in _run(checker, _unused(checker_name(checker), used), case):
        result = replace(result, name=_unused(result.name, used))
        used.add(result.name)
        yield masked_result(result, Mask(secrets_of(case.plan)))


def _unused(name: str, used: set[str]) -> str:
    while name in used:
        name = f"{name}-2"
    return name


def _run(checker: Any, name: str, case: Case) -> list[CheckResult]:
    """The checker's result. If it raises after a violation, the violation counts and a second result has the error."""
    text = checker.__doc__ if checker.__doc__ != Checker.__doc__ else ""
    about = inspect.cleandoc(text or "Your own checker.").partition("\n")[0]
    run = Recording(case)
    violations, error = _violations_of(checker, name, run)
    errors: list[CheckResult] = []
    if error and _is_failed_assertion(error.raised):
        violations.append(_as_violation(_assertion_message(error), name))
    elif error and _is_inconclusive(error.raised):
        if not violations:
            return [CheckResult(name, Verdict.INCONCLUSIVE, error.detail or "it found nothing to check", about=about)]
    elif error:
        advice = "; if it needs longer, set its attribute `time_limit_s`" if error.raised is None else ""
        stats = {"traceback": "".join(traceback.format_exception(error.raised or error))}
        crash = CheckResult(name, Verdict.ERROR, f"your checker {error}{advice}", stats=stats, about=about)
        if not violations:
            return [crash]
        errors.append(replace(crash, name=f"{name}-error"))
    if why := _missed_lines(case, run):
        doubt = f"; it reported `{violations[0].sentence}`" if violations else ""
        return [CheckResult(name, Verdict.INCONCLUSIVE, why + doubt, about=about), *errors]
    return [conclude(name, about, case, (), violations, "no violation", coverage=run.coverage), *errors]


def _violations_of(checker: Any, name: str, run: Recording) -> tuple[list[Violation], UserCodeError | None]:
    """Call the checker. Returns the violations that it has produced, and the error that has ended it."""
    produced: list[Any] = []
    error = None
    try:
        instance = call(checker, limit_s=calls.CHECK_LIMIT_S) if inspect.isclass(checker) else checker
        limit_s = getattr(instance, "time_limit_s", None) or calls.CHECK_LIMIT_S
        returned = call(getattr(instance, "check", instance), run, limit_s=limit_s, yields=produced)
        produced = call(_as_list, returned, limit_s=limit_s)
    except UserCodeError as raised:
        error = raised
    violations = [_as_violation(item, name) for item in produced if isinstance(item, str | Violation)]
    others = [item for item in produced if not isinstance(item, str | Violation)]
    if others:
        advice = "yield run.violation(...) or a message for each violation, and nothing if there is none"
        place = definition_of(getattr(checker, "check", checker))
        error = UserCodeError(f"produced {others[0]!r:.80}", place, advice, TypeError(advice))
    return violations, error


def _is_failed_assertion(raised: BaseException | None) -> bool:
    pytest = sys.modules.get("pytest")
    return isinstance(raised, AssertionError) or (pytest is not None and type(raised) is pytest.fail.Exception)


def _is_inconclusive(raised: BaseException | None) -> bool:
    pytest = sys.modules.get("pytest")
    return isinstance(raised, Inconclusive) or (pytest is not None and type(raised) is pytest.skip.Exception)


def _assertion_message(error: UserCodeError) -> str:
    place = error.place
    unexplained = f"`{place.source}` failed" if place and place.source else "an assertion failed"
    message = error.detail or unexplained
    return f"{message} ({place.short()})" if place else message


def _missed_lines(case: Case, run: Recording) -> str:
    """Says so if the checker has looked for lines that the harness may have dropped."""
    patterns = searched_patterns(run)
    for file in case.logs.files if patterns else ():
        if file.is_truncated:
            return f"it reads the logs, but {file.source} printed more than can be kept; shorten the run"
        if file.is_thinned and not patterns.issubset(declared(case).patterns):
            return (
                f"it reads lines that were dropped from the middle of {file.source}'s long log; to keep them, "
                "use only `run.grep`, and add each of its patterns to `log_events`"
            )
    return ""


def _as_list(returned: Any) -> list[Any]:
    if returned is None:
        return []
    if isinstance(returned, Iterable) and not isinstance(returned, str | dict):
        return list(returned)
    return [returned]


def _as_violation(produced: str | Violation, name: str) -> Violation:
    if isinstance(produced, str):
        produced = Violation("", produced)
    if "/" in produced.rule:
        return produced
    return replace(produced, rule=f"{name}/{produced.rule or 'violated'}")
