"""Each divergence of etcd's members counts for at most one of its storage bugs."""

from types import SimpleNamespace

import pytest

from harness.devtools.known_bugs.releases.signs import etcd
from harness.record.results import Violation
from harness.record.rows import FaultEvent
from nemesis.plan import SECOND

BEGUN = ' 1.000000 {"msg":"starting defragment"}\n'
FINISHED = ' 1.010000 {"msg":"finished defragment"}\n'
RESUMED = " 5.000000 I | mvcc: resume scheduled compaction at 28\n"
COMPACTED = " 5.000100 I | mvcc: store.index: compact 28\n"
APPLYING = ' 1.005000 {"msg":"applying snapshot"}\n'
APPLIED = ' 1.006000 {"msg":"applied snapshot"}\n'
DIVERGENCES = (etcd.skipped_entry, etcd.applied_twice, etcd.lost_revision, etcd.reused_leftover)


@pytest.fixture
def accepted(tmp_path, monkeypatch):
    """Whether a sign accepts a run in which n1 has these incarnations and this revision, and its peers have 100."""

    def check(sign, logs, revision=100, crash_s=4.0, operations=(), seen=None):
        (tmp_path / "logs").mkdir(exist_ok=True)
        for incarnation, log in enumerate(logs, 1):
            (tmp_path / f"logs/n1.{incarnation}.log").write_text(log)
        sentence = f"`revision {revision}, keys aa` on n1, `revision 100, keys bb` on n2 and n3. n1 was killed."
        violation = seen or Violation("agreement/states-differ", sentence, agents=("n1",), operations=operations)
        crash = FaultEvent(int(crash_s * SECOND), "begin", 0, "kill", ("n1",), {})
        monkeypatch.setattr(etcd, "read_results", lambda run: SimpleNamespace(violations=[violation], started_ns=0))
        monkeypatch.setattr(etcd, "RecordedRun", lambda run: SimpleNamespace(faults=lambda: [crash]))
        return sign(violation, tmp_path)

    return check


@pytest.mark.parametrize(
    ("logs", "revision", "crash_s", "expected"),
    [
        (["", ""], 99, 4, etcd.skipped_entry),
        (["", RESUMED + COMPACTED], 99, 4, etcd.skipped_entry),
        ([BEGUN, ""], 99, 1, etcd.skipped_entry),
        ([""], 99, 4, None),
        ([BEGUN + APPLYING + APPLIED + FINISHED, ""], 20, 4, None),
        ([BEGUN, ""], 101, 1, etcd.applied_twice),
        ([BEGUN + FINISHED, ""], 101, 1.05, etcd.applied_twice),
        ([BEGUN + FINISHED, ""], 101, 4, None),
        (["", RESUMED], 98, 4, etcd.lost_revision),
        ([BEGUN, BEGUN + FINISHED, RESUMED], 98, 4, etcd.lost_revision),
        (["", RESUMED], 100, 4, None),
        ([BEGUN, BEGUN + FINISHED, ""], 100, 4, etcd.reused_leftover),
        ([BEGUN, BEGUN + FINISHED], 100, 4, None),
        ([BEGUN + FINISHED, BEGUN + FINISHED, ""], 100, 4, None),
    ],
)
def test_divergence_has_the_sign_of_its_cause_alone(accepted, logs, revision, crash_s, expected):
    shown = [sign for sign in DIVERGENCES if accepted(sign, logs, revision, crash_s)]
    assert shown == ([expected] if expected else [])


@pytest.mark.parametrize(
    ("log", "overlaps"),
    [
        (BEGUN + APPLYING + APPLIED + FINISHED, True),
        (APPLYING + BEGUN + APPLIED + FINISHED, True),
        (BEGUN + FINISHED + APPLYING + APPLIED, False),
        (APPLYING + APPLIED + BEGUN + FINISHED, False),
    ],
)
def test_snapshot_must_overlap_the_defragmentation(accepted, log, overlaps):
    assert accepted(etcd.snapshot_amid_defragmentation, [log, ""]) == overlaps


@pytest.mark.parametrize(
    ("function", "crash_s", "counts"), [("write", 2.1, True), ("write", 9, False), ("read", 2.1, False)]
)
def test_lone_member_must_crash_just_after_it_has_acknowledged_a_write(accepted, function, crash_s, counts):
    operation = {"f": function, "call_ns": SECOND, "ret_ns": 2 * SECOND}
    assert accepted(etcd.acknowledged_before_crash, ["", ""], crash_s=crash_s, operations=(operation,)) == counts


@pytest.mark.parametrize(("low", "high", "counts"), [("n1", "n2", True), ("n2", "n1", False), ("n1", "n1", False)])
def test_without_digests_two_answers_show_which_member_is_behind(accepted, low, high, counts):
    sentence = (
        f"Duplicate: the write of s6 (version 100) also appeared with version 102: {low} answered "
        f"`watch stream 102 → [[100 s6]]` at 4.480 s; {high} acknowledged `vwrite stream s6 → 102` at 4.480 s."
    )
    seen = Violation(etcd.TWO_VERSIONS, sentence)
    assert accepted(etcd.lost_revision, ["", RESUMED], seen=seen) == counts
