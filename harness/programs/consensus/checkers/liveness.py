"""Liveness: once the faults are over, the living agents decide new values, and their learners catch up.

Whatever is still missing is a *debt*. It is overdue if it has not shrunk for `recovery_s`. The run goes on until each
debt is paid or overdue.

Rules
-----
* progress/stalled: a value that is submitted after the last fault is learned, if enough agents are alive. Values are
  also learned in each period without faults that is longer than `recovery_s`.
* progress/lost-request: a value that an agent has `received` is learned, unless that agent dies.
* catch-up/learner-behind: each learner that was not killed for good or removed learns the instances that others had
  learned when the last fault ended, and a value that was submitted after it. Exit code 0 is no excuse. If it needs two
  more values for that, it gets a warning. If it needs a stream of them, it fails.
* catch-up/gap: an instance is learned if a later one is, unless the program also leaves out numbers without a fault.
"""

import json
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import islice, pairwise
from operator import attrgetter
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.agreement import LearnedValues
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of, nothing_checked
from harness.checkers.properties import Demand, beyond_model, checked_by, not_applicable, waived
from harness.checkers.recording import InjectedFault, Recording
from harness.checkers.stuck_learners import stuck_in_words
from harness.programs.checks import recovery, undeclared_removals
from harness.programs.checks.facts import final_fault, note
from harness.programs.checks.stalled_majority import is_only_fault, stalls
from harness.programs.consensus.checkers import missing_decisions, stall_advice
from harness.programs.consensus.checkers.absent_agents import AbsentAgents, Hit
from harness.programs.consensus.checkers.crashed_agents import (
    ALIVE_NOTE,
    crash_times,
    finish_times,
    finished_nodes,
    killed_children,
)
from harness.programs.consensus.checkers.instance_gaps import Gaps
from harness.programs.consensus.checkers.known_quorums import REMOVED_NOTE, has_harmed_disk, last_removed_ns
from harness.programs.consensus.checkers.learner_positions import PrintedLog, has_decimal_instances
from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step, quoted, record_of, values_of
from harness.programs.consensus.checkers.quiet_periods import (
    BEHIND_RULE,
    PROBES_FOR_EACH_NODE,
    STALLED_RULE,
    UNTIL,
    QuietPeriods,
    earliest_verdict_ns,
)
from harness.programs.consensus.checkers.silent_agents import silent_agents, were_all_asked
from harness.programs.consensus.checkers.unmatched_patterns import no_match
from harness.programs.consensus.system import CATCH_UP, GAPS, PROGRESS, probe_interval_s
from harness.record.excuses import AIDED_LEARNER, SILENT_AGENT, UNCONFIRMED_GAP, UNLEARNED_INSTANCE, Excuse
from harness.record.log_lines import LogLine
from harness.record.properties import Status
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.text.lists import joined
from harness.text.times import instant, planned_span
from nemesis.faults import Trait, has_trait
from nemesis.plan import SECOND, Plan
from nemesis.triggers.printed_steps import ACCEPTED, LEARNED

ABOUT_PROGRESS = "After the faults, and beside a dead minority, new values are learned."
ABOUT_CATCH_UP = "After the faults, each learner learns what the others have learned, and a new value."
TOO_COSTLY_NOTE = "recovery_too_costly"
AIDED_NOTE = "still_behind"
"""The learners that had not caught up in silence, when a few more values were submitted."""
STUCK_NOTE = "stuck_learners"
"""Those that have then made up for nothing within the recovery time. What they learn after this note does not count."""
SKIPPED = ". It has learned later instances; if it may skip some, as after a snapshot, set skips_instances = True"
OWN_VALUES = "the program makes its own values; to see whether new ones are learned, set `submitted`"
GAP_RULE = "catch-up/gap"
VALUES_IN_VAIN = 10
"""A program may give each value to any of its agents. So many values have not all gone to an absent one by chance."""


class Debt(NamedTuple):
    violation: Violation
    since_ns: int
    """When it last shrank, or else the end of the faults."""
    doubt: str = ""
    """Why the lines do not prove the violation, and what to print."""
    can_be_paid: bool = True
    suspicion: str = ""
    """The excuse for a doubt that is likely to be a bug."""


def probing_ns(plan: Plan, takers: int) -> int:
    """How long the rate may hold back the values that show a stall: the pause after the last burst, and the probes."""
    values = plan.workload.clients + PROBES_FOR_EACH_NODE * takers
    longest_interval_s = 1.5 * probe_interval_s(plan.workload)
    return int(values * longest_interval_s * SECOND)


