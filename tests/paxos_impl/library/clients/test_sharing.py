"""Clients under threads, tasks and interrupts. The leader is a stand-in in this process, on the real sessions."""

import asyncio
import gc
import itertools
import pickle
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import msgspec
import pytest

from paxos_impl import AsyncClient, CallError, Client, NotExecuted, OutcomeUnknown, SetupError, connect
from paxos_impl.library.clients import asynchronous, blocking, channel, pool
from paxos_impl.messages import Reply
from paxos_impl.process.network import random_client_address
from paxos_impl.state.sessions import StateMachine
from tests.processes import PATIENCE_S, wait_until


class Leader:
    """A command returns its argument. ``answers`` decides whether that reply arrives."""

    def __init__(self):
        self.state = StateMachine(self, max_sessions=4096)
        self.executed = []
        self.networks = []
        self.answers = lambda command: True
        self._slots = itertools.count(1)

    def execute(self, command):
        (value,) = msgspec.msgpack.decode(command.value)
        self.executed.append(value)
        return [msgspec.msgpack.encode(value)]

    def replies_to(self, command):
        outcome = self.state.execute(next(self._slots), 0, command)
        if command.f == "call" and not self.answers(command):
            return []
        return [Reply(command.client, command.seq, outcome.status, outcome.result)]

    def open_network(self):
        network = Network(self)
        self.networks.append(network)
        return network


class Network:
    servers = (0,)

    def __init__(self, leader):
        self.address = random_client_address()
        self.is_closed = False
        self._leader = leader
        self._replies = []

    def send_all(self, outbox):
        for _, request in outbox:
            self._replies += self._leader.replies_to(request.command)

    send_last = send_all

    def receive(self, timeout_ms):
        replies = self._replies
        self._replies = []
        if not replies:
            time.sleep(timeout_ms / 1000)
        return [(0, 0, replies)]

    def descriptors(self):
        return {}

    def trouble(self):
        return ""

    def close(self):
        self.is_closed = True


@pytest.fixture
def leader():
    return Leader()


@pytest.fixture
def client(leader):
    with Client(leader.open_network, PATIENCE_S) as made:
        yield made


def test_commands_of_threads_are_under_way_together(leader, client):
    together = threading.Barrier(4, timeout=PATIENCE_S)
    leader.answers = lambda _: together.wait() >= 0
    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(client.call, ["echo"] * 4, range(4))) == [0, 1, 2, 3]


def test_thread_in_line_times_out_without_sending(leader, monkeypatch):
    monkeypatch.setattr(pool, "CHANNELS_MAX", 0)
    with pytest.raises(NotExecuted, match="behind this client's other commands"):
        Client(leader.open_network, 0.01).call("echo", 1)
    assert leader.networks == []


def test_close_ends_the_calls_of_other_threads(leader, client):
    leader.answers = lambda _: False
    with ThreadPoolExecutor(1) as threads:
        call = threads.submit(client.call, "echo", 1)
        wait_until(lambda: leader.executed, "the command was sent")
        client.close()
        with pytest.raises(OutcomeUnknown, match="closed"):
            call.result()
    with pytest.raises(NotExecuted, match="closed"):
        client.call("echo", 2)
    assert leader.state.sessions == {}


def test_interrupts_leak_nothing_and_leave_the_client_usable(leader, client):
    def interrupt(_):
        raise KeyboardInterrupt

    leader.answers = interrupt
    for value in range(pool.CHANNELS_MAX + 1):
        with pytest.raises(KeyboardInterrupt):
            client.call("echo", value)
    assert leader.state.sessions == {}
    leader.answers = lambda _: True
    assert client.call("echo", "after") == "after"


def test_forgotten_client_and_unfinished_call_many_release_their_sessions(leader):
    client = Client(leader.open_network, PATIENCE_S)
    results = client.call_many([("echo", 1)] * 9, at_once=3)
    next(results)
    assert client.call("echo", "inside") == "inside"
    assert leader.state.sessions
    del client, results
    gc.collect()
    assert leader.state.sessions == {}
    assert all(network.is_closed for network in leader.networks)


