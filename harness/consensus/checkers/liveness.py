"""Liveness: once the faults are over, the living agents decide new values, and their learners catch up.

Whatever is still missing is a *debt*. It is overdue if it has not shrunk for `recovery_s`. The run goes on until each
debt is paid or overdue.

Rules
-----
* progress/stalled: a value that is submitted after the last fault is learned, if enough agents are alive.
* progress/lost-request: a value that an agent has `received` is learned, unless that agent dies.
* catch-up/learner-behind: each living learner learns the instances that others had learned when the last fault ended.
* catch-up/gap: an instance is learned if a later one is, unless the program also leaves out numbers without a fault.
"""

import json
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.blackbox import recovery
from harness.checkers.blackbox.facts import note
from harness.checkers.blackbox.stalled_majority import stalls
from harness.checkers.case import Case, conclude
from harness.checkers.recording import Recording, listed, seconds
from harness.consensus.checkers import missing_decisions
from harness.consensus.checkers.agreement import no_match
from harness.consensus.checkers.crashed_agents import ALIVE_NOTE, crash_times, is_alive, killed_children
from harness.consensus.checkers.instance_gaps import Gaps
from harness.consensus.checkers.printed_record import ConsensusRecord, Step, record_of
from harness.consensus.system import CATCH_UP, GAPS, PROGRESS, probe_interval_s
from harness.record.excuses import UNLEARNED_INSTANCE, Excuse
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from nemesis.faults import KINDS, Trait, fault_params, has_trait
from nemesis.faults.partition import ARRIVE, IN_FLIGHT
from nemesis.plan import SECOND, Plan

ABOUT_PROGRESS = "After the faults, and beside a dead minority, new values are learned."
ABOUT_CATCH_UP = "After the faults, each living learner learns what the others have learned."
TCP_NOTE = "listens_on_tcp"
TOO_COSTLY_NOTE = "recovery_too_costly"
AFTER_LAST_MESSAGE_NS = 3 * SECOND
"""The agents get at least this time after the last message that a fault may have held up."""
PROBES_FOR_EACH_NODE = 2
"""However low the rate, a stall needs this many values in vain for each node that takes them."""
SKIPPED = ". It has learned later instances; if it may skip some, as after a snapshot, set skips_instances = True"
GAP_RULE = "catch-up/gap"
QUEUE_LOCK = "a process that is killed while it holds the lock of a Queue blocks the others"


class Debt(NamedTuple):
    violation: Violation
    since_ns: int
    """When it last shrank, or else the end of the faults."""


