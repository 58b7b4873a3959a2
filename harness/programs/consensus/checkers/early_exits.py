"""The check ``crashes`` of a system that prints its log: no agent quits while it is needed, even with exit code 0.

An agent is a node's program, or one of its forked processes or threads. Only virtual time sees the exits of those two.
While the harness has values to submit, every agent is needed. A program with a fixed amount of work may end, but an
acceptor may not leave the others to go on without it. Times count from the start of the load.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator
from operator import attrgetter
from typing import NamedTuple

from harness.checkers.case import Case
from harness.checkers.recording import Exit, Recording
from harness.programs.checks import crashes
from harness.programs.checks.child_exits import ChildExit, child_exits, fatal_error
from harness.programs.checks.excused_exits import Stop, rule_for_stop, was_told_to_leave
from harness.programs.checks.exposure import SHUTDOWN_NS
from harness.programs.checks.facts import FINISHED_NOTE, THREAD_EXIT_NOTE, node_of, restarts, trusted
from harness.programs.consensus.checkers.printed_record import Step, record_of
from harness.record.excuses import UNCONFIRMED_EXIT, Excuse, notable
from harness.record.results import CheckResult, Verdict, Violation
from harness.text.times import instant

_VOTES = ("promised", "accepted")
_STAMP_NS = 1_000
"""The precision of a line's time in virtual time."""
_MISSED_STEPS = 3


class _AgentExit(NamedTuple):
    exit: Exit
    name: str
    only_votes: bool
    is_certain: bool = True
    """Whether the process is known to be an agent, and no helper that has done its job."""


def check(case: Case) -> CheckResult:
    return crashes.check(case, list(_findings(case)))


def added_to(case: Case, result: CheckResult) -> CheckResult:
    """Complete a result of the black-box checks, which do not know that a forked process is an agent."""
    is_open = result.name == crashes.NAME and result.verdict is Verdict.PASS
    has_exits = case.notes(THREAD_EXIT_NOTE) or child_exits(case)
    return check(case) if is_open and has_exits else result


def _findings(case: Case) -> Iterator[Violation | Excuse]:
    for ended in (*_of_programs(case), *_of_children(case)):
        if ended.exit.node not in trusted(case):
            yield _finding(case, ended)
    yield from _of_threads(case)


def _finding(case: Case, ended: _AgentExit) -> Violation | Excuse:
    time_ns, source, code, output = ended.exit.time_ns, ended.exit.node, ended.exit.code, ended.exit.output
    how = crashes.describe_exit(case, ended.exit)
    text = f"{ended.name} {how} at {instant(time_ns)}"
    stop = Stop(source, case.started_ns + time_ns, output, code)
    if rule := rule_for_stop(case, stop):
        return notable(rule, text, how)
    if not code and was_told_to_leave(case, stop):
        return notable("exit/clean", text, how)
    if not code:
        need = _need_for(case, ended)
        if not need:
            return Excuse("exit/finished", text)
        text = f"{ended.name} quit although {need}: it {how} at {instant(time_ns)}"
    if not ended.is_certain:
        advice = "It may be an agent; if it stops on purpose, let it print a line that expected_errors matches"
        return notable(UNCONFIRMED_EXIT, f"{text}. {advice}", how)
    violation = Recording(case).violation(text, ended.exit, rule="crash/unprovoked", anomaly="Crash")
    return crashes.with_reason(violation, case, ended.exit)


def _need_for(case: Case, ended: _AgentExit) -> str:
    """Why the agent had to keep running, or ""."""
    record = record_of(case)
    declared = record.declared
    if (declared.has_load or declared.has_clients) and not declared.single_decree:
        return "values were still being submitted"
    firsts_ns = (first.evidence.time_ns for first in record.values.first.values())
    has_late_decision = max(firsts_ns, default=0) > ended.exit.time_ns + SHUTDOWN_NS
    later_requests = (request for request in record.requests if request.time_ns > ended.exit.time_ns)
    has_new_value = any(request.learned_ns is not None for request in later_requests)
    if ended.only_votes and (has_late_decision or has_new_value):
        return "the other agents had more values to decide"
    return ""


def _of_programs(case: Case) -> Iterator[_AgentExit]:
    for row in case.notes(FINISHED_NOTE):
        source = row.targets[0]
        steps = {name: [step for step in steps if step.line.source == source] for name, steps in _steps(case).items()}
        ended = Exit(row.time_ns - case.started_ns, source, 0, row.evidence.get("said", ""))
        yield _AgentExit(ended, source, _only_votes(steps))


