"""Run the checkers that a system file or a plan lists in ``checkers``. Each becomes a check of its own in the verdict."""

import inspect
import traceback
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from harness.checkers.blackbox.facts import declared
from harness.checkers.case import Case, conclude
from harness.checkers.checker import Checker, Inconclusive
from harness.checkers.recording import Recording, searched_patterns
from harness.errors import UserError
from harness.record.results import CheckResult, Verdict, Violation
from harness.record.unmasked_checks import masked_result
from harness.redaction.masking import Mask
from harness.systems.loading.declared import checker_name
from harness.systems.loading.from_plan import system_of
from harness.systems.loading.secret_values import secrets_of
from harness.systems.loading.user_code import loaded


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
    violations: list[Violation] = []
    errors: list[CheckResult] = []
    run = Recording(case)
    try:
        instance: Any = checker() if inspect.isclass(checker) else checker
        check = getattr(instance, "check", instance)
        for produced in _as_list(check(run)):
            violations.append(_as_violation(produced, name))  # noqa: PERF401 (keeps those before an exception)
    except AssertionError as error:
        frame = _checker_frame(error)
        message = str(error) or f"`{frame.line}` failed"
        violations.append(_as_violation(f"{message} ({Path(frame.filename).name}, line {frame.lineno})", name))
    except Inconclusive as error:
        if not violations:
            return [CheckResult(name, Verdict.INCONCLUSIVE, str(error) or "it found nothing to check", about=about)]
    except (Exception, SystemExit) as error:
        frame = _checker_frame(error)
        where = "" if frame.filename == __file__ else f" at {frame.filename}, line {frame.lineno}"
        summary = f"your checker raised {type(error).__name__}{where}: {error}"
        crash = CheckResult(name, Verdict.ERROR, summary, stats={"traceback": traceback.format_exc()}, about=about)
        if not violations:
            return [crash]
        errors.append(replace(crash, name=f"{name}-error"))
    if why := _missed_lines(case, run):
        doubt = f"; it reported `{violations[0].sentence}`" if violations else ""
        return [CheckResult(name, Verdict.INCONCLUSIVE, why + doubt, about=about), *errors]
    return [conclude(name, about, case, (), violations, "no violation", coverage=run.coverage), *errors]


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


def _as_list(returned: Any) -> Iterable[Any]:
    if returned is None:
        return ()
    if isinstance(returned, Iterable) and not isinstance(returned, str | dict):
        return returned
    return [returned]


def _as_violation(produced: object, name: str) -> Violation:
    if isinstance(produced, str):
        produced = Violation("", produced)
    if not isinstance(produced, Violation):
        raise TypeError(
            f"the checker produced {produced!r:.80}; yield run.violation(...) or a message for each violation, and "
            "nothing if there is none"
        )
    if "/" in produced.rule:
        return produced
    return replace(produced, rule=f"{name}/{produced.rule or 'violated'}")


def _checker_frame(error: BaseException) -> traceback.FrameSummary:
    """The innermost frame in the file of the checker, which is the first file that this module called into."""
    frames = traceback.extract_tb(error.__traceback__)
    file = next((frame.filename for frame in frames if frame.filename != __file__), __file__)
    return [frame for frame in frames if frame.filename == file][-1]