def probing_ns(plan: Plan, takers: int) -> int:
    """How long the rate may hold back the values that show a stall: the pause after the last burst, and the probes."""
    if not plan.workload.keeps_rate:
        return 0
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
        self.late_requests = [request for request in self.record.requests if request.time_ns > self._healed_ns]
        self._probes_keep_rate = case.plan.workload.keeps_rate and self.record.declared.has_load

    def is_overdue(self, debt: Debt) -> bool:
        due_ns = max(debt.since_ns, self._first_probe_ns()) + self._case.plan.settle_ns
        return self._seen_ns() >= max(due_ns, self._last_late_message_ns() + AFTER_LAST_MESSAGE_NS)

    def _first_probe_ns(self) -> int:
        """The recovery time counts from here, because an agent may notice what it lacks only from a new value."""
        if not self._probes_keep_rate:
            return 0
        return self.late_requests[0].time_ns if self.late_requests else self._seen_ns()

    def _seen_ns(self) -> int:
        return self._case.notes(ALIVE_NOTE)[-1].time_ns - self._case.started_ns

    def _last_late_message_ns(self) -> int:
        """Delays add up. TCP doubles its timeout at each loss, so it may stay silent for as long as the losses lasted."""
        sent_ns = delays_ns = 0
        for fault in self._run.faults:
            if KINDS[fault.kind].device != "link":
                continue
            params = fault_params(self._case.plan.faults[fault.index])
            delays_ns += int(params.get("delay_ns", 0)) + int(params.get("jitter_ns", 0))
            if params.get(IN_FLIGHT, ARRIVE) != ARRIVE:  # its connections resume without TCP's back-off
                sent_ns = max(sent_ns, fault.end_ns + int(params["spread_ns"]))
                continue
            backs_off = has_trait(fault.kind, Trait.LOSES_PACKETS) and self._case.notes(TCP_NOTE)
            silence_ns = fault.end_ns - fault.start_ns if backs_off else 0
            sent_ns = max(sent_ns, fault.end_ns + silence_ns)
        return sent_ns + delays_ns

    def debts(self, check: str) -> list[Debt]:
        if self.why_not_demanded(check):
            return []
        if check == CATCH_UP:
            return [*self._lagging_learners(), *self._unlearned_instances()]
        return [*self._stall(), *self._lost_requests()]

    def why_not_demanded(self, check: str) -> str:
        declared = self.record.declared
        if check in declared.waived:
            return "the system file waives it"
        if self._case.notes("interrupted") and not self._case.notes(ALIVE_NOTE):
            return "the run was interrupted"
        if not self._alive:
            return "the program had ended before the faults did"
        if not self.record.decisions and not self._case.plan.faults:
            return "no line matched `learned`"
        alive = Counter(declared.roles[node] for node in self._alive)
        crashed = {node for fault in self._run.faults if has_trait(fault.kind, Trait.RESTARTS) for node in fault.nodes}
        for node in sorted(crashed - self._alive.keys()):
            role = declared.roles[node]
            if alive[role] < declared.needed[role]:
                return f"too few agents are left without {node}"
        if any(map(self._may_lack_essential_child, self._alive)):
            return f"a forked agent was killed, which the others may need; {QUEUE_LOCK}"
        if not self.living_learners() and self.record.learners:
            return "no learner is known to be alive"
        return ""

    def quorum_restarted(self) -> list[str]:
        """The restarted nodes of a role, if they are so many that the others are no quorum."""
        declared = self.record.declared
        crashes = (fault for fault in self._run.faults if has_trait(fault.kind, Trait.RESTARTS))
        restarted = {node for fault in crashes for node in fault.nodes if node in self._alive}
        for role, needed in declared.needed.items():
            nodes = {node for node, own_role in declared.roles.items() if own_role == role}
            if len(nodes & restarted) > 1 and len(nodes - restarted) < needed:
                return sorted(nodes & restarted)
        return []

    def _may_lack_essential_child(self, node: str) -> bool:
        """A forked process is known to be dispensable only if it was one of the spare acceptors, and nothing else."""
        killed = set(killed_children(self._case, node))
        if not killed:
            return False
        declared = self.record.declared
        spare = (declared.acceptors - 1) // 2
        if declared.vote_quorum:  # phase 1 must meet each quorum of phase 2
            spare = min(declared.acceptors - declared.vote_quorum, declared.vote_quorum - 1)
        voters = {step.line.pid for step in self.record.steps("accepted")}
        learners = {step.line.pid for step in self.record.decisions}
        return len(killed) > spare or len(voters) < declared.acceptors or not killed <= voters - learners

    def _living(self, agents: dict[str, str], steps: list[Step]) -> dict[str, list[int]]:
        """Each of the agents that is alive -> when it has crashed before."""
        on_node = Counter(agents.values())
        living = {}
        for agent, node in agents.items():
            lines = [step.line for step in steps if step.agent == agent]
            if is_alive(self._case, node, lines, on_node[node]):
                living[agent] = crash_times(self._case, node, lines)
        return living

    def living_learners(self) -> dict[str, list[int]]:
        living = self._living(self.record.learners, self.record.decisions)
        if self.record.has_numbered_instances:
            return living
        return {learner: crashes_ns for learner, crashes_ns in living.items() if not crashes_ns}

    def _lagging_learners(self) -> Iterator[Debt]:
        """A restarted learner need not print old values again, and each crash may have cost it one line."""
        values = self.record.values
        for learner, crashes_ns in self.living_learners().items():
            missed = missing_decisions.missed_decisions(values, learner, self._healed_ns)
            if self.record.declared.skips_instances and learner in values.known:
                newest_ns = max(values.first[instance].evidence.time_ns for instance in values.known[learner])
                missed = [step for step in missed if step.time_ns > newest_ns]
            if crashes_ns:
                missed = [step for step in missed if step.time_ns > crashes_ns[-1]]
            if len(missed) <= len(crashes_ns):
                continue
            learned_ns = {step.instance: step.time_ns for step in self.record.decisions[::-1] if step.agent == learner}
            old = (instance for instance, first in values.first.items() if first.evidence.time_ns <= self._healed_ns)
            since_ns = max([self._healed_ns, *(learned_ns.get(instance, 0) for instance in old)])
            violation = missing_decisions.lagging_learner(self._run, learner, missed, "catch-up/learner-behind")
            if self._has_skipped(learner, missed):
                violation = replace(violation, sentence=violation.sentence + SKIPPED)
            yield Debt(replace(violation, details={"instance": missed[0].instance}), since_ns)

    def _has_skipped(self, learner: str, missed: list[Step]) -> bool:
        """Whether it has learned something newer than all that it lacks."""
        values = self.record.values
        known_ns = (values.first[instance].evidence.time_ns for instance in values.known.get(learner, ()))
        return max(known_ns, default=-1) >= max(step.time_ns for step in missed)

    @cached_property
    def _gaps(self) -> Gaps:
        seen_ns = self._seen_ns()
        learned_ns = (request.learned_ns for request in self.late_requests if request.learned_ns is not None)
        recovered_ns = min((time_ns for time_ns in learned_ns if time_ns <= seen_ns), default=self._healed_ns)
        return Gaps(self._case, recovered_ns, seen_ns)

    def _unlearned_instances(self) -> Iterator[Debt]:
        """A plan from before this rule does not wait for a gap to be filled."""
        if GAPS in self.record.declared.waived or not self._case.plan.waits_for_gaps or not self._gaps.suspects:
            return
        first, *others = self._gaps.suspects
        text = first.in_words + (f" ({len(others) + 1} gaps)" if others else "")
        text += ". If the learners leave out no-ops or repeated values, let them print those"
        violation = self._run.violation(text, first.successor.line, rule=GAP_RULE, anomaly="Gap in the log")
        debt = Debt(replace(violation, details={"instance": str(first.before + 1)}), self._gaps.last_filled_ns)
        if self._gaps.has_control or not self.is_overdue(debt):
            yield debt

    def gap_excuses(self) -> list[Excuse]:
        """For a run in which no gap is blamed."""
        if GAPS in self.record.declared.waived or not (gaps := self._gaps.unexplained):
            return []
        text = f"{gaps[0].in_words}. If the program skips numbers, {self.how_to_waive(GAPS)}"
        return [Excuse(UNLEARNED_INSTANCE, text, count=len(gaps))]

    @property
    def had_faults_while_forming(self) -> bool:
        return any(fault.while_forming for fault in self._case.plan.faults)

    def how_to_waive(self, name: str) -> str:
        names = [json.dumps(one) for one in (*self.record.declared.waived, name)]
        return f"set waived = ({', '.join(names)}{',' if len(names) == 1 else ''})"

    def _last_progress_ns(self) -> int:
        return max([self._healed_ns, *(request.learned_ns or 0 for request in self.record.requests)])

    def _probed_since_ns(self) -> int:
        """A stall that counts from here is overdue only once each node has had time to serve its probes."""
        plan = self._case.plan
        if not self._probes_keep_rate:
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
            is_expected = not set(declared.takers).issubset(down)
        else:  # the program may have sent its values to a dead agent
            is_expected = bool(self.late_requests or declared.single_decree) and set(declared.takers).isdisjoint(down)
        if self.has_progressed() or not is_expected:
            return
        since_ns = self._last_progress_ns()
        text = (
            f"no submitted value was learned for {self._case.plan.settle_ns / 1e9:g} s, although the faults had ended "
            f"at {seconds(self._healed_ns)}"
        )
        if self.late_requests:
            text += f" and {len(self.late_requests)} more values were submitted"
        if instances := list(self.record.values.first):
            text += f"; the last instance that a learner printed was {instances[-1]}"
        if down:
            text += f"; only {listed(down)} stayed down"
        if any(killed_children(self._case, node) for node in self._alive):
            text += f"; an acceptor was killed, and {QUEUE_LOCK}"
        violation = self._run.violation(text, rule="progress/stalled", anomaly="No progress")
        violation = replace(violation, time_ns=self._case.started_ns + since_ns)
        yield Debt(violation, max(since_ns, self._probed_since_ns()))

    def due_receipts(self) -> list[Step]:
        steps = self.record.steps("received")
        living = self._living({step.agent: step.line.node for step in steps}, steps)
        due = (step for step in steps if step.agent in living and step.time_ns <= self._healed_ns)
        return [step for step in due if all(crash_ns < step.time_ns for crash_ns in living[step.agent])]

    def _lost_requests(self) -> Iterator[Debt]:
        record = self.record
        learned_ns = {item: step.time_ns for step in record.decisions[::-1] for item in record.items_of(step.value)}
        due = self.due_receipts()
        for violation in missing_decisions.lost_requests(self._run, due, learned_ns, "progress/lost-request"):
            yield Debt(violation, max(self._healed_ns, *(learned_ns.get(step.value, 0) for step in due)))