def _of_children(case: Case) -> Iterator[_AgentExit]:
    """Without those that have died of an uncaught error, which ``crashes`` reports for any system."""
    children = child_exits(case)
    all_steps = _steps(case) if children else {}
    for child in children:
        if _ends_with_program(case, child) or fatal_error(case, child):
            continue
        own = {name: _printed_by(child, steps) for name, steps in all_steps.items()}
        agents = {step.agent for name in ("learned", *_VOTES) for step in own[name]}
        is_lasting = _was_there_for_first_value(case, child)
        is_replaced = any(other.source == child.source and other.began_ns > child.ended_ns for other in children)
        if agents and not _shares_agents(child, own, all_steps):
            yield _AgentExit(child.exit(case), min(agents), _only_votes(own), is_lasting)
        elif is_lasting and child.has_received and not is_replaced:
            yield _AgentExit(child.exit(case), f"a process of {child.source}", only_votes=False, is_certain=False)


def _printed_by(child: ChildExit, steps: list[Step]) -> list[Step]:
    return [step for step in steps if step.line.pid == child.pid and child.has_printed(step.line)]


def _of_threads(case: Case) -> Iterator[Excuse]:
    """A thread may also end because it has served one request or connection, so its end is only a doubt."""
    rows = case.notes(THREAD_EXIT_NOTE)
    if not rows:
        return
    for agent, own in _silenced_agents(case):
        for row in rows:
            noted_ns = row.time_ns - case.started_ns
            printed_ns = [noted_ns - ago_ns for ago_ns in row.evidence["printed_ago_ns"]]
            is_its_thread = all(
                any(abs(step.time_ns - at_ns) <= _STAMP_NS for at_ns in printed_ns) for step in own[-2:]
            )
            ended = Exit(noted_ns - row.evidence["ago_ns"], row.targets[0], 0, "")
            if is_its_thread and ended.node == own[-1].line.source and _need_for(case, _AgentExit(ended, agent, True)):
                text = f"the thread of {agent} ended at {instant(ended.time_ns)}, and only the others went on voting"
                yield notable(UNCONFIRMED_EXIT, text, "a thread ended")
                break


def _silenced_agents(case: Case) -> Iterator[tuple[str, list[Step]]]:
    """Each voter whose process has printed the votes of others for further instances, with its own steps."""
    steps = _steps(case)
    by_agent: dict[tuple[str, int], list[Step]] = defaultdict(list)
    for step in sorted((step for name in ("learned", *_VOTES) for step in steps[name]), key=attrgetter("time_ns")):
        by_agent[step.agent, step.line.incarnation].append(step)
    votes = steps["accepted"]
    for (agent, incarnation), own in by_agent.items():
        last = own[-1].line
        later = votes[bisect_right(votes, last.time_ns, key=attrgetter("time_ns")) :]
        beside = (step for step in later if step.line.incarnation == incarnation and step.line.source == last.source)
        missed = {step.instance for step in beside} - {step.instance for step in own}
        if len(missed) >= _MISSED_STEPS and any(step in votes for step in own[-2:]):
            yield agent, own


def _steps(case: Case) -> dict[str, list[Step]]:
    return {name: record_of(case).steps(name) for name in ("learned", "submitted", *_VOTES)}


def _only_votes(steps: dict[str, list[Step]]) -> bool:
    return any(steps[name] for name in _VOTES) and not steps["learned"] and not steps["submitted"]


def _shares_agents(child: ChildExit, own: dict[str, list[Step]], all_steps: dict[str, list[Step]]) -> bool:
    """Whether other processes take such steps under the same name, as in a server that forks for each request."""
    for name in ("learned", *_VOTES):
        agents = {(step.agent, step.line.incarnation) for step in own[name]}
        alike = (step for step in all_steps[name] if (step.agent, step.line.incarnation) in agents)
        if any(not child.has_printed(step.line) for step in alike):
            return True
    return False


def _ends_with_program(case: Case, child: ChildExit) -> bool:
    ends = (row for row in (*case.notes("exit"), *case.notes(FINISHED_NOTE)) if row.targets[0] == child.source)
    return not child.code and any(0 <= row.time_ns - case.started_ns - child.ended_ns < SHUTDOWN_NS for row in ends)


def _was_there_for_first_value(case: Case, child: ChildExit) -> bool:
    """A process that was forked for one request began later, and one that helps with the start has ended earlier."""
    record = record_of(case)
    starts_ns = (downtime.up_ns - case.started_ns for downtime in restarts(case, node_of(child.source)))
    started_ns = max((up_ns for up_ns in starts_ns if up_ns <= child.began_ns), default=-case.started_ns)
    values_ns = [call.call_ns - case.started_ns for call in case.calls]
    values_ns += [one.time_ns for one in record.requests or record.decisions]
    first_ns = min((time_ns for time_ns in values_ns if time_ns >= started_ns), default=None)
    return first_ns is not None and child.began_ns <= first_ns <= child.ended_ns