class Liveness:
    def __init__(self, case: Case) -> None:
        self._case = case
        self._run = Recording(case)
        self.record: ConsensusRecord = record_of(case)
        self._healed_ns = (case.healed_ns or case.ended_ns) - case.started_ns
        self._alive = note(case, ALIVE_NOTE)
        self._finished = finished_nodes(case)
        self.agents = AbsentAgents(case)
        removed = note(case, REMOVED_NOTE)
        self._ever_removed = set(removed.get("ever", ()))
        self._removed = set(removed.get("now", ())) | (self._ever_removed - self._alive.keys())
        self.late_requests = [request for request in self.record.requests if request.time_ns > self._healed_ns]

    @property
    def _has_probes(self) -> bool:
        return self.record.declared.has_load and self.record.knows_submissions

    def is_overdue(self, debt: Debt) -> bool:
        due_ns = max(debt.since_ns, self._first_probe_ns()) + self._case.plan.settle_ns
        return self._seen_ns() >= max(due_ns, earliest_verdict_ns(self._case, self._run.faults))

    def has_waited(self, wait_ns: int) -> bool:
        """Whether the faults have been over for so long, and none of their messages is still under way."""
        return self._seen_ns() >= max(self._healed_ns + wait_ns, earliest_verdict_ns(self._case, self._run.faults))

    def is_older(self, debt: Debt, age_ns: int) -> bool:
        return self._seen_ns() >= debt.since_ns + age_ns

    def old_debts(self) -> dict[str, Debt]:
        """Each running learner that lacks instances from before the end of the faults."""
        if self.why_not_demanded(CATCH_UP):
            return {}
        running = (one for one in self.expected_learners if self.record.learners[one] not in self._finished)
        debts = {learner: self._old_instances(learner, self.expected_learners[learner]) for learner in running}
        return {learner: debt for learner, debt in debts.items() if debt}

    def late_values_learned(self) -> int:
        return sum(request.learned_ns is not None for request in self.late_requests)

    def _first_probe_ns(self) -> int:
        """The recovery time counts from here, because an agent may notice what it lacks only from a new value."""
        if not self._has_probes:
            return 0
        return self.late_requests[0].time_ns if self.late_requests else self._seen_ns()

    def _seen_ns(self) -> int:
        return self._case.notes(ALIVE_NOTE)[-1].time_ns - self._case.started_ns

    def debts(self, check: str) -> list[Debt]:
        if self.why_not_demanded(check):
            return []
        debts = self._missing(check)
        if doubt := self._doubt_about_agents(self._run.faults):
            return [debt._replace(doubt=f"{debt.violation.sentence}, but {doubt}") for debt in debts]
        return debts

    def has_recovered_anyway(self, check: str) -> bool:
        """For a run whose faults were beyond the model: whether nothing is missing."""
        is_beyond_model = self.demand(check).without_evidence is Status.BEYOND_MODEL
        return is_beyond_model and bool(self._alive) and not self._missing(check)

    def _missing(self, check: str) -> list[Debt]:
        if check == CATCH_UP:
            return [*self._lagging_learners(), *self._unlearned_instances(), *self._silent_agents()]
        if self.record.declared.has_clients:  # the check `recovery` demands their progress
            return list(self._lost_requests())
        return [*self._stall(), *self._lost_requests()]

    def earlier_stalls(self, check: str) -> Iterator[Violation]:
        """Those between the faults. The run does not wait for these, because their time is over."""
        declared = self.record.declared
        if check in declared.waived or declared.single_decree or not self.record.decisions:
            return
        if not self._case.notes(ALIVE_NOTE) or has_harmed_disk(self._case):
            return
        if check == PROGRESS and (declared.has_clients or self._ever_removed):
            return
        quiet = QuietPeriods(self._case, self._healed_ns)
        for period in quiet.periods:
            faults = quiet.faults_before(period)
            down = self._killed_for_good(faults) | self._ever_removed
            gone = self._gone(self.record.decisions, self._lost(faults))
            learners = [one for one, node in self.record.learners.items() if node not in down and one not in gone]
            has_ended = any(at_ns < period[1] for node in self._finished for at_ns in finish_times(self._case, node))
            if has_ended or not learners or self._too_few_nodes(faults) or self._doubt_about_agents(faults):
                continue
            if check == PROGRESS:
                yield from quiet.stalls(period, down)
            else:
                for learner in learners:
                    yield from quiet.stuck_learner(period, learner)

    @property
    def must_keep_running(self) -> bool:
        """Whether the harness has more values for the program, however many it has decided."""
        return self.record.declared.has_load and not self.record.declared.single_decree

    def demand(self, check: str) -> Demand:
        declared = self.record.declared
        if exemption := self._exemption(check):
            return exemption
        if not declared.has_load and not declared.submitted and not declared.single_decree:
            return not_applicable(OWN_VALUES, check)
        return checked_by(check)

    def why_not_demanded(self, check: str) -> str:
        """Why no debt counts."""
        exemption = self._exemption(check)
        return exemption.why if exemption else ""

    def _exemption(self, check: str) -> Demand | None:
        if check in self.record.declared.waived:
            return waived(check)
        if not self._case.notes(ALIVE_NOTE):
            return Demand((check,), why="the run ended before the wait for the learners")
        if has_harmed_disk(self._case):
            return beyond_model("a disk error may have taken a node out of service", check)
        if not self._alive and self._finished and not self.must_keep_running:
            return not_applicable("the program had ended before the faults did", check)
        if not self._alive and self._finished:
            why = (
                "the program exited with code 0 while values were still being submitted; let it run until it is stopped"
            )
            return Demand((check,), why=f"{why}, or {self.how_to_waive(check)}")
        if not self.record.decisions and not self._case.plan.faults:
            return Demand((check,), why="no line matched `learned`")
        if self._too_few_in_the_end:
            return beyond_model(self._too_few_in_the_end, check)
        if self.record.learners and not self.expected_learners and not self._may_have_learner():
            return beyond_model(
                "all learners were killed or removed" if self._removed else "all learners were killed", check
            )
        return None if self._alive else Demand((check,), why="no node was running after the faults")

    @cached_property
    def _too_few_in_the_end(self) -> str:
        return self._too_few_nodes(self._run.faults)

    def _killed_for_good(self, faults: Sequence[InjectedFault]) -> set[str]:
        down = [(node, fault) for fault in faults for node in fault.nodes if node not in self._alive]
        return {node for node, fault in down if has_trait(fault.kind, Trait.RESTARTS)} - self._finished

    def _too_few_nodes(self, faults: Sequence[InjectedFault]) -> str:
        """Why these faults have left too few nodes for progress."""
        declared = self.record.declared
        killed = self._killed_for_good(faults)
        left = Counter(role for node, role in declared.roles.items() if node not in killed | self._removed)
        for node in sorted(killed):
            role = declared.roles[node]
            if left[role] < declared.needed[role]:
                return f"too few agents are left without {node}"
        return self.agents.too_few(self._lost(faults))

    def _lost(self, faults: Sequence[InjectedFault]) -> list[Hit]:
        """The forked agents that these faults have killed for good, on nodes that go on."""
        if not self.agents.lost:
            return []
        indexes = {fault.index for fault in faults}
        dead_nodes = self._killed_for_good(faults)
        return [kill for kill in self.agents.lost if kill.fault in indexes and kill.node not in dead_nodes]

    def _doubt_about_agents(self, faults: Sequence[InjectedFault]) -> str:
        """Why a stall after these faults need not be the program's mistake."""
        return self.agents.doubt(self._lost(faults))

    def _may_have_learner(self) -> bool:
        """Real time does not always show whom a kill has hit."""
        return 0 < len(self._lost(self._run.faults)) < len(self.record.learners)

    def stalls_without_agents(self) -> Iterator[Violation]:
        """Those while a fault with ``must_serve`` keeps forked agents away."""
        plan = self._case.plan
        for fault in self._run.faults:
            absent = [hit for hit in self.agents.hits if hit.fault == fault.index]
            if not absent or not plan.faults[fault.index].must_serve or not is_only_fault(self._run, fault):
                continue
            if not self.agents.doubt([*absent, *(kill for kill in self.agents.lost if kill not in absent)]):
                yield from self._stalls_during(fault)

    def _stalls_during(self, fault: InjectedFault) -> Iterator[Violation]:
        requests = self.record.requests
        learned_ns = sorted(request.learned_ns for request in requests if request.learned_ns is not None)
        during_ns = [at_ns for at_ns in learned_ns if fault.start_ns < at_ns < fault.end_ns]
        for since_ns, until_ns in pairwise([fault.start_ns, *during_ns, fault.end_ns]):
            in_vain = sum(since_ns < request.time_ns < until_ns for request in requests)
            if until_ns - since_ns > self._case.plan.settle_ns and in_vain >= VALUES_IN_VAIN:
                text = (
                    f"{fault} at {instant(fault.start_ns)}; the other agents learned none of {in_vain} values "
                    f"from {instant(since_ns)} to {instant(until_ns)}"
                )
                violation = self._run.violation(text, rule=STALLED_RULE, anomaly="No progress")
                yield replace(violation, time_ns=self._case.started_ns + until_ns, details={UNTIL: until_ns})

    def _gone(self, steps: list[Step], lost: Sequence[Hit]) -> set[str]:
        """Those of the steps' agents that these kills may have hit."""
        agents = {step.agent for step in steps} if lost else set()
        return {one for one in agents if self.agents.kills_of([step for step in steps if step.agent == one], lost)}

    def _not_killed(self, agents: dict[str, str], steps: list[Step]) -> dict[str, list[int]]:
        """Each of the agents that should be alive -> when it has crashed before. One that has quit is among them."""
        expected = {}
        gone = self._gone(steps, self.agents.lost)
        for agent, node in agents.items():
            # Its lines matter only to tell it from the other forked processes of its node.
            may_be_hit = self.agents.kills or killed_children(self._case, node)
            own = [step for step in steps if step.agent == agent] if may_be_hit else []
            if (node in self._alive or node in self._finished) and agent not in gone:
                crashes_ns = set(crash_times(self._case, node, [step.line for step in own]))
                crashes_ns.update(kill.time_ns for kill in self.agents.kills_of(own, self.agents.kills))
                expected[agent] = sorted(crashes_ns.difference(finish_times(self._case, node)))
        return expected

    @cached_property
    def expected_learners(self) -> dict[str, list[int]]:
        members = {learner: node for learner, node in self.record.learners.items() if node not in self._removed}
        return self._not_killed(members, self.record.decisions)

    def _silent_agents(self) -> Iterator[Debt]:
        if not self._new_decisions or self.record.declared.single_decree:
            return
        running = self._alive.keys() - self._ever_removed
        restarted = silent_agents(self._case, running, self._healed_ns) if self.must_keep_running else ()
        since_ns = max(self._new_decisions[0].time_ns, self._probed_since_ns())
        for text in restarted:
            violation = self._run.violation(text, rule=BEHIND_RULE)
            yield Debt(
                violation, since_ns, f"{text}. To accept this, {self.how_to_waive(CATCH_UP)}", suspicion=SILENT_AGENT
            )
        for kill in self.agents.silent_successors() if self.must_keep_running else ():
            text = f"{kill.name} printed no step after its restart"
            debt = Debt(self._run.violation(text, rule=BEHIND_RULE), since_ns)
            if LEARNED in kill.process.steps:  # it is reported as a learner
                continue
            if kill.name in self.agents.lock_waits():  # so it is not merely unused
                yield debt
            elif kill.process.votes and were_all_asked(self.record.steps(ACCEPTED), kill.time_ns):
                yield debt._replace(
                    doubt=f"{text}. To accept this, {self.how_to_waive(CATCH_UP)}", suspicion=SILENT_AGENT
                )

    @cached_property
    def _knows_submissions(self) -> bool:
        return self.record.knows_submissions and not self.record.declared.single_decree

    @cached_property
    def _new_decisions(self) -> list[Step]:
        """Of values submitted after the faults. If submissions are unknown, of instances first learned after them."""
        record = self.record
        late = record.decisions[bisect_right(record.decisions, self._healed_ns, key=attrgetter("time_ns")) :]
        if self._knows_submissions:
            values = {request.value for request in self.late_requests}
            return [step for step in late if not values.isdisjoint(record.items_of(step.value))]
        firsts = record.values.first
        return [step for step in late if step.instance and firsts[step.instance].evidence.time_ns > self._healed_ns]

    def proven_learners(self) -> list[str]:
        """Those that have learned a value which was submitted after the faults.

        If the run need not decide one, it is enough that they lack nothing.
        """
        declared = self.record.declared
        needs_new_value = self.must_keep_running and PROGRESS not in declared.waived and not self._case.plan.calls
        proofs = self._new_decisions
        if declared.single_decree or not (proofs or needs_new_value):
            proofs = self.record.decisions
        agents = {step.agent for step in proofs}
        return [learner for learner in self.record.learners if learner in agents and self._may_be_alive(learner)]

    def _may_be_alive(self, learner: str) -> bool:
        is_on_running_node = self.record.learners[learner] in self._alive.keys() - self._removed
        return learner in self.expected_learners or is_on_running_node

    def progress(self) -> Coverage:
        """The values that show progress."""
        record = self.record
        if record.declared.has_clients:
            return all_of(len(self.due_receipts()), "received requests")
        if record.declared.single_decree:
            return Coverage(int(self.has_progressed()), 1, "decrees", why="no value was learned", optional=True)
        if not record.knows_submissions:
            instances = len({step.instance for step in self._new_decisions})
            return Coverage(instances, instances, "instances after the faults", why=OWN_VALUES)
        learned_ns = [request.learned_ns for request in record.requests if request.learned_ns is not None]
        if self.late_requests or record.declared.has_load or not learned_ns:
            why = "no value that was submitted after the faults was learned"
            learned = self.late_values_learned()
            return Coverage(learned, learned, "values after the faults", why=why)
        # The program has submitted all its values, unless it still waits for the last.
        if max(learned_ns) >= record.requests[-1].time_ns:
            return all_of(len(learned_ns), "values")
        return Coverage(0, 0, "values", why="nothing was learned after the program had submitted its last value")

    def _lagging_learners(self) -> Iterator[Debt]:
        for learner, crashes_ns in self.expected_learners.items():
            debt = self._old_instances(learner, crashes_ns) or self._new_value(learner, crashes_ns)
            node = self.record.learners[learner]
            if node in self._finished and (debt or self.must_keep_running):
                yield self._early_exit(node)
            elif debt:
                yield debt._replace(violation=undeclared_removals.with_hint(self._case, debt.violation, [node]))

    def _early_exit(self, node: str) -> Debt:
        """The others get the recovery time to end too, as they do in a program that runs for a fixed time."""
        exit_ns = finish_times(self._case, node)[-1]
        text = f"{node} exited with code 0 at {instant(exit_ns)}, although it had more values to learn"
        violation = self._run.violation(text, rule=BEHIND_RULE, anomaly="Learner left behind")
        violation = replace(violation, time_ns=self._case.started_ns + exit_ns, agents=(node,))
        return Debt(violation, max(exit_ns, self._healed_ns), can_be_paid=False)

    def _old_instances(self, learner: str, crashes_ns: list[int]) -> Debt | None:
        """A restarted learner need not print old values again, and each crash may have cost it one line."""
        values = self._values_for(learner)
        if crashes_ns and not self.record.has_numbered_instances:
            return None
        missed = missing_decisions.missed_decisions(values, learner, self._healed_ns)
        if self.record.declared.skips_instances and learner in values.known:
            newest_ns = max(values.first[instance].evidence.time_ns for instance in values.known[learner])
            missed = [step for step in missed if step.time_ns > newest_ns]
        if crashes_ns:
            missed = [step for step in missed if step.time_ns > crashes_ns[-1]]
        if not missed or self._may_be_lost_lines(missed, crashes_ns):
            return None
        violation = missing_decisions.lagging_learner(self._run, learner, missed, BEHIND_RULE)
        if self._has_skipped(learner, missed):
            violation = replace(violation, sentence=violation.sentence + SKIPPED)
        violation = replace(violation, details={"instance": missed[0].instance})
        return Debt(violation, self._last_payment_ns(learner, self._healed_ns))

    def _may_be_lost_lines(self, missed: list[Step], crashes_ns: list[int]) -> bool:
        """No crash can have cost the line of a value that was submitted after it."""
        if len(missed) > len(crashes_ns):
            return False
        requests = self.record.requests if self.record.declared.has_load else ()
        later = {request.value for request in requests if request.time_ns > crashes_ns[-1]}
        return all(later.isdisjoint(self.record.items_of(step.value)) for step in missed)

    def _judged_decisions(self, learner: str) -> list[Step]:
        """The rest of the run may rescue a stuck learner."""
        for row in self._case.notes(STUCK_NOTE):
            if learner in row.evidence["learners"]:
                return [step for step in self.record.decisions if step.time_ns <= row.time_ns - self._case.started_ns]
        return self.record.decisions

    def _values_for(self, learner: str) -> LearnedValues[str, Step]:
        decisions = self._judged_decisions(learner)
        return self.record.values if decisions is self.record.decisions else values_of(decisions)

    def _new_value(self, learner: str, crashes_ns: list[int]) -> Debt | None:
        news = self._new_decisions
        if not news or any(step.agent == learner for step in news):
            return None
        may_have_lost_lines = len({step.instance for step in news}) <= len(crashes_ns)
        is_unnumbered = crashes_ns and not self.record.has_numbered_instances
        if not self._knows_submissions and (may_have_lost_lines or is_unnumbered):
            return None
        first = news[0]
        text = (
            f"{learner} learned no new value after the faults had ended at {instant(self._healed_ns)}, "
            f"although {first.agent} learned {quoted(first.value)} at {instant(first.time_ns)}"
        )
        violation = self._run.violation(text, first.line, rule=BEHIND_RULE, anomaly="Learner left behind")
        since_ns = self._last_payment_ns(learner, first.time_ns)
        if self._has_probes:  # a follower may hear of a decision only with the next value
            later_ns = (request.time_ns for request in self.late_requests if request.time_ns > first.time_ns)
            since_ns = max(since_ns, next(later_ns, self._seen_ns()))
        return Debt(replace(violation, details={"instance": first.instance}), since_ns)

    def _last_payment_ns(self, learner: str, due_ns: int) -> int:
        """When it last printed one of the decisions that were known at ``due_ns``, for the first time since its start."""
        decisions = self._judged_decisions(learner)
        known = [step for step in decisions if step.time_ns <= due_ns]
        old = {step.instance for step in known} | {step.value for step in known}
        own = (step for step in reversed(decisions) if step.agent == learner)
        firsts_ns = {(step.line.incarnation, step.instance or step.value): step.time_ns for step in own}
        removed_ns = last_removed_ns(self._case, self.record.learners[learner])
        return max([due_ns, removed_ns, *(at_ns for (_, key), at_ns in firsts_ns.items() if key in old)])

    def _has_skipped(self, learner: str, missed: list[Step]) -> bool:
        """Whether it has learned something newer than all that it lacks."""
        values = self._values_for(learner)
        known_ns = (values.first[instance].evidence.time_ns for instance in values.known.get(learner, ()))
        return max(known_ns, default=-1) >= max(step.time_ns for step in missed)

    @cached_property
    def _gaps(self) -> Gaps:
        seen_ns = self._seen_ns()
        learned_ns = (request.learned_ns for request in self.late_requests if request.learned_ns is not None)
        recovered_ns = min((time_ns for time_ns in learned_ns if time_ns <= seen_ns), default=self._healed_ns)
        return Gaps(self._case, recovered_ns, seen_ns)

    def _unlearned_instances(self) -> Iterator[Debt]:
        if GAPS in self.record.declared.waived or not self._gaps.suspects:
            return
        first, *others = self._gaps.suspects
        text = first.in_words + (f" ({len(others) + 1} gaps)" if others else "")
        text += stall_advice.about_unprinted_values(self.record, str(first.before + 1))
        violation = self._run.violation(text, first.successor.line, rule=GAP_RULE, anomaly="Gap in the log")
        debt = Debt(replace(violation, details={"instance": str(first.before + 1)}), self._gaps.last_filled_ns)
        suspicion = UNCONFIRMED_GAP if self._gaps.has_control else ""
        yield debt._replace(doubt=self._doubt_about_gap(first.in_words), suspicion=suspicion)

    def _doubt_about_gap(self, gap: str) -> str:
        waiver = f"If the program skips numbers, {self.how_to_waive(GAPS)}"
        if not self.record.declared.no_op and not self.record.steps("accepted"):
            return (
                f"{gap}, but the gap may hold a no-op or a repeated value that the learners do not print. Let them "
                f"print each instance and declare `no_op`, or let the acceptors print their votes and declare "
                f"`accepted`. {waiver}"
            )
        if not self._gaps.has_control:
            return (
                f"{gap}, but too few instances were learned without a fault to show whether the program skips "
                f"numbers. Let it decide more values. {waiver}"
            )
        return ""

    def gap_excuses(self) -> list[Excuse]:
        """For a run in which no gap is blamed."""
        if GAPS in self.record.declared.waived or not (gaps := self._gaps.unexplained):
            return []
        text = (
            f"{gaps[0].in_words}. If the learners leave out no-ops or repeated values, let them print those. "
            f"If the program skips numbers, {self.how_to_waive(GAPS)}"
        )
        return [Excuse(UNLEARNED_INSTANCE, text, count=len(gaps))]

    def how_to_waive(self, name: str) -> str:
        names = [json.dumps(one) for one in (*self.record.declared.waived, name)]
        return f"set waived = ({', '.join(names)}{',' if len(names) == 1 else ''})"

    def _last_progress_ns(self) -> int:
        return max([self._healed_ns, *(request.learned_ns or 0 for request in self.record.requests)])

    def _probed_since_ns(self) -> int:
        """A stall that counts from here is overdue only once each node has had time to serve its probes."""
        plan = self._case.plan
        if not self.record.declared.has_load:
            return 0
        needed = PROBES_FOR_EACH_NODE * len(self.record.declared.takers)
        if len(self.late_requests) < needed:
            return self._seen_ns()
        timed_out_ns = self.late_requests[needed - 1].time_ns + plan.timing.operation_timeout_ns
        return timed_out_ns - plan.settle_ns

    def has_progressed(self) -> bool:
        if self.record.declared.single_decree:
            return bool(self.record.decisions)
        return any(request.learned_ns is not None for request in self.late_requests)

    def _stall(self) -> Iterator[Debt]:
        declared = self.record.declared
        down = [node for node in declared.roles if node not in self._alive]
        if declared.has_load:
            is_expected = not set(declared.takers).issubset(set(down) - self._finished)
        else:  # the program may have sent its values to a dead agent
            is_expected = bool(self.late_requests or declared.single_decree) and set(declared.takers).isdisjoint(down)
        lost = self._lost(self._run.faults)
        if self.has_progressed() or not is_expected:
            return
        since_ns = self._last_progress_ns()
        text = (
            f"no submitted value was learned for {planned_span(self._case.plan.settle_ns)}, although the faults had ended "
            f"at {instant(self._healed_ns)}"
        )
        if self.late_requests:
            text += f" and {len(self.late_requests)} more values were submitted"
        if down:
            text += f"; only {joined(down)} stayed down"
        if lost:
            text += f"; only {joined([kill.name for kill in lost])} stayed down"
        where, last_lines = self._where_learners_stopped()
        violation = self._run.violation(where + text, *last_lines, rule=STALLED_RULE, anomaly="No progress")
        violation = replace(violation, time_ns=self._case.started_ns + since_ns)
        may_take_values = any(not kill.process.votes or LEARNED in kill.process.steps for kill in lost)
        is_by_chance = may_take_values and not declared.has_load and len(self.late_requests) < VALUES_IN_VAIN
        doubt = f"{text}, but the program may have given its last values to that agent" if is_by_chance else ""
        yield Debt(violation, max(since_ns, self._probed_since_ns()), doubt)

    def _where_learners_stopped(self) -> tuple[str, list[LogLine]]:
        """The beginning of a sentence, and each running learner's last line."""
        steps = (step for step in self.record.decisions if step.agent in self.expected_learners)
        last_steps = sorted({step.agent: step for step in steps}.values(), key=lambda step: step.agent)
        if not last_steps:
            return "", []
        lines = [step.line for step in last_steps]
        if not has_decimal_instances(self.record):
            learners = joined([step.agent for step in last_steps])
            return f"{learners} printed nothing after {instant(max(line.time_ns for line in lines))}; ", lines
        logs = [PrintedLog(self.record, step.agent, step.time_ns) for step in last_steps]
        return f"{stuck_in_words(log.position(log.next_instance or 0) for log in logs)}; ", lines

    @cached_property
    def _recovered_ns(self) -> int:
        """When the run first saw a new decision after the faults. It submits later values only while it waits."""
        if not self._new_decisions:
            return self._healed_ns
        seen_ns = (row.time_ns - self._case.started_ns for row in self._case.notes(ALIVE_NOTE))
        return next((at_ns for at_ns in seen_ns if at_ns >= self._new_decisions[0].time_ns), self._healed_ns)

    def due_receipts(self) -> list[Step]:
        steps = self.record.steps("received")
        if not steps:
            return []
        living = self._not_killed({step.agent: step.line.node for step in steps}, steps)
        due = (step for step in steps if step.agent in living and step.time_ns <= self._recovered_ns)
        return [step for step in due if all(crash_ns < step.time_ns for crash_ns in living[step.agent])]

    def _lost_requests(self) -> Iterator[Debt]:
        """A receipt is split into values as a decision is. One without a value, such as a read, need not be learned."""
        record = self.record
        due = [replace(step, value=item) for step in self.due_receipts() for item in record.items_of(step.value)]
        if not due or (record.declared.has_clients and not record.requests):  # the log may not show the values
            return
        learned_ns = {item: step.time_ns for step in record.decisions[::-1] for item in record.items_of(step.value)}
        for violation in missing_decisions.lost_requests(self._run, due, learned_ns, "progress/lost-request"):
            yield Debt(violation, max(self._healed_ns, *(learned_ns.get(step.value, step.time_ns) for step in due)))


