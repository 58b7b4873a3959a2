"""What each call of a host does: clocks, timers, messages to the node itself, the log and the marker."""

from unittest.mock import Mock

import pytest

from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_OP, Detour, Prepare, Probe
from paxos_impl.node import FREED_AT_ONCE
from paxos_impl.runtime.agent import Agent
from paxos_impl.storage.gate import Gate
from paxos_impl.storage.log import RoundRecord, StorageFault, segment_name
from tests.paxos_impl.agreement.one_node import OLD, OneNode
from tests.paxos_impl.rules.learning_node import LearningNode

PING = Probe(1)
EVENTS = {
    "receive": lambda node, now_ns: node.receive(0, 1, PING, now_ns),
    "handle": lambda node, now_ns: node.handle([((0, 1), PING)], now_ns),
    "wake": lambda node, now_ns: node.wake(now_ns),
    "end_sync": lambda node, now_ns: node.end_sync(now_ns),
}


def idle_node():
    """Its agent only records calls, and its clock shows 100."""
    node = OneNode("acceptor", adaptive=True).node
    node.agent = Mock()
    node.context.now_ns = 100
    return node


def calls(node):
    return [name for name, _, _ in node.agent.method_calls]


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize(("now_ns", "back_ns"), [(70, 30), (100, 0), (130, 0)])
def test_deadlines_follow_a_clock_that_is_set_back(event, now_ns, back_ns):
    node = idle_node()
    node.timers.update(early=200, late=300)
    node.begin_sync(90)
    EVENTS[event](node, now_ns)
    assert (node.context.now_ns, node.deadline_ns()) == (now_ns, 200 - back_ns)
    assert [call.args for call in node.agent.on_clock_set_back.mock_calls] == ([(back_ns,)] if back_ns else [])
    if event != "end_sync":
        node.end_sync(now_ns)
    assert node.context.timing.delays.syncs.latest_ns == now_ns + back_ns - 90


def test_sync_is_timed_from_the_last_event_by_default():
    node = idle_node()
    node.begin_sync()
    node.end_sync(130)
    assert node.context.timing.delays.syncs.latest_ns == 30


@pytest.mark.parametrize(
    ("event", "expected"),
    [
        ("receive", "receive receive receive"),
        ("handle", "receive receive receive flush rest"),
        ("wake", "fire_timers receive receive"),
        ("end_sync", "receive receive flush"),
    ],
)
def test_own_messages_are_handled_before_the_batch_ends(event, expected):
    node = idle_node()
    node.begin_sync()
    node.gate.loopback.extend([PING, PING])
    EVENTS[event](node, 100)
    assert calls(node) == expected.split()
    node.agent.receive.assert_called_with(node.id, node.incarnation, PING)


@pytest.mark.parametrize("event", ["handle", "end_sync"])
@pytest.mark.parametrize("effect", ["message", "record"])
def test_effects_of_the_end_of_a_batch_are_settled(event, effect):
    node = idle_node()
    effects = {"message": lambda: node.gate.send(node.id, PING), "record": lambda: node.log.append(RoundRecord(1))}
    node.agent.flush = effects[effect]
    node.begin_sync()
    EVENTS[event](node, 100)
    assert not node.gate.loopback
    assert bool(node.log.files.read(segment_name(0))) == (effect == "record")


def test_batch_can_be_ended_in_steps():
    node = idle_node()
    node.flush()
    node.rest()
    assert calls(node) == ["flush", "rest"]


@pytest.mark.parametrize("step", ["finish", "rest"])
@pytest.mark.parametrize(("backlog", "freed"), [(100, FREED_AT_ONCE), (512 * FREED_AT_ONCE, 2 * FREED_AT_ONCE)])
def test_compacted_values_are_freed_a_few_at_a_time(step, backlog, freed):
    node = idle_node()
    node.context.discarded += [NO_OP] * backlog
    getattr(node, step)()
    assert len(node.context.discarded) == backlog - freed


@pytest.mark.parametrize(("now_ns", "deadline_ns"), [(530, 630), (470, 600)])
def test_first_timers_count_from_the_end_of_recovery(now_ns, deadline_ns):
    node = idle_node()
    node.start(500)
    assert calls(node) == ["recover", "start", "flush", "rest"]
    assert node.deadline_ns() is None
    node.timers["first"] = 600
    node.postpone_timers(now_ns)
    assert node.deadline_ns() == deadline_ns


@pytest.mark.parametrize(
    ("step", "arguments", "failing"),
    [
        ("start", [0], "recover"),
        ("settle", [], "flush"),
        ("begin_sync", [], "begin_sync"),
        ("end_sync", [0], "end_sync"),
    ],
)
def test_disk_error_stops_the_node(step, arguments, failing):
    node = idle_node()
    node.log.append(RoundRecord(1))
    setattr(node.log, failing, Mock(side_effect=OSError("broken")))
    with pytest.raises(StorageFault, match="broken"):
        getattr(node, step)(*arguments)


def test_failed_sync_stops_the_node():
    with pytest.raises(StorageFault, match="broken"):
        idle_node().fail_sync(OSError("broken"))


def test_start_and_stop_are_traced():
    host = OneNode("learner")
    host.node.stop(5)
    assert (host.traced_kinds, host.node.context.now_ns) == (["started", "stopped"], 5)


@pytest.mark.parametrize("adaptive", [False, True])
def test_only_adaptive_nodes_take_detours(adaptive):
    assert (Detour in OneNode("replica", adaptive=adaptive).agent.handlers) == adaptive


@pytest.mark.parametrize(
    ("role", "founded", "abstains"), [("acceptor", True, True), ("acceptor", False, False), ("learner", True, False)]
)
def test_empty_disk_is_a_loss_for_the_voters_of_a_founded_cluster(role, founded, abstains):
    host = LearningNode(role, founded=founded)
    host.disk.wipe()
    host.start()
    assert bool(host.context.forgot) == abstains


@pytest.mark.parametrize("lost_bytes", [0, 1])
def test_loss_of_the_last_durable_record_is_detected(lost_bytes):
    host = OneNode("acceptor", founded=True)
    assert host.ask(0, Prepare(OLD, 1))
    host.disk.truncate(segment_name(0), host.node.log.end - lost_bytes)
    host.start()
    assert ("memory_lost" in host.traced_kinds) == bool(lost_bytes)
    assert bool(host.ask(0, Prepare(OLD, 1))) != bool(lost_bytes)


def test_timer_fires_only_if_it_is_due_both_before_and_after_earlier_handlers():
    agent = Agent(idle_node().context)
    timers = agent.context.timers
    timers.update(e=99, d=100, c=100, b=100, a=100, f=101)
    fired = []
    for name in timers:
        agent.on_timer(name, lambda name=name: fired.append(name))

    def change_timers():
        del timers["b"]
        timers.update(c=101, f=100)

    agent.on_timer("a", change_timers)
    agent.fire_timers()
    assert (fired, timers) == (["d", "e"], {"c": 101, "f": 100})


@pytest.mark.parametrize("unsynced_bytes", [0, 1])
def test_only_messages_to_clients_are_withdrawn(unsynced_bytes):
    gate = Gate(0, Mock(end=unsynced_bytes, durable=0))
    for offset in (-1, 0, 1):
        gate.send(FIRST_CLIENT_ADDRESS + offset, PING)
    gate.withdraw_answers()
    gate.log.durable = unsynced_bytes
    gate.release_durable()
    assert gate.outbox == [(FIRST_CLIENT_ADDRESS - 1, PING)]