def test_command_of_an_evicted_session_is_repeated(leader, client):
    client.call("echo", 1)
    leader.state.sessions.clear()
    assert client.call("echo", 2) == 2
    assert leader.executed == [1, 2]


def test_command_is_not_repeated_if_it_may_have_run_before_the_eviction(leader, client):
    def lose_reply_and_session(_):
        leader.state.sessions.clear()
        leader.answers = lambda _: True
        return False

    leader.answers = lose_reply_and_session
    with pytest.raises(OutcomeUnknown, match="expired"):
        client.call("echo", 1)
    assert leader.executed == [1]


def test_time_in_the_users_code_does_not_count(leader, client, monkeypatch):
    clock = SimpleNamespace(skipped_ns=0, monotonic_ns=lambda: time.monotonic_ns() + clock.skipped_ns)
    for module in (blocking, channel):
        monkeypatch.setattr(module, "time", clock)
    lost = iter([False])
    leader.answers = lambda _: next(lost, True)
    results = {}
    for index, result in client.call_many([("echo", value) for value in range(3)]):
        results[index] = result
        clock.skipped_ns += int(2e9 * PATIENCE_S)
    assert results == {0: 0, 1: 1, 2: 2}


def test_command_of_a_slow_source_does_not_wait_for_a_full_batch(leader, client):
    def commands():
        for value in range(50):
            if leader.executed:
                return
            time.sleep(0.02)
            yield "echo", value

    assert len(list(client.call_many(commands()))) < 50


def test_malformed_commands_get_errors_that_can_be_pickled(client):
    results = dict(client.call_many([(), None, "echo", {"echo": 1}, (5, 1), ["echo", 5]]))
    assert results.pop(5) == 5
    assert [type(pickle.loads(pickle.dumps(error))) for error in results.values()] == [NotExecuted] * 5


@pytest.mark.parametrize(
    "option", [{"timeout_s": None}, {"timeout_s": float("nan")}, {"ssl": True}, {"cluster": 5}, {"addresses": None}]
)
def test_wrong_option_is_a_setup_error(option):
    with pytest.raises(SetupError):
        connect(**{"addresses": "127.0.0.1:1"} | option)


def test_cancelled_task_frees_its_place_and_is_not_sent_from_the_line(leader, monkeypatch):
    monkeypatch.setattr(asynchronous, "AT_ONCE", 1)
    leader.answers = lambda command: command.key != "hang"

    async def main():
        async with AsyncClient(leader.open_network, PATIENCE_S) as client:
            commands = [("hang", 1), ("echo", 2), ("echo", 3)]
            running, waiting, last = (asyncio.create_task(client.call(*command)) for command in commands)
            while not leader.executed:
                await asyncio.sleep(0)
            running.cancel()
            waiting.cancel()
            return await last

    assert asyncio.run(main()) == 3
    assert leader.executed == [1, 3]
    assert leader.state.sessions == {}


def test_task_cancelled_as_its_reply_arrives_is_only_cancelled(leader):
    async def main():
        async with AsyncClient(leader.open_network, PATIENCE_S) as client:
            hanging, answered = (asyncio.create_task(client.call(name, 1)) for name in ("hang", "echo"))
            leader.answers = lambda command: command.key == "echo" and answered.cancel()
            await asyncio.wait([answered])
            assert answered.cancelled()
            assert not hanging.done()
            hanging.cancel()

    asyncio.run(main())


def test_tasks_in_line_time_out_too(leader, monkeypatch):
    monkeypatch.setattr(asynchronous, "AT_ONCE", 2)
    leader.answers = lambda _: False
    client = AsyncClient(leader.open_network, 0.05)

    async def main():
        return await asyncio.gather(*(client.call("echo", value) for value in range(9)), return_exceptions=True)

    errors = asyncio.run(main())
    assert all(isinstance(error, CallError) for error in errors)
    assert all(errors[value].may_have_happened for value in leader.executed)
