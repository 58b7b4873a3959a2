"""Other code cannot rewrite history, and the supported upgrades keep it."""

import itertools
import random
import re

import pytest

from harness.paxos.backends.simulated.disk import SimulatedDisk
from paxos_impl import Cluster, KeyValueStore, SetupError
from paxos_impl.library.comparing import ResultsDiffer
from paxos_impl.library.safety import slices
from paxos_impl.library.safety.history import FILE_NAME, History, Results
from paxos_impl.library.safety.replay import EffectUnknown
from paxos_impl.library.stores import HistoryDiffers
from paxos_impl.messages import Command, Request
from tests.paxos_impl.library.safety.nodes import CLIENT, SECOND_NS, Nodes, Till, edited, examine_in_a_millisecond

ALL = (0, 1, 2)
Doubling = edited(Till, worth=lambda self, amount: 2 * amount)
Versioned = edited(Till, code_version=2, worth=lambda self, amount: self.cluster_version * amount)


@pytest.fixture(autouse=True)
def _examinations_take_a_millisecond(monkeypatch):
    examine_in_a_millisecond(monkeypatch)


class Register(Till):
    former_names = ("Till",)


@pytest.mark.parametrize(("operation", "reason"), [("add", "other results for 'add'"), ("tip", "value in total")])
def test_every_stopped_node_refuses_code_that_changes_the_last_command(operation, reason):
    nodes = Nodes(Till)
    nodes.call(operation, 5)
    nodes.stop(*ALL)
    for node in ALL:
        with pytest.raises(HistoryDiffers, match=reason):
            nodes.run(Doubling, node)
    nodes.run(Till, *ALL)
    assert nodes.call("add") == 5


@pytest.mark.parametrize("operation", ["add", "tip"])
def test_killed_followers_do_not_outvote_the_leader_that_refuses(operation):
    nodes = Nodes(Till)
    nodes.call(operation, 5)
    nodes.kill(*ALL)
    with pytest.raises(HistoryDiffers):
        nodes.run(Doubling, 0)
    with pytest.raises(EffectUnknown):
        nodes.run(Doubling, 1, 2)
    nodes.run(Till, 1, 2)
    assert nodes.call("add") == 5


def test_result_is_recorded_before_its_answer_even_if_no_examination_is_due():
    nodes = Nodes(Till)
    nodes.learner(0).snapshots.rested_ns = 1000 * SECOND_NS
    for amount in (0, 0, 5):
        nodes.call("add", amount)
    nodes.kill(*ALL)
    with pytest.raises(HistoryDiffers, match="other results"):
        nodes.run(Doubling, 0)


@pytest.mark.parametrize("end", [Nodes.kill, Nodes.power_cut])
@pytest.mark.parametrize("version", [1, 2])
def test_changed_code_replays_an_unchecked_command_only_if_that_is_accepted(end, version):
    changed = edited(Doubling, code_version=version, edition="second")
    nodes = Nodes(Till)
    nodes.pass_time(SECOND_NS)
    for node in ALL:
        nodes.learner(node).examine = lambda: None  # as with a large state
        nodes.learner(node).state_sums.size_bytes = 10**9
        nodes.learner(node).history.sync()
    nodes.call("tip", 5)
    end(nodes, *ALL)
    for node in ALL:
        with pytest.raises(EffectUnknown) as refusal:
            nodes.run(changed, node)
    nodes.run(changed, *ALL, accept_replay=re.search(r"--accept-replay (\w+)", str(refusal.value))[1])
    assert nodes.call("add") == 10


def strand_a_command(nodes, draw):
    """Send a command, and lose its messages at a random stage. Returns whether it was acknowledged."""
    nodes.seq += 1
    nodes.replies.clear()
    command = Command(CLIENT, nodes.seq, nodes.session, "call", "tip", b"\x91\x01")
    nodes.request(nodes.leader(), command, sync=draw.random() < 0.5)
    for _ in range(draw.randrange(6)):
        nodes.deliver(target=draw.choice([*ALL, None]))
    nodes.lose()
    return bool(nodes.replies)