def check_progress(case: Case) -> CheckResult:
    liveness = Liveness(case)
    record = liveness.record
    if record.declared.received and record.decisions and not record.steps("received"):
        return CheckResult(PROGRESS, Verdict.INCONCLUSIVE, no_match(record, "received"), about=ABOUT_PROGRESS)
    is_demanded = PROGRESS not in record.declared.waived
    if is_demanded and (violations := list(stalls(case))):
        return conclude(PROGRESS, ABOUT_PROGRESS, case, (), _with_advice(liveness, PROGRESS, violations), "")
    checked = liveness.has_progressed() or bool(liveness.due_receipts())
    coverage = Coverage(int(checked), 1, "runs", why="no value was submitted after the faults", optional=True)
    return _result(case, liveness, PROGRESS, ABOUT_PROGRESS, "values were learned despite the faults", coverage)


def check_catch_up(case: Case) -> CheckResult:
    liveness = Liveness(case)
    living = list(liveness.living_learners())
    total = len(liveness.record.learners)
    checked = len(living) if liveness.record.values.compared else 0
    coverage = Coverage(checked, total, "learners", why="they had ended, or had nothing to learn", optional=True)
    return _result(case, liveness, CATCH_UP, ABOUT_CATCH_UP, f"{listed(living)} caught up", coverage)


