"""The switchboard, in a thread of the test: routing, link faults, and receivers that are stopped, dead or new."""

import queue
import socket
import threading
import time
from collections.abc import Iterator
from typing import Any
from unittest.mock import ANY

import msgspec
import pytest

from harness.backends.link_proxy import ProxyConnection
from harness.paxos.backends.processes.switchboard import Switchboard
from nemesis.backend_interface import LinkRule
from nemesis.faults import KINDS, Parameter
from paxos_impl.ipc.frames import CONTROL_ADDRESS, decode_control
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.messages import Command, Prepare, Reply, Request
from paxos_impl.process.mailbox import Mailbox, decode_frame
from paxos_impl.process.router import QUEUE_FRAMES_MAX
from tests.processes import wait_until

WAIT_S = 30.0
CLIENT = 1000


class Net:
    """A running switchboard; ``join`` adds a process."""

    def __init__(self) -> None:
        control, far = SeqQueue.pair()
        self.attach, attach_far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.line = ProxyConnection(control)
        self.board = Switchboard(far, attach_far, seed=1)
        self.thread = threading.Thread(target=self.board.run)
        self.thread.start()
        self.joined: list[Mailbox] = []

    def join(self, address: int, incarnation: int = 1) -> Mailbox:
        near, far = SeqQueue.pair()
        head = address.to_bytes(4, "little") + incarnation.to_bytes(4, "little")
        socket.send_fds(self.attach, [head], [far.fileno()])
        far.close()
        mailbox = Mailbox(near, address, incarnation)
        self.joined.append(mailbox)
        mailbox.report("ready")  # whoever is heard can be reached
        while (address, incarnation, ["ready"]) not in self.line.pending:
            self.line.call("counters")
        return mailbox

    def close(self) -> None:
        self.line.queue.close()
        self.thread.join()
        self.attach.close()
        for mailbox in self.joined:
            mailbox.queue.close()


@pytest.fixture
def net() -> Iterator[Net]:
    made = Net()
    yield made
    made.close()


def prepare(number: int) -> Prepare:
    return Prepare((number, 0), 1)


def rule(kind: str, source: int, target: int, **params: Parameter) -> LinkRule:
    defaults = {name: spec.default for name, spec in KINDS[kind].params.items()}
    return LinkRule(4, kind, source, target, defaults | params, kind)


def numbers(mailbox: Mailbox, count: int) -> list[int]:
    """Rounds of the next ``count`` Prepares."""
    found: list[int] = []
    while len(found) < count:
        _, _, messages = decode_frame(mailbox.queue.get(timeout=WAIT_S))
        found.extend(message.ballot[0] for message in messages if isinstance(message, Prepare))
    return found


def test_frames_reach_their_destination_in_order(net: Net) -> None:
    a, b, c = net.join(0), net.join(1), net.join(2)
    for number in range(200):
        a.send_all([(1, prepare(number)), (2, prepare(-number))])
    assert numbers(b, 200) == list(range(200))
    assert numbers(c, 200) == [-number for number in range(200)]


def test_long_frames_pass_small_sockets_whole_and_in_order(monkeypatch: pytest.MonkeyPatch) -> None:
    """As where the kernel gives a socket no more than its default."""
    monkeypatch.setattr("paxos_impl.ipc.seq_queue.SOCKET_BUFFER_BYTES", 106_496)
    net = Net()
    try:
        a, b = net.join(0), net.join(1)
        sent = [Reply(CLIENT << 32 | 1, seq, "ok", "x" * size) for seq, size in enumerate((10, 3_000_000, 20, 200_000))]
        for message in sent:
            a.send_all([(1, message)])
        pending: list[Any] = []
        while len(pending) < len(sent):
            assert a.receive_all(1, 1) == []  # what had no room leaves while its sender looks for news
            if not b.queue.empty():
                pending += decode_frame(b.queue.get(timeout=WAIT_S))[2]
        assert pending == sent
        assert not a.dropped
    finally:
        net.close()


def test_multicast_frame_is_subject_to_the_faults_of_each_link(net: Net) -> None:
    a, b, c = net.join(0), net.join(1), net.join(2)
    net.line.call("add_links", [rule("partition", 0, 1)])
    message = prepare(1)
    a.send_all([(1, message), (2, message), (7, message)])
    assert numbers(c, 1) == [1]
    assert net.line.call("remove_links", 4)["dropped"] == 1
    assert net.line.call("counters")["undeliverable"] == 1
    a.send_all([(1, message), (2, message)])
    assert numbers(b, 1) == numbers(c, 1) == [1]


