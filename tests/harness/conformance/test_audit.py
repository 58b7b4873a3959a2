"""The edges of the rules that the sabotage and innocence tests sample."""

import pytest

from harness import Specification, invariant, operation
from harness.programs.clients import rewrites
from harness.programs.servers.specifications import read_plan, requests
from harness.programs.servers.specifications.description import describe
from harness.workloads.catalogue import find_workload
from nemesis.draws import stream
from reports.text.caveats import caveats_of
from tests.guilty_twins import guilty_twin
from tests.harness.conformance.generated import SHAPES, Cell, Service, excused, results_of, rules_of, specified
from tests.harness.conformance.rows import Row
from tests.harness.conformance.stores import NODES, Declined

REGISTERS = Row("plain-register", state=Cell)
STRICT = SHAPES["whole"].format(key="key()", stale=False)
LAGGING = SHAPES["whole"].format(key="key()", stale=True)
IDLE_INVARIANT = """
        @invariant
        def is_drained(self, history):
            for put in history.final("put"):
                assert not put.result
"""


class DropsOneJob(Service):
    has_dropped = False

    def accept(self, job):
        if len(self.done) != 10 or self.has_dropped:
            super().accept(job)
        else:
            self.has_dropped = True


class FreezesOldKeys(Service):
    """After the final power cut, the first key rejects changes for ``frozen_s``."""

    frozen_s = 1000
    error = RuntimeError
    thaw_s = 0

    def restart(self, nodes):
        if len(nodes) == len(NODES):
            self.thaw_s = self.clock() + self.frozen_s

    def accept(self, job):
        if self.clock() < self.thaw_s and job.arguments[0] == self.done[0].arguments[0]:
            self.reject()
        else:
            super().accept(job)

    def reject(self):
        raise self.error("row is locked")


@pytest.mark.slow
def test_backlog_that_keeps_shrinking_is_late(tmp_path, monkeypatch):
    results = results_of(specified(tmp_path, LAGGING), Service, tmp_path, monkeypatch, recovery_s=1, job_s=0.08)
    assert results.verdict == "PASS", results.sentence
    assert excused(results, "outage/late")


@pytest.mark.slow
def test_change_that_no_restart_brings_back_is_lost(tmp_path, monkeypatch):
    results = results_of(specified(tmp_path, LAGGING), DropsOneJob, tmp_path, monkeypatch, recovery_s=1)
    assert rules_of(results) == {"linearizability/no-state-left"}
    assert {check.name: check.verdict for check in results.checks}["eventually"] == "FAIL"


def test_key_that_recovers_in_time_passes(tmp_path, monkeypatch):
    results = results_of(REGISTERS, FreezesOldKeys, tmp_path, monkeypatch, frozen_s=7)
    assert results.verdict == "PASS", results.sentence
    assert "RuntimeError: row is locked" in results.counts["errors"]


@pytest.mark.slow
def test_key_whose_writes_never_return_fails(tmp_path, monkeypatch):
    def hang(_):
        rewrites.time.sleep(10_000)

    results = results_of(REGISTERS, FreezesOldKeys, tmp_path, monkeypatch, reject=hang, recovery_s=2)
    assert rules_of(results) == {"recovery/key-unwritable"}


def test_old_key_that_ignores_writes_fails(tmp_path, monkeypatch):
    results = results_of(REGISTERS, FreezesOldKeys, tmp_path, monkeypatch, reject=lambda _: None)
    assert results.verdict == "FAIL"


@pytest.mark.slow
def test_only_a_specification_may_refuse_a_key(tmp_path, monkeypatch):
    results = results_of(specified(tmp_path, STRICT), FreezesOldKeys, tmp_path, monkeypatch, error=Declined)
    assert results.verdict == "PASS", results.sentence
    assert "row is locked" in excused(results, "outage/refused-key")
    results = results_of(REGISTERS, FreezesOldKeys, tmp_path / "registers", monkeypatch, error=Declined)
    assert rules_of(results) == {"recovery/key-unwritable"}


@pytest.mark.slow
@guilty_twin("error/without-fault")
def test_key_that_only_the_final_restart_frees_fails(tmp_path, monkeypatch):
    class LeaksLock(FreezesOldKeys):
        def restart(self, nodes):
            self.thaw_s = 0 if len(nodes) == len(NODES) else float("inf")

    row = specified(tmp_path, SHAPES["whole"].format(key='key("a", "b")', stale=False))
    results = results_of(row, LeaksLock, tmp_path, monkeypatch, recovery_s=1)
    assert "recovery/key-unwritable" in rules_of(results)


@pytest.mark.parametrize(
    ("habits", "is_quoted"), [({"lost_connections": 4, "fault": None}, True), ({"leader": 0}, False)]
)
def test_errors_are_quoted_unless_a_fault_or_a_role_explains_them(habits, is_quoted, tmp_path, monkeypatch):
    quote = excused(results_of(REGISTERS, Service, tmp_path, monkeypatch, **habits), "error/without-fault")
    assert "was lost" in quote if is_quoted else not quote


@pytest.mark.slow
@guilty_twin("unchecked/changes")
def test_loss_of_changes_that_no_query_shows_is_a_warning(tmp_path, monkeypatch):
    class DropsLabels(Service):
        def accept(self, job):
            if job.f != "label":
                super().accept(job)

    label = """
        @operation(k=key(), text=unique())
        def label(self, k, text):
            self.text = text
    """
    results = results_of(specified(tmp_path, STRICT + label), DropsLabels, tmp_path, monkeypatch)
    assert any("what label changes" in warning.example for warning in caveats_of(results).warnings)


@pytest.mark.slow
def test_changes_beyond_the_limit_of_reads_are_counted(tmp_path, monkeypatch):
    monkeypatch.setattr(requests, "MIN_NEEDED_READS", 10)
    monkeypatch.setattr(requests, "NEEDED_READS_PER_CHANGE", 0)
    monkeypatch.setattr(read_plan, "SAMPLED_READS", 0)
    row = specified(tmp_path, SHAPES["member"].format(key="key()", stale=False))
    assert "too many" in excused(results_of(row, Service, tmp_path, monkeypatch), "unchecked/changes")


@pytest.mark.slow
def test_idle_invariant_is_a_warning_beside_another_check(tmp_path, monkeypatch):
    results = results_of(specified(tmp_path, STRICT + IDLE_INVARIANT), Service, tmp_path, monkeypatch)
    assert results.verdict == "PASS"
    assert "is_drained" in excused(results, "unchecked/invariant")


@pytest.mark.slow
@guilty_twin("unchecked/invariant")
def test_idle_invariant_alone_is_inconclusive(tmp_path, monkeypatch):
    row = specified(tmp_path, f"        linearizable = False{STRICT}{IDLE_INVARIANT}")
    assert results_of(row, Service, tmp_path, monkeypatch).verdict == "INCONCLUSIVE"


def test_overriding_method_replaces_the_invariant():
    class Base(Specification):
        @operation
        def ping(self):
            return 1

        @invariant
        def holds(self):
            return True

    class Derived(Base):
        def holds(self):
            return False

    assert describe(Derived).state_invariants == (Derived.holds,)


def test_deleted_keys_are_written_again():
    workload = find_workload("plain-register@+delete")(stream("reuse"), "v")
    deleted = set()
    written_again = set()
    for _ in range(1000):
        request = workload.next(0)
        workload.answered(0, request, None)
        if request.f == "delete":
            deleted.add(request.key)
        elif request.f == "write" and request.key in deleted:
            written_again.add(request.key)
    assert written_again
    assert deleted - written_again
