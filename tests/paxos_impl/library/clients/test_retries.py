"""Concurrent commands share their search for the leader. The cluster and the clock are mocks."""

from collections import deque
from types import SimpleNamespace

import pytest

from nemesis.plan import MILLISECOND, SECOND
from paxos_impl.library.clients import channel as channel_module
from paxos_impl.library.clients.channel import Channel
from paxos_impl.messages import NOT_LEADER, OK, Reply

COMMANDS = 100


class MockCluster:
    """Its leader answers one request every 10 ms."""

    address = 1
    servers = (0, 1, 2)

    def __init__(self):
        self.now_ns = 1
        self.leader = 0
        self.paused_until_ns = 0
        self.queue = deque()
        self.refusals = []
        self.requests = 0

    def send_all(self, outbox):
        for server, request in outbox:
            self.requests += 1
            command = request.command
            if server == self.leader:
                self.queue.append(Reply(command.client, command.seq, OK, 1, server))
            else:
                self.refusals.append((server, 0, [Reply(command.client, command.seq, NOT_LEADER, None, self.leader)]))

    def receive(self, timeout_ms):
        self.now_ns += 10 * MILLISECOND
        deliveries = self.refusals
        self.refusals = []
        if self.queue and self.now_ns >= self.paused_until_ns:
            deliveries.append((self.leader, 0, [self.queue.popleft()]))
        return deliveries

    def pause(self):
        self.paused_until_ns = self.now_ns + SECOND

    def lose_requests(self):
        self.queue.clear()

    def change_leader(self):
        self.queue.clear()
        self.leader = 2

    def trouble(self):
        return ""


def run_commands(channel, disturb):
    for ticket in range(COMMANDS):
        channel.start(ticket, "add", b"")
    answers = channel.step()
    disturb()
    while channel.running:
        answers += channel.step()
    assert dict(answers) == dict.fromkeys(range(COMMANDS), 1)


@pytest.mark.parametrize(("fault", "most_copies"), [("pause", 1.3), ("change_leader", 2.1), ("lose_requests", 5)])
def test_all_commands_succeed_with_few_copies(monkeypatch, fault, most_copies):
    cluster = MockCluster()
    monkeypatch.setattr(channel_module, "time", SimpleNamespace(monotonic_ns=lambda: cluster.now_ns))
    channel = Channel(cluster, timeout_ns=3 * SECOND)
    run_commands(channel, disturb=lambda: None)
    assert cluster.requests == 2 * COMMANDS  # each also opens a session
    cluster.requests = 0
    run_commands(channel, disturb=getattr(cluster, fault))
    assert cluster.requests <= most_copies * COMMANDS
