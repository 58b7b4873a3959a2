"""Agreement: the learners print one value for each instance.

Rules
-----
* agreement/two-values: all learners, also after restarts, learn the same value in an instance.
"""

from collections import Counter
from difflib import get_close_matches
from itertools import islice

from msgspec import to_builtins
from msgspec.structs import replace

from harness.checkers.case import MAX_VIOLATIONS, Case, conclude
from harness.checkers.printed_steps import cut_line_excuse
from harness.checkers.recording import Recording, shortened
from harness.programs.checks.log_agreement import contrasted
from harness.programs.consensus.checkers.printed_record import (
    MAX_SHOWN_CHARACTERS,
    ConsensusRecord,
    Step,
    quoted,
    record_of,
)
from harness.programs.consensus.checkers.served_share import why_no_evidence
from harness.programs.consensus.checkers.tested_scope import scope_of
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.text.lists import joined
from harness.text.times import instant

NAME = "agreement"
ABOUT = "All learners learn the same value in each instance."
_STOPPED_BY_FAULTS = (
    "under these faults, no two learners learned the same instance; if that is frequent, let the program run for "
    "longer, or set lossy_links = False if it never sends a message again"
)
_LINES_SEARCHED = 2000


def check(case: Case) -> CheckResult:
    record = record_of(case)
    values = record.values
    run = Recording(case)
    violations = [
        _disagreement(run, values.first[instance].evidence, other.evidence)
        for instance, other in islice(values.conflicts.items(), MAX_VIOLATIONS)
    ]
    compared = len(values.compared)
    scope = scope_of(case)
    fault_model = record.declared.fault_model if scope.transports is None else scope.fault_model
    stats = {"slots": len(values.first), "compared": compared, "fault_model": fault_model, "scope": to_builtins(scope)}
    if not violations and not compared:
        why = _why_not_compared(record)
        if case.plan.strategy:  # a generated plan comes after a trial of the patterns
            why = _STOPPED_BY_FAULTS
        return CheckResult(NAME, Verdict.INCONCLUSIVE, why, (), stats, ABOUT)
    if not violations and (why := why_no_evidence(case)):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, why, (), stats, ABOUT)
    excused = (cut_line_excuse(step.line) for step in record.uncertain_steps)
    coverage = Coverage(compared, len(values.first), "instances", why="only one learner learned the others")
    return conclude(NAME, ABOUT, case, (), violations, _summary(record), stats, coverage, excused)


def _disagreement(run: Recording, first: Step, second: Step) -> Violation:
    has_restarted = first.agent == second.agent and first.line.incarnation != second.line.incarnation
    old, new = contrasted(first.value, second.value, MAX_SHOWN_CHARACTERS)
    text = (
        f"in instance {first.instance}, {first.agent} learned `{old}` at {instant(first.time_ns)}, but "
        f"{second.agent} learned `{new}` at {instant(second.time_ns)}"
    )
    if has_restarted:
        text += ", after a restart"
    violation = run.violation(text, first.line, second.line, rule="agreement/two-values", anomaly="Disagreement")
    return replace(violation, values=(old, new), details={"instance": first.instance})


def _summary(record: ConsensusRecord) -> str:
    values = record.values
    instances = "1 instance" if len(values.compared) == 1 else f"{len(values.compared):,} instances"
    parts = [f"{len(values.known)} learners agreed on {instances}"]
    for learner in record.learners:
        missed = values.missed_by(learner)
        if missed:
            parts.append(f"{learner} did not print {len(missed):,} of {len(values.first):,}")
    if unplaced := sum(not step.instance for step in record.decisions):
        parts.append(f"{unplaced:,} values were not compared, because only the group `instance` could place them")
    return "; ".join(parts)


def _why_not_compared(record: ConsensusRecord) -> str:
    learners = list(record.values.known)
    if not record.decisions:
        errors = Counter(request.error for request in record.requests if request.error)
        if errors:
            [(error, times)] = errors.most_common(1)
            return f"no line matched `learned`; {times} of {len(record.requests)} submissions failed with {error}"
        return no_match(record, "learned")
    if len(learners) != 1:
        return "no two learners learned the same instance, so nothing was compared"
    text = f"only {learners[0]} printed what it learned, so nothing was compared"
    if len(record.learners) == 1:
        text += "; run two learners, and if they share a node, tell them apart with a group (?P<agent>...) in `learned`"
    return text + _buffering_hint(record)


def no_match(record: ConsensusRecord, pattern_name: str) -> str:
    """Says that a pattern has matched no line, with a hint."""
    return _no_match(record, pattern_name) + _buffering_hint(record)


def _buffering_hint(record: ConsensusRecord) -> str:
    printers = record.values.known
    silent = [(node, names) for node, names in record.redirected_output.items() if node not in printers]
    if not silent:
        return ""
    node, names = silent[0]
    return (
        f". On {node}, the standard output of {quoted(names[0])} goes to a pipe or a file, so its lines may wait in a "
        "buffer: flush after each, or do not redirect it"
    )


def _no_match(record: ConsensusRecord, pattern_name: str) -> str:
    pattern = getattr(record.declared, pattern_name)
    text = f"no line matched `{pattern_name}`"
    if cut := record.printed(pattern_name):
        line = cut[0].line
        return f"{line.source} printed {quoted(line.text)} without a newline, so it may be incomplete; print one"
    lines = [line for line in record.logs.lines if line.text.strip()]
    if not lines:
        advice = "; check that they flush each line"
        if record.declared.has_load:
            advice = "; check that the submitted values reach them, and that they flush each line"
        if record.redirected_output:
            advice = ""
        return f"{text}: the agents printed nothing, and wrote to no file that log_files names{advice}"
    if pattern_name == "learned" and (learners := _likely_learners(record)):
        if of_learners := [line for line in lines if line.node in learners]:
            lines = of_learners
        else:
            text += f", and {joined(learners)} printed nothing"
    candidates = [shortened(line.text) for line in lines[:_LINES_SEARCHED]]
    [closest] = get_close_matches(pattern, candidates, n=1, cutoff=0)
    text += f"; the most similar line is {quoted(closest)}"
    if pattern_name == "learned" and record.declared.has_load and record.requests:
        value = record.requests[0].value
        echoes = [shortened(line.text) for line in record.logs.lines if value in line.text]
        if echoes and closest not in echoes:  # the program may have rejected the value
            text += f", and the last one with the first submitted value is {quoted(echoes[-1])}"
    return text


def _likely_learners(record: ConsensusRecord) -> list[str]:
    """The nodes' names only word a hint, so a guess from their roles will do."""
    roles = record.declared.learner_roles or ("learner",)
    return [node for node, role in record.declared.roles.items() if role in roles]