def test_clients_and_supervisor_are_reachable(net: Net) -> None:
    agent, client = net.join(0), net.join(CLIENT)
    request = Request(Command(CLIENT << 32 | 1, 0, 0, "open", ""))
    client.send_all([(0, request)])
    assert decode_frame(agent.queue.get(timeout=WAIT_S)) == (CLIENT, 1, [request])
    net.line.pending.clear()
    agent.report("event", "leader", 0, 1)
    while not net.line.pending:  # the answer to a call may overtake what an agent says
        net.line.call("counters")
    assert list(net.line.pending) == [(0, 1, ["event", "leader", 0, 1])]
    net.line.order(CLIENT, "start", 1)
    assert decode_control(client.queue.get(timeout=WAIT_S)) == ["start", 1]


def test_frames_to_absent_or_dead_targets_are_counted_as_lost(net: Net) -> None:
    a, b = net.join(0), net.join(1)
    a.send_all([(7, prepare(1))])
    b.queue.close()
    a.send_all([(1, prepare(1))])
    wait_until(lambda: net.line.call("counters")["undeliverable"] == 2, "both frames were counted")


def test_frames_of_a_dead_sender_still_arrive_and_its_next_incarnation_reuses_its_address(net: Net) -> None:
    a, b = net.join(0), net.join(1)
    a.send_all([(1, prepare(5))])
    a.queue.close()
    again = net.join(0, incarnation=2)
    assert numbers(b, 1) == [5]
    b.send_all([(0, prepare(6))])
    again.send_all([(1, prepare(7))])
    assert numbers(again, 1) == [6]
    assert decode_frame(b.queue.get(timeout=WAIT_S))[1] == 2


@pytest.mark.slow
def test_a_receiver_that_does_not_read_has_a_bounded_queue_and_blocks_nobody(net: Net) -> None:
    a, stopped, c = net.join(0), net.join(1), net.join(2)
    sent = 0
    while not net.line.call("counters")["overflowed"]:
        for _ in range(200):
            a.send_all([(1, prepare(sent))])
            sent += 1
    net.line.order(1, "stop")
    a.send_all([(2, prepare(1))])
    assert numbers(c, 1) == [1]
    got = 0
    while True:
        frame = stopped.queue.get(timeout=WAIT_S)
        if frame.startswith(CONTROL_ADDRESS.to_bytes(4, "little")):
            break
        got += 1
    assert QUEUE_FRAMES_MAX < got < sent


def test_a_cut_link_drops_one_direction_until_it_is_healed(net: Net) -> None:
    a, b = net.join(0), net.join(1)
    assert net.line.call("add_links", [rule("partition", 0, 1)]) == {"links": 1}
    a.send_all([(1, prepare(1))])
    b.send_all([(0, prepare(2))])
    assert numbers(a, 1) == [2]
    assert net.line.call("remove_links", 4) == {"links": 1, "messages": 1, "dropped": 1}
    a.send_all([(1, prepare(3))])
    assert numbers(b, 1) == [3]
    assert net.line.call("remove_links", 4) == {}


def test_link_fault_evidence_names_the_other_fault_that_dropped_its_frames_first(net: Net) -> None:
    a, b = net.join(0), net.join(1)
    net.line.call("add_links", [rule("partition", 0, 1), msgspec.structs.replace(rule("partition", 0, 1), fault=5)])
    a.send_all([(1, prepare(1))])
    b.send_all([(0, prepare(2))])
    assert numbers(a, 1) == [2]
    told = {"taken_first": 1, "taken_by": [4], "untouched": ANY}
    assert net.line.call("remove_links", 5) == {"links": 1, "messages": 0, "dropped": 0, **told}


def test_delay_fault_delivers_frames_late_and_duplicate_fault_delivers_them_twice(net: Net) -> None:
    a, b = net.join(0), net.join(1)
    net.line.call("add_links", [rule("delay", 0, 1, delay_ns=30_000_000, jitter_ns=0)])
    began = time.monotonic()
    a.send_all([(1, prepare(1))])
    assert numbers(b, 1) == [1]
    assert time.monotonic() - began >= 0.03
    net.line.call("remove_links", 4)
    net.line.call("add_links", [rule("duplicate", 0, 1, probability=1.0, jitter_ns=0)])
    a.send_all([(1, prepare(2))])
    assert numbers(b, 2) == [2, 2]


def test_clients_share_one_link_endpoint_and_control_frames_bypass_faults(net: Net) -> None:
    agent, client = net.join(0), net.join(CLIENT + 1)
    net.line.call("add_links", [rule("partition", 0, -1), rule("partition", -1, 0)])
    client.send_all([(0, prepare(1))])
    agent.send_all([(CLIENT + 1, prepare(1))])
    net.line.pending.clear()
    agent.report("ready")
    client.report("progress")
    net.line.order(0, "stop")
    assert decode_control(agent.queue.get(timeout=WAIT_S)) == ["stop"]
    while len(net.line.pending) < 2:
        net.line.call("counters")
    assert net.line.call("remove_links", 4)["dropped"] == 2
    with pytest.raises(queue.Empty):
        client.queue.get_nowait()


def test_unknown_command_is_answered_with_an_error(net: Net) -> None:
    assert "unknown command" in net.line.call("dance")["error"]