def check_progress(case: Case) -> CheckResult:
    liveness = Liveness(case)
    record = liveness.record
    if record.declared.received and record.decisions and not record.steps("received"):
        return CheckResult(PROGRESS, Verdict.INCONCLUSIVE, no_match(record, "received"), about=ABOUT_PROGRESS)
    is_demanded = PROGRESS not in record.declared.waived
    found = [*stalls(case), *liveness.stalls_without_agents()] if is_demanded else []
    violations, doubts = recovery.without_slow_host(case, found)
    if violations:
        return conclude(PROGRESS, ABOUT_PROGRESS, case, (), _with_advice(case, liveness, PROGRESS, violations), "")
    summary = "values were learned despite the faults"
    result = _result(case, liveness, PROGRESS, ABOUT_PROGRESS, summary, liveness.progress())
    if doubts and not result.violations:
        return CheckResult(
            PROGRESS, Verdict.INCONCLUSIVE, doubts[0].example, about=ABOUT_PROGRESS, excused=(doubts[0],)
        )
    return result


def check_catch_up(case: Case) -> CheckResult:
    liveness = Liveness(case)
    record = liveness.record
    proven = liveness.proven_learners() if record.values.compared else []
    why = "no value that was submitted after the faults was learned"
    coverage = Coverage(len(proven), len(record.learners), "learners", why=why, optional=True)
    outcome = "learned the value" if record.declared.single_decree else "caught up"
    if final_fault(case):
        outcome += " before the final power cut"
    return _result(case, liveness, CATCH_UP, ABOUT_CATCH_UP, f"{joined(proven)} {outcome}", coverage)


