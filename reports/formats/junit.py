"""JUnit XML for build servers: one test suite per run, one test case per check.

A violation is a ``failure``; a check that crashed or lacked evidence is an ``error``. Both fail the build, but only
``failure`` says that the tested system is wrong.

A case is named after the test, its backend and the check, not after the seed: build servers use the name to tell
whether a failure is new. The seed is a property of the suite.
"""

from harness.record.results import CheckResult, Results, Verdict, Violation, checks_by_severity, limited, worst
from reports.formats.junit_document import Case, CaseOutcome, junit_document
from reports.model import RunModel
from reports.wording import shown

MAX_VIOLATIONS = 20
FIGURES = (
    "availability",
    "served_share",
    "no_majority_outage_ns",
    "avoidable_outage_ns",
    "longest_outage_ns",
    "longest_stop_ns",
    "host_outage_ns",
)
"""The metrics that become properties of the suite."""


def junit_xml(model: RunModel) -> str:
    """The run as JUnit XML. A run without results becomes a single test case with an error."""
    results = model.results
    name = shown(model.name, 80) + (f".{results.backend}" if results else "")
    cases = [Case(name, shown(check.name, 120), _outcome(check)) for check in checks_by_severity(model.checks)]
    tested = [check.verdict for check in model.checks if not check.not_tested]
    if not cases or model.verdict is not worst(tested):
        cases.append(Case(name, "run", _outcome_of_run(results)))
    return junit_document(name, cases, model.duration_ns / 1e9, _properties(results))


def _properties(results: Results | None) -> dict[str, object]:
    if results is None:
        return {}
    facts: dict[str, object] = {
        "verdict": str(results.verdict),
        "exit_code": results.exit_code,
        "seed": results.seed,
        "backend": results.backend,
        "deployment": results.deployment,
        "reproduce": results.reproduce,
    }
    if results.mutant:
        facts["planted_bug"] = results.mutant
    return facts | {name: results.metrics[name] for name in FIGURES if results.metrics.get(name) is not None}


def _outcome(check: CheckResult) -> CaseOutcome | None:
    if check.verdict is Verdict.FAIL:
        first = check.violations[0] if check.violations else Violation(check.name, check.summary)
        return CaseOutcome("failure", first.sentence, first.rule, _text(check))
    if check.not_tested:
        return CaseOutcome("skipped", check.summary)
    if check.verdict is not Verdict.PASS:
        return CaseOutcome("error", check.summary, str(check.verdict), _text(check))
    return None


def _text(check: CheckResult) -> str:
    lines = [shown(check.summary, 500)]
    listed = limited(check.violations, MAX_VIOLATIONS)
    for violation in listed:
        lines.append(f"{shown(violation.rule, 120)}: {shown(violation.sentence, 500)}")
        lines += [f"  because {shown(reason, 300)}" for reason in violation.because[:12]]
    left_out = len(check.violations) - len(listed)
    if left_out > 0:
        lines.append(f"and {left_out:,} more, in results.json")
    return "\n".join(lines)


def _outcome_of_run(results: Results | None) -> CaseOutcome | None:
    """The overall verdict when no check explains it, as in an interrupted run or one without results."""
    if results is None:
        return CaseOutcome("error", "results.json is missing or damaged: the run was not checked", "NONE")
    if results.verdict is Verdict.FAIL:
        return CaseOutcome("failure", results.sentence, "FAIL")
    if results.verdict is not Verdict.PASS:
        return CaseOutcome("error", results.sentence, str(results.verdict))
    return None