@pytest.mark.slow
@pytest.mark.nightly_except("0")
@pytest.mark.parametrize("seed", range(6))
def test_compatible_code_needs_at_most_a_clean_stop_and_loses_nothing(seed, monkeypatch):
    draw = random.Random(seed)
    monkeypatch.setattr(slices, "monotonic_ns", itertools.count(step=SECOND_NS // 50).__next__)
    machine = draw.choice([Till, Till, edited(Till, restore=lambda self, snapshot: None)])
    nodes = Nodes(machine, snapshot_every=draw.choice([3, 5000]))
    total = 0
    running = dict.fromkeys(ALL, machine)
    for _ in range(20):
        possible = [total + 2] if strand_a_command(nodes, draw) else [total + 1, total + 2]
        victims = draw.sample(ALL, draw.randint(1, 3))
        for node in victims:
            ends = [nodes.stop, nodes.kill, nodes.power_cut]
            draw.choice([*ends, nodes.lose_disk] if len(victims) == 1 else ends)(node)
        if draw.random() < 0.3:
            machine = edited(machine, code_version=machine.code_version + 1)
        try:
            nodes.run(machine, *victims)
        except EffectUnknown:
            assert any(running[node] is not machine for node in victims)
            for node in victims:
                nodes.run(running[node], node)
            nodes.stop(*victims)
            nodes.run(machine, *victims)
        running |= dict.fromkeys(victims, machine)
        nodes.pass_time(2 * SECOND_NS)
        total = nodes.call("add", 1)
        assert total in possible


def test_harmless_edit_starts_after_a_kill_if_the_state_was_examined():
    def add_attribute(self):
        self.total = 0
        self.notes = []

    nodes = Nodes(Till)
    nodes.call("tip", 5)
    nodes.pass_time(SECOND_NS)
    nodes.kill(*ALL)
    nodes.run(edited(Till, __init__=add_attribute), *ALL)
    assert nodes.call("add") == 5


def test_refusal_can_be_overruled_only_for_the_code_that_it_names():
    nodes = Nodes(Till)
    nodes.call("add", 5)
    nodes.stop(*ALL)
    with pytest.raises(HistoryDiffers) as refusal:
        nodes.run(Doubling, 0, accept_replay="yes")
    nodes.run(Doubling, *ALL, accept_replay=re.search(r"--accept-replay (\w+)", str(refusal.value))[1])
    nodes.stop(*ALL)
    nodes.run(Doubling, *ALL)
    assert nodes.call("add") == 10


def test_overruled_state_does_not_return_with_the_next_version():
    nodes = Nodes(Till)
    nodes.call("tip", 5)
    nodes.pass_time(SECOND_NS)
    nodes.stop(*ALL)
    with pytest.raises(HistoryDiffers) as refusal:
        nodes.run(Doubling, 0)
    nodes.run(Doubling, *ALL, accept_replay=re.search(r"--accept-replay (\w+)", str(refusal.value))[1])
    nodes.kill(*ALL)
    nodes.run(edited(Doubling, code_version=2), *ALL)
    assert nodes.call("add") == 10


def test_stopped_upgrade_does_not_execute_old_commands():
    nodes = Nodes(Till)
    nodes.stop(2)
    nodes.call("add", 5)
    nodes.pass_time(SECOND_NS)
    nodes.stop(0, 1)
    upgraded = edited(Doubling, code_version=2)
    nodes.run(upgraded, *ALL)
    assert nodes.call("add", 1) == 7
    nodes.power_cut(*ALL)
    nodes.run(upgraded, *ALL)
    assert [nodes.learner(node).machine.store.machine.total for node in ALL] == [7, 7, 7]


def test_higher_version_does_not_excuse_a_changed_replay():
    nodes = Nodes(Till)
    nodes.call("tip", 5)
    nodes.kill(*ALL)
    with pytest.raises(HistoryDiffers):
        nodes.run(edited(Doubling, code_version=2), 0)


@pytest.mark.parametrize("end", [Nodes.stop, Nodes.kill])
def test_rolling_upgrade_changes_behaviour_when_the_last_node_has_it(end):
    nodes = Nodes(Till)
    totals = []
    for node in ALL:
        end(nodes, node)
        nodes.run(Versioned, node)
        totals.append(nodes.call("add", 1))
    assert totals == [1, 2, 4]
    nodes.pass_time(SECOND_NS)
    nodes.kill(*ALL)
    with pytest.raises(HistoryDiffers, match="moved on to version 2"):
        nodes.run(Till, 0)
    nodes.run(edited(Doubling, code_version=2), *ALL)  # without the branch for version 1
    assert nodes.call("add") == 4


def test_new_cluster_starts_at_the_version_of_its_code():
    assert Nodes(Versioned).call("add", 1) == 2


def test_class_is_renamed_node_by_node():
    nodes = Nodes(Till)
    for node in ALL:
        nodes.call("add", 1)
        nodes.stop(node)
        with pytest.raises(HistoryDiffers, match="former_names"):
            nodes.run(edited(Register, former_names=()), node)
        nodes.run(Register, node)
    nodes.kill(*ALL)
    nodes.run(edited(Register, former_names=()), *ALL)
    assert nodes.call("add") == 3


def test_peer_with_another_class_stops():
    nodes = Nodes(Till)
    nodes.lose_disk(2)
    with pytest.raises(HistoryDiffers, match="belongs to the class Till"):
        nodes.run(KeyValueStore, 2)


def test_history_beyond_a_restored_log_is_dropped():
    original = Nodes(Till)
    original.call("add", 5)
    restored = Nodes(Till)
    restored.kill(*ALL)
    restored.disks[0].append(FILE_NAME, original.disks[0].read(FILE_NAME))
    for total in (1, 2):
        restored.run(Till, *ALL)
        assert restored.call("add", 1) == total
        restored.kill(*ALL)


def run_until_all_have_stopped(nodes):
    while any(nodes.nodes):
        with pytest.raises(ResultsDiffer) as stopped:
            nodes.pass_time(SECOND_NS)
        nodes.kill(int(re.match(r"r(\d)", str(stopped.value))[1]))


@pytest.mark.parametrize("snapshot_every", [2, 5000])
def test_cluster_runs_again_when_a_random_result_is_repaired(snapshot_every):
    nodes = Nodes(edited(Till, apply=lambda self, *args: Till.apply(self, *args) + id(self)), snapshot_every)
    for _ in range(4):
        nodes.call("add", 1)
    run_until_all_have_stopped(nodes)
    for run in (nodes.run_accepted, nodes.run):
        run(Till, *ALL)
        nodes.pass_time(4 * SECOND_NS)
        assert nodes.call("add") == 4
        nodes.kill(*ALL)


def test_repair_does_not_hide_states_that_differ():
    nodes = Nodes(edited(Till, worth=lambda self, amount: id(self)), snapshot_every=2)
    for _ in range(4):
        nodes.call("add", 1)
    run_until_all_have_stopped(nodes)
    with pytest.raises(ResultsDiffer):
        nodes.run(Till, *ALL)


def test_slow_batch_is_applied_in_slices(monkeypatch):
    nodes = Nodes(Till)
    sessions = {client: nodes.open(0, client) for client in range(CLIENT + 1, CLIENT + 21)}
    nodes.replies.clear()
    nodes.now_ns += 1
    monkeypatch.setattr(slices, "monotonic_ns", itertools.count(step=SECOND_NS // 100).__next__)
    for client, session in sessions.items():
        request = Request(Command(client, 1, session, "call", "add", b"\x91\x01"))
        nodes.node(0).receive(client >> 32, 0, request, nodes.now_ns)
    nodes.sync(0)
    nodes.quiet()
    assert 0 < len(nodes.replies) < 5
    nodes.pass_time(SECOND_NS)
    assert [reply.result for reply in nodes.replies] == [[bytes([total])] for total in range(1, 21)]
    assert len({nodes.learner(node).applier.outcomes for node in ALL}) == 1


def test_closed_session_is_released():
    nodes = Nodes(Till)
    nodes.execute(0, Command(CLIENT, 1, nodes.session, "close", ""))
    assert not nodes.learner(0).machine.sessions


def test_damaged_history_loses_entries_and_invents_none():
    disk = SimulatedDisk()
    written = History(disk)
    written.results = {slot: Results(slot, slot, 7 * slot) for slot in range(10)}
    written.rewrite()
    intact = disk.read(FILE_NAME)
    draw = random.Random(1)
    for _ in range(200):
        damaged = bytearray(intact)
        damaged[draw.randrange(len(intact))] = draw.randrange(256)
        disk.create(FILE_NAME)
        disk.append(FILE_NAME, bytes(damaged))
        history = History(disk)
        history.read()
        assert history.results.items() <= written.results.items()
        assert len(history.results) >= 8


@pytest.mark.slow
@pytest.mark.parametrize("separate_roles", [False, True])
def test_refused_cluster_leaves_every_file_untouched_and_can_be_upgraded(tmp_path, separate_roles):
    def call(machine, *command):
        with Cluster(machine, 3, tmp_path, separate_roles=separate_roles) as cluster:
            return cluster.client(60).call(*command)

    def contents():
        return {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}

    call(Till, "tip", 5)
    before = contents()
    for other in (Doubling, KeyValueStore):
        with pytest.raises(SetupError, match="unchanged"):
            call(other, "add")
    assert contents() == before
    assert call(Till, "add") == 5
    assert call(edited(Doubling, code_version=2), "add", 1) == 7
