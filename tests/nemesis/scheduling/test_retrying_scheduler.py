"""A plan that the harness drew: each of its faults is seen to land, and the plan is what was really run."""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given, settings

from nemesis.backend_interface import Evidence, NotSupported
from nemesis.faults import KINDS, Fault
from nemesis.faults.evidence import BEGUN_AGAIN, took_effect
from nemesis.hypothesis_plans import plans
from nemesis.plan import SECOND, Cluster, Plan, validate
from nemesis.scheduling.retrying_scheduler import EXTENSION_FACTOR, TRIES, RetryingScheduler, more_effective
from nemesis.scheduling.scheduler import Scheduler
from tests.nemesis.scheduling.test_scheduler import MS, ToyBackend

STEP_NS = 10 * MS


class ClockedBackend(ToyBackend):
    """A toy backend with a clock, in which ``talk`` (source, target) pairs send a message at every step."""

    def __init__(self, cluster: Cluster, talk: Callable[[int], list[tuple[int, int]]]) -> None:
        super().__init__(cluster)
        self.now = 0
        self.talk = talk

    def now_ns(self) -> int:
        return self.now

    def links_so_far(self, fault: int) -> Evidence:
        return self.links.so_far(fault)

    def step(self) -> None:
        self.now += STEP_NS
        for source, target in self.talk(self.now):
            self.links.fate(source, target, self.now)


def everybody(now_ns: int) -> list[tuple[int, int]]:
    return [(one, other) for one in range(3) for other in range(3) if one != other]


