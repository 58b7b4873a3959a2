"""The checks at the end of a simulated run. They work on the in-memory record and cost almost nothing.

The oracles see single steps; these checkers see the whole run. They compare replies with the agreed log (witness, local
reads) and check exactly-once execution, sessions, validity, durability and liveness. They are the same checkers as for
recorded runs, applied to a ``Case`` built in memory. It lists only each slot's first learner, since the oracles compare
learners.

Two checks are skipped: ``evidence`` (that faults took effect), because a plan need not have faults, and
linearizability, which runs only if reads bypass the log.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from harness.checkers.agreed_log import Chosen, Learner, Value
from harness.checkers.case import Case
from harness.checkers.coverage import all_of, derive_verdict
from harness.checkers.properties import decide, why_inconclusive
from harness.checkers.recorded import linearizable
from harness.paxos.checkers import crashes, invariants, learned_slots
from harness.paxos.checkers.demands import paxos_demands
from harness.paxos.checkers.registry import SIMULATED
from harness.paxos.checkers.violations import problems_as_violations
from harness.paxos.oracles.events import Floor, LastSlot, Outcome, Started, Unused
from harness.paxos.oracles.oracle import handlers_of
from harness.record.agent_events import AgentEvents
from harness.record.properties import PropertyResult
from harness.record.results import CheckResult, Verdict, Violation
from harness.record.rows import AgentEvent, Ballot, FaultEvent, Operation, RecordedRun
from nemesis.plan import Plan

CHECKS = SIMULATED
"""The registered checkers that also work on the in-memory record."""


# Placeholders in the rows that this module rebuilds, for fields that no final check depends on.
_UNUSED_TIME = 0
_UNUSED_INCARNATION = 0


class Ledger:
    """Collects what the final checks need.

    ``handlers`` see every event, and ``first`` only the first event of each slot.
    """

    def __init__(self, names: Mapping[int, str], learners: frozenset[int]) -> None:
        self.names = names
        self.learners = learners
        self.log: dict[int, Chosen] = {}
        self.applied: dict[int, list[tuple[Learner, AgentEvent]]] = {}
        """Slot -> the first agent that applied it, as in ``Case.applied_rows``."""
        self.position: dict[int, tuple[int, int]] = {}
        """For each agent, its incarnation and the last slot that its state includes."""
        self.before_cut: dict[int, int] = {}
        """Each learner's last slot when the final power cut began."""
        self.floor: dict[int, int] = {}
        """Agent -> the slot up to which its log is compacted."""
        self.floor_before_cut: dict[int, int] = {}
        self.leaders: list[tuple[int, int]] = []
        """(time, agent) of each election won."""
        self.damaged: list[tuple[int, int]] = []
        """(time, agent) whenever an agent finds that its state is damaged, or suspects so from checksums."""
        self.abstaining: set[int] = set()
        """Agents that do not vote because they lost their durable state."""
        self.with_unreadable_log: set[int] = set()
        """Agents whose last start failed because their log is corrupted."""
        self.first = {"chosen": self.on_chosen, "applied": self.on_applied}
        handlers = handlers_of(self, state_doubted=self.on_state_damaged)
        self.handlers = {kind: handler for kind, handler in handlers.items() if kind not in self.first}

    @property
    def without_disk(self) -> set[int]:
        """Agents that cannot vote because their durable state is lost or unreadable."""
        return self.abstaining | self.with_unreadable_log

    def mark_cut(self) -> None:
        """Save each learner's position and compaction point just before the final power cut."""
        self.before_cut = {agent: slot for agent, (_, slot) in self.learner_positions()}
        self.floor_before_cut = dict(self.floor)

    def learner_positions(self) -> list[tuple[int, tuple[int, int]]]:
        return [(agent, where) for agent, where in self.position.items() if agent in self.learners]

    def on_chosen(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot | None, slot: int, value: Value, extra: Unused
    ) -> None:
        if slot not in self.log:
            self.log[slot] = Chosen(value, (self.names[agent], inc), time_ns, ballot)

    def on_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Value | None, extra: Outcome | None
    ) -> None:
        self.position[agent] = (inc, slot)
        if slot not in self.applied:
            row = AgentEvent(time_ns, "applied", None, slot, value, extra)
            self.applied[slot] = [((self.names[agent], inc), row)]

    def on_installed(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        self.position[agent] = (inc, slot)

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Started
    ) -> None:
        self.with_unreadable_log.discard(agent)
        if agent in self.learners:
            self.position[agent] = (inc, int(extra["commit"]))
            self.floor[agent] = int(extra["commit"])

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.leaders.append((time_ns, agent))

    def on_state_damaged(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.damaged.append((time_ns, agent))

    def on_cut(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Floor, value: Unused, extra: Unused
    ) -> None:
        """The agent compacts its log. This has nothing to do with the power cut of ``mark_cut``."""
        self.floor[agent] = max(slot, self.floor.get(agent, 0))

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.abstaining.add(agent)

    def on_rejoined(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.abstaining.discard(agent)

    def on_recovered(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Floor, value: Unused, extra: Unused
    ) -> None:
        self.floor[agent] = slot


class _InMemoryRun(RecordedRun):
    in_memory = True

    def __init__(self, history: list[Operation], faults: list[FaultEvent]) -> None:
        super().__init__(Path())
        self._history = history
        self._faults = faults

    def history(self) -> list[Operation]:
        return self._history

    def faults(self) -> list[FaultEvent]:
        return self._faults


def case_of(
    plan: Plan, ledger: Ledger, history: list[Operation], faults: list[FaultEvent], places: Mapping[int, int]
) -> Case:
    """Build the checkers' input. ``places`` maps each process number in the history to its logical client."""
    case = Case(_InMemoryRun(history, faults), plan)
    case.deterministic = True
    case.clients = places
    case.positions_before_cut = {ledger.names[agent]: slot for agent, slot in ledger.before_cut.items()}
    case.compacted_before_cut = {ledger.names[agent]: slot for agent, slot in ledger.floor_before_cut.items()}
    # The log holds the agents' own command objects, whose fields have the same names as recorded ones.
    case.log = {slot: ledger.log[slot] for slot in sorted(ledger.log)}
    case.applied_rows = ledger.applied
    case.trace = _trace_rows(ledger)
    case.decided = _final_position_rows(ledger)
    return case


def _trace_rows(ledger: Ledger) -> dict[Learner, AgentEvents]:
    """Rebuild the few trace rows that the final checks read: elections, lost disks and damaged states."""
    rows: dict[int, list[AgentEvent]] = {agent: [] for agent in ledger.names}
    for time_ns, agent in ledger.leaders:
        rows[agent].append(AgentEvent(time_ns, "leader"))
    for agent in ledger.without_disk:
        rows[agent].append(AgentEvent(_UNUSED_TIME, "memory_lost"))
    for time_ns, agent in ledger.damaged:
        rows[agent].append(AgentEvent(time_ns, "state_doubted"))
    return {(name, _UNUSED_INCARNATION): AgentEvents(rows[agent]) for agent, name in ledger.names.items()}


def _final_position_rows(ledger: Ledger) -> dict[Learner, AgentEvents]:
    """One row for each learner, as if it had started with its final state. ``positions.final_positions`` reads them."""
    return {
        (ledger.names[agent], incarnation): AgentEvents([AgentEvent(_UNUSED_TIME, "started", extra={"commit": slot})])
        for agent, (incarnation, slot) in ledger.learner_positions()
    }


class Ending(NamedTuple):
    violations: list[Violation]
    doubt: str = ""
    """Why a run without a violation does not pass; empty if it does."""
    properties: tuple[PropertyResult, ...] = ()


def check_end_of_run(case: Case, compared_slots: int, steps: int) -> Ending:
    """Run the final checks. Nothing is lost in memory, so a missing row is a violation.

    The counts are the evidence of the oracles, which take the place of some checks.
    """
    needs_model = case.plan.cluster.reads != "log" and any(call.type == "ok" for call in case.calls)
    checks = (*CHECKS, linearizable.check) if needs_model else CHECKS
    results = [derive_verdict(check(case)) for check in checks]
    violations = [violation for result in results for violation in result.violations] + problems_as_violations(case)
    if violations:
        return Ending(violations)
    by_oracles = {
        learned_slots.NAME: all_of(compared_slots, "decided slots"),
        invariants.NAME: all_of(steps, "steps"),
        crashes.NAME: all_of(len(case.roster.names), "nodes"),
    }
    results += (derive_verdict(CheckResult(name, Verdict.PASS, "", coverage=seen)) for name, seen in by_oracles.items())
    decision = decide(paxos_demands(case), results)
    return Ending([], why_inconclusive(decision), decision.properties)