def _result(case: Case, liveness: Liveness, name: str, about: str, summary: str, coverage: Coverage) -> CheckResult:
    earlier = list(islice(liveness.earlier_stalls(name), 1))
    why = liveness.why_not_demanded(name)
    if why and not earlier and not (coverage.checked and liveness.has_recovered_anyway(name)):
        return nothing_checked(name, about, coverage.unit, why)
    debts = liveness.debts(name)
    advice = stall_advice.about_restarts(case) + stall_advice.about_recovery_time(case) if debts or earlier else ""
    if name == CATCH_UP and case.notes(STUCK_NOTE):
        advice = f". Two new values did not help it, and an idle cluster gets no more{advice}"
    overdue = [debt for debt in debts if liveness.is_overdue(debt)]
    proven = [debt.violation for debt in overdue if not debt.doubt]
    if overdue and not any(debt.can_be_paid for debt in overdue):
        advice = ""
    violations = _with_advice(case, liveness, name, proven or earlier, advice)
    if overdue and not violations:
        suspicions = tuple(Excuse(debt.suspicion, debt.doubt) for debt in overdue if debt.suspicion)
        return CheckResult(name, Verdict.INCONCLUSIVE, overdue[0].doubt, about=about, excused=suspicions)
    if debts and not violations:
        why = "the agents were still working off a backlog when the run ended; lower max_rate, or raise recovery_s"
        if waited_ns := note(case, TOO_COSTLY_NOTE).get("waited_ns"):
            why = (
                f"the agents had not recovered after {instant(waited_ns)}, and a longer wait costs too much to simulate; "
                "set recovery_s to the time that they may take"
            )
        return CheckResult(name, Verdict.INCONCLUSIVE, why, about=about)
    if violations and (excuse := _caused_by_harness(case, overdue, earlier)):
        return CheckResult(name, Verdict.INCONCLUSIVE, excuse.example, about=about, excused=(excuse,))
    has_gap = any(violation.rule == GAP_RULE for violation in violations)
    excused = liveness.gap_excuses() if name == CATCH_UP and not has_gap else []
    if name == CATCH_UP and not violations:
        excused += _aided_learners(case)
    return conclude(name, about, case, (), violations, summary, None, coverage, excused)