def _result(case: Case, liveness: Liveness, name: str, about: str, summary: str, coverage: Coverage) -> CheckResult:
    if why := liveness.why_not_demanded(name):
        return CheckResult(name, Verdict.PASS, why, about=about, coverage=Coverage(0, 0, coverage.unit, why=why))
    debts = liveness.debts(name)
    advice = f". If the program retries less often than every {case.plan.settle_ns / 1e9:g} s, raise recovery_s"
    if restarted := liveness.quorum_restarted():
        advice = (
            f". {listed(restarted)} have all restarted; if they recover from their peers, set max_down to how many may "
            f"be down or recovering at once{advice}"
        )
    overdue = (debt.violation for debt in debts if liveness.is_overdue(debt))
    violations = _with_advice(liveness, name, overdue, advice)
    if debts and not violations:
        why = "the agents were still working off a backlog when the run ended; lower max_rate, or raise recovery_s"
        if waited_ns := note(case, TOO_COSTLY_NOTE).get("waited_ns"):
            why = (
                f"the agents had not recovered after {seconds(waited_ns)}, and a longer wait costs too much to simulate; "
                "set recovery_s to the time that they may take"
            )
        return CheckResult(name, Verdict.INCONCLUSIVE, why, about=about)
    if violations and (excuse := _caused_by_harness(case)):
        return CheckResult(name, Verdict.INCONCLUSIVE, excuse.example, about=about, excused=(excuse,))
    has_gap = any(violation.rule == GAP_RULE for violation in violations)
    excused = liveness.gap_excuses() if name == CATCH_UP and not has_gap else []
    return conclude(name, about, case, (), violations, summary, None, coverage, excused)


def _with_advice(liveness: Liveness, check: str, violations: Iterable[Violation], advice: str = "") -> list[Violation]:
    advised = []
    if liveness.had_faults_while_forming:
        advice += ". A node was away while the cluster formed; if the others need it to start, set needs_peers_to_start = True"
    for violation in violations:
        waiver = liveness.how_to_waive(GAPS if violation.rule == GAP_RULE else check)
        advised.append(replace(violation, sentence=f"{violation.sentence}{advice}. To accept this, {waiver}"))
    return advised


def _caused_by_harness(case: Case) -> Excuse | None:
    return recovery.excuse_for_damage(case, case.ended_ns) or next(iter(recovery.starvation(case)), None)