class Run:
    """A plan of 1 s carried out until nothing is owed any more, 60 s at most."""

    def __init__(
        self,
        *faults: Fault,
        talk: Callable[[int], list[tuple[int, int]]] = everybody,
        served: Callable[[], bool] = lambda: True,
        unsupported: str = "",
        plan: Plan | None = None,
    ) -> None:
        self.rows: list[tuple[int, str, int, str, tuple[str, ...], Evidence]] = []
        plan = plan or Plan(duration_ns=SECOND, faults=faults)
        self.backend = ClockedBackend(plan.cluster, talk)
        if unsupported:
            self.backend.broken[unsupported] = NotSupported("not on this machine")
        self.conductor = RetryingScheduler(plan, self.backend, self._record, served)
        while self.backend.now < plan.duration_ns or (
            self.conductor.needs_more_time() and self.backend.now < 60 * SECOND
        ):
            self.conductor.advance(self.backend.now)
            self.backend.step()
        self.took_ns = self.backend.now
        self.conductor.heal_all()

    def _record(self, *row: Any) -> None:
        self.rows.append((self.backend.now, *row))

    def edges(self, index: int) -> list[tuple[int, str]]:
        return [(row[0] // MS, row[1]) for row in self.rows if row[2] == index]

    @property
    def faults(self) -> tuple[Fault, ...]:
        return self.conductor.plan.faults

    def evidence(self, index: int) -> Evidence:
        """The evidence of the fault's last attempt."""
        joint: Evidence = {}
        for row in self.rows:
            if row[2] == index:
                joint = {} if BEGUN_AGAIN in row[5] else joint | row[5]
        return joint


def test_plan_whose_faults_take_effect_runs_unchanged() -> None:
    faults = (
        Fault("kill", "agent:r1", at_ns=100 * MS, duration_ns=200 * MS),
        Fault("drop", "all", at_ns=500 * MS, duration_ns=300 * MS, params={"probability": 1.0}),
    )
    run = Run(*faults)
    assert run.faults == faults
    assert (run.edges(0), run.edges(1)) == ([(100, "begin"), (300, "end")], [(500, "begin"), (800, "end")])
    assert run.took_ns == SECOND


def test_kill_waits_until_a_target_is_up() -> None:
    everyone = Fault("kill", "all", at_ns=100 * MS, duration_ns=500 * MS)
    run = Run(everyone, Fault("kill", "one", at_ns=200 * MS, duration_ns=100 * MS))
    assert run.edges(1) == [(600, "begin"), (700, "end")]
    assert run.faults == (everyone, Fault("kill", "one", at_ns=600 * MS, duration_ns=100 * MS))


def test_fault_does_not_wait_for_a_permanently_down_node() -> None:
    run = Run(
        Fault("kill", "all", at_ns=100 * MS, duration_ns=-1),
        Fault("pause", "one", at_ns=200 * MS, duration_ns=100 * MS),
    )
    assert len(run.evidence(1)["already_down"]) == 1
    assert run.took_ns < 60 * SECOND


def test_link_fault_that_affects_no_message_is_extended() -> None:
    quiet = Fault("delay", "agent:r1", at_ns=100 * MS, duration_ns=300 * MS)
    run = Run(quiet, talk=lambda now_ns: everybody(now_ns) if now_ns > 450 * MS else [])
    assert run.edges(0) == [(100, "begin"), (500, "end")]
    assert run.faults[0].duration_ns == 400 * MS
    assert run.evidence(0)["delayed"] > 0


def test_fault_on_an_idle_link_is_retried_on_other_links() -> None:
    """Only r0 and r1 talk; the fault is on the links of r2."""
    silent = Fault("drop", "agent:r2", at_ns=100 * MS, duration_ns=200 * MS, params={"probability": 0.3})
    run = Run(silent, talk=lambda now_ns: [(0, 1), (1, 0)])
    assert run.edges(0)[:3] == [(100, "begin"), (100 + EXTENSION_FACTOR * 200, "end"), (500, "note")]
    assert run.rows[2][5] == {BEGUN_AGAIN: "no message was sent on its links"}
    assert run.faults[0] == Fault("drop", "all", at_ns=500 * MS, duration_ns=200 * MS, params={"probability": 0.5})
    assert took_effect("drop", ("r0",), run.evidence(0))


def test_retries_are_bounded_when_there_is_no_traffic() -> None:
    run = Run(Fault("partition", "leader", at_ns=0, duration_ns=100 * MS), talk=lambda now_ns: [])
    assert [edge for _, edge in run.edges(0)].count("begin") == TRIES
    assert run.evidence(0)["untouched"] == "no message was sent on its links"
    assert run.took_ns < 5 * SECOND


def test_unsupported_fault_is_replaced_by_a_supported_kind() -> None:
    run = Run(
        Fault("hog", "agent:r1", at_ns=0, duration_ns=100 * MS, params={"hogs": 3}),
        Fault("pause", "agent:r2", at_ns=500 * MS, duration_ns=100 * MS),
        unsupported="slow",
    )
    assert run.faults[0] == Fault("pause", "agent:r1", at_ns=0, duration_ns=100 * MS)
    assert run.rows[2][5] == {BEGUN_AGAIN: "not on this machine"}


def test_unsupported_fault_without_a_replacement_is_recorded_with_the_reason() -> None:
    run = Run(Fault("hog", "agent:r1", at_ns=0, duration_ns=100 * MS), unsupported="slow")
    assert run.evidence(0) == {"unsupported": "not on this machine"}
    assert run.took_ns == SECOND


def test_fault_starts_without_its_trigger_after_the_planned_end() -> None:
    run = Run(
        Fault("kill", "it", trigger="9th leader", duration_ns=100 * MS),
        Fault("pause", "agent:r1", trigger="2nd snapshot", after_ns=MS, duration_ns=100 * MS),
        Fault("power", "it", trigger="would_forget", duration_ns=100 * MS),
    )
    assert run.edges(0) == [(1000, "begin"), (1100, "end")]
    assert run.edges(1) == [(1300, "begin"), (1400, "end")]
    assert run.faults[:2] == (
        Fault("kill", "one", at_ns=1000 * MS, duration_ns=100 * MS),
        Fault("pause", "agent:r1", at_ns=1300 * MS, duration_ns=100 * MS),
    )
    assert "did not fire" in run.evidence(2)["not_begun"], "without a bug nobody would forget"


def test_last_fault_is_extended_until_an_operation_succeeds() -> None:
    served: list[int] = []
    run = Run(
        Fault("pause", "agent:r0", at_ns=0, duration_ns=100 * MS),
        Fault("pause", "agent:r0", at_ns=500 * MS, duration_ns=100 * MS),
        talk=lambda now_ns: served.append(now_ns) or [] if now_ns > 1200 * MS else [],  # type: ignore[func-returns-value]
        served=lambda: bool(served),
    )
    assert run.edges(0) == [(0, "begin"), (100, "end")], "another one was still to come"
    assert run.edges(1) == [(500, "begin"), (1210, "end")], "healed as soon as nothing was owed any more"
    assert run.faults[1].duration_ns == 800 * MS


@pytest.mark.slow
@settings(max_examples=150)
@given(plans(kinds=tuple(KINDS), longest_ns=SECOND))
def test_every_generated_plan_terminates_and_the_adapted_plan_is_valid(plan: Plan) -> None:
    run = Run(plan=plan)
    assert not run.conductor.errors
    assert run.backend.untouched() and not run.conductor.active()
    last_ns = max((fault.at_ns or 0 for fault in run.faults), default=0)
    validate(Plan(duration_ns=max(run.took_ns, last_ns + 1), cluster=plan.cluster, faults=run.faults))


def test_retried_faults_keep_their_kind_and_duration_and_are_valid() -> None:
    for kind in KINDS.values():
        fault = Fault(kind.name, "one", at_ns=0, duration_ns=7 * MS)
        better = more_effective(fault, 50 * MS)
        assert (better.kind, better.duration_ns) == (kind.name, 7 * MS)
        assert (better == fault) == (kind.device != "link" and kind.name != "client_reset")
        validate(Plan(faults=(better,)))


def test_user_plan_is_never_extended() -> None:
    plan = Plan(faults=(Fault("kill", "it", trigger="9th leader"),))
    assert not Scheduler(plan, ToyBackend(plan.cluster), lambda *row: None).needs_more_time()
