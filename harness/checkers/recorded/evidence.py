"""Evidence: did each planned fault take effect, and did operations succeed while faults were active?

A pass means something only if they did. The run is INCONCLUSIVE if a planned fault did not begin, is unsupported,
failed or affected nothing, or if no operation succeeded during any fault. A link fault took effect if it touched a
message; any other fault, if its target was running. In real time, an observer must also have seen the effect
(``nemesis/faults/observation.py``). Nothing excuses a fault that an observer has contradicted.

A fault without effect is excused in three cases: other faults had already taken down all its targets or dropped all its
messages; it belongs to a generated scenario, which includes faults that may have no effect; or its trigger can fire
only if there is a bug (``triggers.SIMULATOR_ONLY``).

A fault that missed its target (``missed_targets.py``) makes a handwritten plan INCONCLUSIVE. A generated plan is meant
for any system and any moment, so its misses are only counted.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from harness.checkers.case import Case
from harness.checkers.recorded.fault_results import Facts, facts_of
from harness.checkers.recorded.missed_targets import MissedTargets, is_generated
from harness.checkers.recording import Recording
from harness.programs.checks import data_elsewhere, undeclared_removals
from harness.programs.checks.facts import trusted
from harness.record.excuses import Excuse, in_one_run, voiding
from harness.record.results import CheckResult, Coverage, FaultResult, Verdict
from harness.record.rows import UNPLANNED
from harness.system_kind import kind_for
from harness.text.plurals import count
from nemesis.faults import KINDS, Fault, ignores_target
from nemesis.faults.children import NO_CHILDREN
from nemesis.faults.messages import WITHIN
from nemesis.plan.client_script import SKIPPED_CALLS
from nemesis.targets.aliases import uses_aliases
from nemesis.triggers import SIMULATOR_ONLY, parse_trigger

NAME = "evidence"
ABOUT = "Every planned fault took effect, and operations succeeded while faults were active."


def _why_no_effect(fault: FaultResult) -> str:
    facts = facts_of(fault)
    if not facts.not_injected and KINDS[fault.kind].device == "link":
        return facts.untouched
    if facts.given_up is not None:
        return "; ".join(f"{change}: {why}" for change, why in facts.given_up.items())
    if not facts.not_injected and fault.kind == "surge":  # the clients report with a delay
        return "the clients had reported none of its operations by its end"
    return facts.not_injected or facts.not_observed or "touched nothing"


def _client_links_hint(case: Case, fault: FaultResult) -> str:
    """Advice for a link fault that saw no message between nodes."""
    planned = case.plan.faults[fault.index]
    facts = facts_of(fault)
    saw_nothing = KINDS[fault.kind].device == "link" and not facts.not_injected and not facts.messages
    names_links = planned.params.get("peer") or planned.params.get("way") == WITHIN
    could_hit_clients = not ignores_target(planned) and not names_links
    if saw_nothing and could_hit_clients and not case.plan.client_links_faulty:
        return '; to affect the links to clients too, set "client_links_faulty": true in the plan'
    return ""


def one_process_hint(case: Case, missing: Sequence[FaultResult]) -> str:
    """Advice for a program whose agents are not processes."""
    for fault in missing:
        facts = facts_of(fault)
        is_within = case.plan.faults[fault.index].params.get("way") == WITHIN
        if is_within and not facts.not_injected and not facts.messages:
            return (
                ". No thread used a socket or a pipe, or waited at a queue. Faults cannot reach goroutines, coroutines "
                "or direct calls, so let the agents talk over sockets on 127.0.0.1"
            )
        if facts.not_injected.endswith(NO_CHILDREN) and not case.deterministic:
            return ". It forks no agents; if they are threads, `torture simulate` can make their messages late"
    return ""


def _needs_a_bug(fault: Fault) -> bool:
    return fault.trigger is not None and parse_trigger(fault.trigger).kind in SIMULATOR_ONLY


def _may_have_no_effect(fault: Fault, result: FaultResult) -> bool:
    """A generated scenario includes faults that may not hit: a trigger may never fire, and a link may be idle."""
    facts = facts_of(result)
    return bool(fault.scenario) and facts.unsupported is None and facts.error is None


def by_role(case: Case, results: tuple[FaultResult, ...]) -> dict[str, int]:
    """Number of effective faults, keyed by "<fault kind> <role of the target when the fault began>"."""
    run = Recording(case)
    counts: Counter[str] = Counter()
    facts_by_index = {result.index: facts_of(result) for result in results}
    for fault in run.faults:
        facts = facts_by_index.get(fault.index, Facts())
        leader = run.leader_at(fault.start_ns)
        if facts.leader and not uses_aliases(case.plan.faults[fault.index]):  # aliases name an earlier leader
            leader = facts.leader
        hit = [node for node in run.nodes if fault.hit(node)]
        if len(hit) == len(run.nodes):
            role = "all"
        elif leader is None or facts.missed:
            role = "node"
        else:
            role = "leader" if leader in hit else "follower"
        if fault.index != UNPLANNED:
            counts[f"{fault.kind} {role}"] += 1
    return dict(counts)


def check(case: Case, faults: tuple[FaultResult, ...]) -> CheckResult:
    stats: dict[str, Any] = {
        "planned": len(faults),
        "landed": sum(fault.landed for fault in faults),
        "ok_inside": sum(fault.operations_ok_inside for fault in faults),
    }
    stats |= kind_for(case.plan).fault_stats(case, faults)
    if why := _why_script_is_incomplete(case):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, why, (), stats, ABOUT)
    never_triggered = [one for one in faults if one.begin_ns is None and _needs_a_bug(case.plan.faults[one.index])]
    faults = tuple(fault for fault in faults if fault not in never_triggered)
    if not faults:
        text = "the plan has steps instead of faults" if case.plan.steps else "the plan has no faults"
        if never_triggered:
            text = "the plan's only faults wait for a trigger that needs a bug in the system to fire"
        return CheckResult(NAME, Verdict.PASS, text, (), stats, ABOUT, coverage=Coverage(0, 0, "faults", why=text))
    if why := _why_inconclusive(case, faults):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, why, (), stats, ABOUT)
    operations = count(stats["ok_inside"], "operation")
    summary = _describe_effects(faults)
    if case.calls:
        summary += f"; {operations} succeeded during faults (summed per fault)"
    coverage = Coverage(stats["landed"], len(faults), "faults")
    excused = in_one_run([*_excuses(faults), *data_elsewhere.excuses(case, faults), *undeclared_removals.excuses(case)])
    if doubt := voiding(excused):
        return CheckResult(NAME, Verdict.INCONCLUSIVE, doubt.example, (), stats, ABOUT, excused=excused)
    return CheckResult(NAME, Verdict.PASS, summary, (), stats, ABOUT, coverage=coverage, excused=excused)


def _why_script_is_incomplete(case: Case) -> str:
    """A script has so few calls that a pass needs all of them. Empty if the plan has none."""
    if not case.plan.calls:
        return ""
    skipped = [index for row in case.faults if row.kind == SKIPPED_CALLS for index in row.evidence["calls"]]
    if skipped:
        return (
            f"calls[{skipped[0]}] of the plan was not made: a result that it needs is missing, or connecting timed out"
        )
    last = max(case.calls, key=lambda call: call.call_ns, default=None)
    if last is not None and last.type != "ok" and case.is_read(last) and not case.plan.has_final_calls:
        return f"the plan's last call, {last.f}, got no answer; if a fault has broken its connection, give it reconnect"
    return ""


def _why_inconclusive(case: Case, faults: tuple[FaultResult, ...]) -> str:
    """Empty if the faults have tested something."""
    planned = case.plan.faults
    if why := _why_contradicted(faults) or _why_missed(case, faults):
        return why
    missing = [fault for fault in faults if not fault.landed and facts_of(fault).overshadowed_by is None]
    if any(fault.landed for fault in faults):
        missing = [fault for fault in missing if not _may_have_no_effect(planned[fault.index], fault)]
    if missing:
        first = missing[0]
        total = f"{len(missing)} of {len(faults)} planned faults had no effect"
        total += kind_for(case.plan).why_faults_missed(case)
        hint = _client_links_hint(case, first) or kind_for(case.plan).missed_fault_hint(case, missing)
        return f"{total}; fault {first.index} ({first.kind}): {_why_no_effect(first)}{hint}"
    for fault in faults:
        weakened = facts_of(fault).weakened
        if weakened is not None and not planned[fault.index].scenario:
            return f"fault {fault.index} ({fault.kind}): {weakened}"
    return kind_for(case.plan).why_load_shows_nothing(case, faults)


def why_unserved(case: Case, faults: tuple[FaultResult, ...]) -> str:
    """Empty if an operation has succeeded during a fault, or none could have."""
    # A single node cannot serve while it is down, and neither can an application while its database is.
    is_cluster = len(case.roster.names) > 1 and not trusted(case)
    had_load = not faults or not all(case.plan.faults[fault.index].while_forming for fault in faults)
    if is_cluster and had_load and not case.plan.calls and not any(fault.operations_ok_inside for fault in faults):
        return "no operation succeeded while a fault was active"
    return ""


def _why_contradicted(faults: tuple[FaultResult, ...]) -> str:
    for fault in faults:
        if seen := facts_of(fault).contradicted:
            advice = "the harness failed to inject it, so run `torture doctor`, or report a bug"
            return f"fault {fault.index} ({fault.kind}) had no effect: {seen}; {advice}"
    return ""


def _why_missed(case: Case, faults: tuple[FaultResult, ...]) -> str:
    """Describe the first handwritten fault that could not be aimed; empty if there is none."""
    for fault in faults:
        planned = case.plan.faults[fault.index]
        facts = facts_of(fault)
        if facts.missed and not facts.not_injected and not is_generated(case.plan, planned):
            advice = MissedTargets(case).advice(planned)
            return f"fault {fault.index} ({fault.kind}) could not be aimed as planned: {facts.missed}; {advice}"
    return ""


def _excuses(faults: tuple[FaultResult, ...]) -> Iterator[Excuse]:
    for fault in faults:
        facts = facts_of(fault)
        if not fault.landed:
            why = _why_no_effect(fault) if facts.overshadowed_by is None else "other faults masked it"
            why = why.removeprefix("not_begun: ")
            yield Excuse("fault/no-effect", f"fault {fault.index} ({fault.kind}): {why}")
        for node, error in facts.raised.items():
            yield Excuse("unknown/action", f"fault {fault.index} on {node} raised `{error}`")


def _describe_effects(faults: tuple[FaultResult, ...]) -> str:
    effective = [fault for fault in faults if fault.landed]
    excused = len(faults) - len(effective)
    text = f"all {len(faults)} faults took effect" if len(faults) > 1 else "the fault took effect"
    if excused:
        text = f"{len(effective)} of {len(faults)} faults took effect; {excused} had nothing to affect"
        if any(fault.begin_ns is None for fault in faults):
            text += " or waited for an event that never happened"
    raised = [facts.raised for facts in map(facts_of, effective) if facts.raised]
    if raised:
        actions = count(len(raised), "action")
        first_error = next(iter(raised[0].values()))
        text += f" ({actions} with an unknown outcome: {first_error})"
    if missed := sum(facts_of(fault).missed is not None for fault in effective):
        text += f"; {missed} could not be aimed by role, because the current leader was not known"
    return text
