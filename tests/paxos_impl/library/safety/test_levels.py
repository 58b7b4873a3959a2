"""A call has today's meaning, unless an earlier release has logged it."""

import random

import pytest

from paxos_impl import KeyValueStore
from paxos_impl.library.safety.versions import UpgradingProposer
from paxos_impl.messages import OK, Command
from tests.paxos_impl.library.safety.nodes import CLIENT, SECOND_NS, Nodes, edited

ALL = (0, 1, 2)
MACHINES = pytest.mark.parametrize("machine", [KeyValueStore, edited(KeyValueStore)], ids=["built-in", "subclass"])
TOMBSTONE = {"tombstone": None}


def found_after_delete(nodes, key):
    nodes.call("delete", key)
    _, found = nodes.call("cas", key, None, "taken")
    return found


@MACHINES
@pytest.mark.parametrize("absent", ALL)
def test_new_cluster_has_todays_meaning_before_it_has_heard_every_member(machine, absent):
    nodes = Nodes(machine, started=set(ALL) - {absent})
    assert found_after_delete(nodes, "lock") is None


def cluster_of_the_first_release(machine, monkeypatch):
    with monkeypatch.context() as old:
        old.setattr(UpgradingProposer, "propose_code", lambda *_: None)
        old.setattr(UpgradingProposer, "has_todays_level", lambda _: True)
        nodes = Nodes(machine)
        assert found_after_delete(nodes, "old") == TOMBSTONE
    return nodes


@MACHINES
@pytest.mark.parametrize("end", [Nodes.stop, Nodes.kill])
def test_only_old_commands_keep_their_meaning(machine, end, monkeypatch):
    nodes = cluster_of_the_first_release(machine, monkeypatch)
    end(nodes, *ALL)
    nodes.run(machine, 0, 1)
    assert nodes.call("read", "old") is None  # its cas has failed
    assert found_after_delete(nodes, "new") is None


@pytest.mark.parametrize("seed", range(10))
def test_no_call_overtakes_a_lost_decree(seed, monkeypatch):
    draw = random.Random(seed)
    nodes = cluster_of_the_first_release(KeyValueStore, monkeypatch)
    nodes.fire(0, "announce")
    nodes.lose()
    nodes.seq += 1
    call = Command(CLIENT, nodes.seq, nodes.session, "call", "cas", b"\x93\xa3old\xc0\xa3new")
    nodes.request(0, call)
    for _ in range(draw.randrange(4)):
        nodes.deliver(target=draw.choice(ALL))
    nodes.kill(0)
    nodes.lose()
    nodes.pass_time(2 * SECOND_NS)
    assert nodes.execute(nodes.leader(), call).status == OK
    assert nodes.call("read", "old") == "new"
