"""Each sign accepts a run with its bug, and rejects the runs that only look like it."""

from types import SimpleNamespace

import pytest

from harness.devtools.known_bugs.releases.signs import nats, pysyncobj, redis
from harness.record.file_operations import FileOperation, write_file_operations
from harness.record.results import Violation
from harness.record.rows import FaultEvent

SECOND = 1_000_000_000
SEEN_NS = 50 * SECOND
LOST = Violation("durability/lost-write", "Lost write", SEEN_NS)
OUTAGE = Violation("recovery/node-lost", "Outage", SEEN_NS)
TOO_LARGE = "IndexError: mmap slice assignment is wrong size"
BLOCK = "data/jetstream/$G/streams/registers/msgs/1.blk"
RAFT_BLOCK = "data/jetstream/$SYS/_js_/S-R3F/msgs/1.blk"


@pytest.fixture
def run_with(tmp_path, monkeypatch):
    """Makes a run of three nodes. The log lines and file operations are those of n1, with times in seconds."""

    def make(faults=(), lines=(), operations=()):
        for module in (nats, pysyncobj, redis):
            monkeypatch.setattr(module, "read_results", lambda run: SimpleNamespace(started_ns=0))
            monkeypatch.setattr(module, "RecordedRun", lambda run: SimpleNamespace(faults=lambda: faults))
        for folder in ("logs", "trace"):
            (tmp_path / folder).mkdir(exist_ok=True)
        (tmp_path / "logs/n1.1.log").write_text("".join(f"{at_s:.3f} {text}\n" for at_s, text in lines))
        (tmp_path / "logs/n2.1.log").touch()
        (tmp_path / "logs/n3.1.log").touch()
        done = [FileOperation(at_s * SECOND, "n1", name, tuple(paths)) for at_s, name, *paths in operations]
        write_file_operations(tmp_path, done)
        return tmp_path

    return make


def fault(kind, node, at_s, edge="begin", **evidence):
    return FaultEvent(at_s * SECOND, edge, 0, kind, (node,), {node: evidence})


def elections(*terms):
    return [(at_s, f"became leader in term {term}") for at_s, term in enumerate(terms)]


def test_term_must_go_back_before_the_violation(run_with):
    assert pysyncobj.term_goes_back(LOST, run_with(lines=elections(1, 4, 2)))
    assert not pysyncobj.term_goes_back(LOST, run_with(lines=elections(1, 2, 4)))
    assert not pysyncobj.term_goes_back(LOST, run_with(lines=[*elections(1, 4), (60, "became leader in term 2")]))
    assert not pysyncobj.term_goes_back(LOST, run_with(lines=[*elections(1, 4, 2), (5, TOO_LARGE)]))


def test_without_logged_terms_a_majority_must_have_been_down(run_with):
    first, second = fault("kill", "n1", 1), fault("kill", "n2", 3)
    assert pysyncobj.term_goes_back(LOST, run_with([first, second]))
    assert not pysyncobj.term_goes_back(LOST, run_with([first, fault("kill", "n1", 2, "end"), second]))


@pytest.mark.parametrize(("node", "at_s", "counts"), [("n1", 6, True), ("n1", 4, False), ("n2", 6, False)])
def test_node_must_restart_after_its_journal_has_missed_an_entry(node, at_s, counts, run_with):
    run = run_with([fault("kill", node, at_s)], [(5, TOO_LARGE)])
    assert pysyncobj.entry_missing_from_journal(OUTAGE, run) == counts


@pytest.mark.parametrize(("members", "restarted", "counts"), [(3, "n3", True), (2, "n3", False), (3, "n2", False)])
def test_members_must_differ_after_a_restart(members, restarted, counts, run_with):
    sentence = f"Divergence: `2 members, 0a` on n1, `{members} members, 0b` on n3. Earlier: n2 was removed."
    violation = Violation("agreement/states-differ", sentence, SEEN_NS)
    assert pysyncobj.restart_changes_members(violation, run_with([fault("kill", restarted, 2)])) == counts


@pytest.mark.parametrize(
    ("operations", "counts"),
    [
        ([(15, "rename-unsynced", "1.new", BLOCK)], True),
        ([(15, "rename-unsynced", "1.new", BLOCK), (16, "sync", BLOCK)], False),
        ([(15, "rename-unsynced", "1.new", RAFT_BLOCK)], False),
        ([(5, "rename-unsynced", "1.new", BLOCK)], False),
    ],
)
def test_replica_must_lose_the_unsynced_copy_of_a_block(operations, counts, run_with):
    run = run_with([fault("power", "n1", 40, lost_bytes=500)], operations=operations)
    assert nats.compacted_block_lost(Violation("agreement/states-differ", "", SEEN_NS, agents=("n1",)), run) == counts
    assert not nats.compacted_block_lost(Violation("agreement/states-differ", "", SEEN_NS, agents=("n2",)), run)


@pytest.mark.parametrize(("synced_s", "lost_names", "counts"), [(3, 1, True), (1, 1, False), (3, 0, False)])
def test_power_cut_must_undo_a_manifest_that_later_writes_rely_on(synced_s, lost_names, counts, run_with):
    operations = sorted([(2, "rename", "temp", "aof.manifest"), (synced_s, "sync", "aof.1.incr.aof")])
    run = run_with([fault("power", "n1", 4, lost_names=lost_names)], operations=operations)
    assert redis.manifest_rename_undone(LOST, run) == counts
