"""The causes of outages in records of a black-box system. Times are in ms, and each record has one outage, from 1000."""

from harness.checkers.case import Case
from harness.checkers.recorded.availability import service_level_of
from harness.record.outage_causes import HOST_STALLS
from harness.record.rows import NO_CONNECTION, UNPLANNED, FaultEvent, Operation, RecordedRun
from harness.record.store import write_rows
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Cluster, Plan, SystemUsed

NODES = ("n1", "n2", "n3")


def fault(kind, targets, begin, end, **params):
    return Fault(kind, params=params), tuple(targets.split()), begin, end


def note(time, kind, *targets, **evidence):
    return FaultEvent(time * MILLISECOND, "note", UNPLANNED, kind, targets, evidence)


def write(node, begin, end, outcome="ok", error=None):
    return node, begin, end, outcome, error


def host_stall(begin, end, node=""):
    return note(3000, HOST_STALLS, stalls=[[begin * MILLISECOND, end * MILLISECOND, node]])


N1_LEADS = note(0, "leader", "n1")
WAITS_AT_N3 = (write("n3", 1000, 2000),)


def level_of(directory, faults, notes, writes):
    rows = [note(0, "load", began_ns=0), *notes]
    for index, (planned, targets, begin, end) in enumerate(faults):
        rows.append(FaultEvent(begin * MILLISECOND, "begin", index, planned.kind, targets, {}))
        rows.append(FaultEvent(end * MILLISECOND, "end", index, planned.kind, targets, {}))
    history = []
    for process, (node, begin, end, outcome, error) in enumerate((write("n1", 990, 1000), *writes)):
        fields = {"process": process, "seq": 1, "f": "write", "key": "k", "node": NODES.index(node)}
        history.append(Operation("invoke", begin * MILLISECOND, **fields))
        history.append(Operation(outcome, end * MILLISECOND, error=error, **fields))
    write_rows(directory, history, rows, {})
    plan = Plan(cluster=Cluster("system"), system=SystemUsed("raft_kv"), faults=tuple(one[0] for one in faults))
    return service_level_of(Case(RecordedRun(directory), plan))


def phases(directory, faults=(), notes=(N1_LEADS,), writes=WAITS_AT_N3):
    level = level_of(directory, faults, notes, writes)
    [outage] = level.overall.outages
    return [(phase.cause, phase.length_ns // MILLISECOND) for phase in level.phases(outage)]


def test_outage_without_evidence_is_unknown(tmp_path):
    assert phases(tmp_path) == [("unknown", 1000)]


def test_failover_lasts_until_a_new_leader_is_named(tmp_path):
    writes = [write("n3", 1000, 1600, "fail"), write("n2", 1600, 2000)]
    found = phases(tmp_path, [fault("kill", "n1", 1000, 2500)], [N1_LEADS, note(1600, "leader", "n2")], writes)
    assert found == [("failover", 600), ("unknown", 400)]


def test_kill_of_a_follower_is_no_failover(tmp_path):
    assert phases(tmp_path, [fault("kill", "n2", 1000, 2500)]) == [("unknown", 1000)]


def test_kill_is_no_failover_if_no_leader_was_named(tmp_path):
    assert phases(tmp_path, [fault("kill", "n1", 1000, 2500)], notes=[]) == [("unknown", 1000)]


def test_leader_that_returns_and_keeps_its_role_is_not_failing_over(tmp_path):
    assert phases(tmp_path, [fault("pause", "n1", 1000, 1300)]) == [("failover", 300), ("unknown", 700)]


def test_clients_that_wait_at_the_old_leader_are_finding_the_new_one(tmp_path):
    writes = [write("n1", 1000, 1500, "info"), write("n1", 1500, 1995, "info"), write("n2", 1995, 2000)]
    found = phases(tmp_path, [fault("partition", "n1", 1000, 2500)], [N1_LEADS, note(1400, "leader", "n2")], writes)
    assert found == [("failover", 400), ("finding_leader", 600)]


def test_restart_lasts_while_a_majority_refuses_connections(tmp_path):
    refused = [write(node, 1700, 1701, "fail", f"{NO_CONNECTION}: refused") for node in ("n1", "n2")]
    notes = [N1_LEADS, note(2000, "leader", "n3")]
    found = phases(tmp_path, [fault("kill", "n1 n2", 1000, 1200)], notes, [*WAITS_AT_N3, *refused])
    assert found == [("no_majority", 200), ("catching_up", 500), ("failover", 300)]


def test_slow_leader_is_a_cause_and_one_slow_follower_is_not(tmp_path):
    assert phases(tmp_path / "leader", [fault("slow_sync", "n1", 900, 2500)]) == [("slow_leader", 1000)]
    assert phases(tmp_path / "majority", [fault("delay", "n2 n3", 900, 2500)]) == [("slow_leader", 1000)]
    assert phases(tmp_path / "follower", [fault("delay", "n2", 900, 2500)]) == [("unknown", 1000)]


def test_stall_of_the_host_is_not_avoidable(tmp_path):
    level = level_of(tmp_path, [fault("pause", "n2 n3", 1000, 1200)], [N1_LEADS, host_stall(1100, 1900)], WAITS_AT_N3)
    figures = level.outage_figures(level.overall)
    parts_ns = [figures[f"{part}_outage_ns"] for part in ("no_majority", "host", "avoidable")]
    assert parts_ns == [200 * MILLISECOND, 700 * MILLISECOND, 100 * MILLISECOND]
    assert sum(figures["outage_causes_ns"].values()) == figures["outage_ns"] == sum(parts_ns)


def test_stall_of_a_node_counts_only_if_the_node_is_needed(tmp_path):
    assert phases(tmp_path / "leader", notes=[N1_LEADS, host_stall(1000, 2000, "n1")]) == [("host", 1000)]
    notes = [N1_LEADS, host_stall(1000, 2000, "n2")]
    assert phases(tmp_path / "follower", notes=notes) == [("unknown", 1000)]
    assert phases(tmp_path / "needed", [fault("kill", "n3", 900, 2500)], notes, [write("n1", 1000, 2000)]) == [
        ("host", 1000)
    ]


def test_only_a_long_stall_interrupts_a_failover(tmp_path):
    notes = [N1_LEADS, host_stall(1100, 1160), host_stall(1500, 1800)]
    found = phases(tmp_path, [fault("kill", "n1", 1000, 2500)], notes)
    assert found == [("failover", 500), ("host", 300), ("failover", 200)]


def test_stall_that_a_fault_may_have_caused_is_not_the_hosts(tmp_path):
    notes = [N1_LEADS, host_stall(1000, 2000)]
    assert phases(tmp_path, [fault("hog", "n2", 900, 2500)], notes) == [("unknown", 1000)]