def _aided_learners(case: Case) -> Iterator[Excuse]:
    for row in case.notes(AIDED_NOTE):
        text = (
            f"{joined(row.evidence['learners'])} did not catch up until new values were submitted at "
            f"{instant(row.time_ns - case.started_ns)}; in an idle cluster, such a learner may stay behind"
        )
        if record_of(case).declared.skips_instances:
            text += ". It may also have installed a snapshot without printing a line"
        yield Excuse(AIDED_LEARNER, text)


def _with_advice(
    case: Case, liveness: Liveness, check: str, violations: Sequence[Violation], advice: str = ""
) -> list[Violation]:
    if not violations:
        return []
    advised = []
    if liveness.agents.lock_waits():  # no patience would help
        advice = ""
    advice += stall_advice.about_flood(case) + stall_advice.about_forming(case)
    for violation in map(liveness.agents.with_lock_waits, violations):
        waiver = liveness.how_to_waive(GAPS if violation.rule == GAP_RULE else check)
        advised.append(replace(violation, sentence=f"{violation.sentence}{advice}. To accept this, {waiver}"))
    return advised


def _caused_by_harness(case: Case, overdue: Sequence[Debt], earlier: Sequence[Violation]) -> Excuse | None:
    """Neither later damage nor a starved final wait explains an earlier stall or an exit."""
    lasting = [*earlier, *(debt.violation for debt in overdue if not debt.can_be_paid)]
    if lasting:
        began_ns = min(violation.time_ns for violation in lasting)
        slow_host = recovery.slow_host_before(case, began_ns + case.plan.settle_ns) if earlier and not overdue else None
        return recovery.excuse_for_damage(case, began_ns) or slow_host
    return recovery.excuse_for_damage(case, case.ended_ns) or next(iter(recovery.starvation(case)), None)
