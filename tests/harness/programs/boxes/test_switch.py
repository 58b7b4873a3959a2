"""The switch between boxes, with a socket in place of its device: no box is needed."""

import select
import socket
import threading
import time
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from harness.backends.isolation.network import CLIENTS_ADDRESS
from harness.backends.link_proxy import ProxyConnection
from harness.programs.boxes.switch import Switch
from nemesis.backend_interface import Evidence, LinkRule
from nemesis.faults import Fault, fault_params
from nemesis.faults.messages import CLIENTS
from nemesis.plan import SECOND
from paxos_impl.ipc.seq_queue import SeqQueue

NODES = {"10.77.0.1": 0, "10.77.0.2": 1}
N1, N2 = NODES


class Network:
    """A running switch, and the device by which packets come and go."""

    def __init__(self) -> None:
        self._now_ns = SECOND
        near, far = SeqQueue.pair()
        self.line = ProxyConnection(near)
        self.device, far_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        far_end.setblocking(False)
        self.detours: list[bool] = []
        self.cut: list[str] = []
        switch = Switch(far, far_end.detach(), 1, NODES, self.detours.append, self.cut.append)
        self.thread = threading.Thread(target=switch.run)
        self.thread.start()

    def monotonic_ns(self) -> int:
        return self._now_ns

    def send(self, source: str, target: str, *texts: str) -> None:
        for text in texts:
            self.device.send(packet(source, target) + text.encode())

    def arrives(self) -> list[str]:
        """Advance the switch's clock by a second, and return all packets that have come out."""
        self._finish_round()
        self._now_ns += SECOND
        self._finish_round()
        texts: list[str] = []
        while select.select([self.device], [], [], 0)[0]:
            texts.append(self.device.recv(65536)[20:].decode())
        return texts

    def _finish_round(self) -> None:
        """The switch may answer one command before it handles waiting packets, but not two."""
        for _ in range(2):
            self.line.call("counters")

    def close(self) -> None:
        self.line.queue.close()
        self.thread.join()
        self.device.close()

    def fault(self, kind: str, source: int, target: int, **params: Any) -> None:
        rule = LinkRule(0, kind, source, target, fault_params(Fault(kind, at_ns=0, params=params)))
        assert self.line.call("add_links", [rule]) == {"links": 1}

    def heal(self) -> Evidence:
        evidence: Evidence = self.line.call("remove_links", 0)
        return evidence


def packet(source: str, target: str) -> bytes:
    return b"\x45" + bytes(11) + socket.inet_aton(source) + socket.inet_aton(target)


@pytest.fixture
def network(monkeypatch: pytest.MonkeyPatch) -> Iterator[Network]:
    network = Network()
    clock = SimpleNamespace(monotonic_ns=network.monotonic_ns, monotonic=time.monotonic)
    monkeypatch.setattr("harness.programs.boxes.switch.time", clock)
    monkeypatch.setattr("harness.backends.link_proxy.time", clock)
    assert network.line.call("counters")["packets_in_detour"] == 0
    yield network
    network.close()


def test_packets_pass_the_switch_only_during_a_link_fault(network: Network) -> None:
    network.fault("drop", 0, 1, probability=0.0)
    assert network.detours == [True]
    network.send(N1, N2, "between nodes")
    network.send(N2, CLIENTS_ADDRESS, "to clients")
    network.send(N2, "10.77.0.77", "to nobody")
    assert network.arrives() == ["between nodes", "to clients"]
    assert network.line.call("counters")["packets_in_detour"] == 2
    network.heal()
    assert network.detours == [True, False]


@pytest.mark.parametrize(
    ("kind", "params", "arrived", "counted"),
    [
        ("partition", {}, [], {"dropped": 3}),
        ("drop", {"probability": 1.0, "limit": 2}, ["3"], {"dropped": 2}),
        ("delay", {"delay_ns": 20_000_000, "jitter_ns": 0}, ["1", "2", "3"], {"delayed": 3}),
        ("duplicate", {"probability": 1.0, "jitter_ns": 0, "limit": 1}, ["1", "1", "2", "3"], {"duplicated": 1}),
        ("reorder", {"probability": 1.0, "jitter_ns": 900_000_000, "limit": 1}, ["2", "3", "1"], {"reordered": 1}),
        ("throttle", {"per_second": 1, "queue_ns": 0}, ["1"], {"throttled": 0, "dropped": 2}),
    ],
)
def test_each_link_fault_acts_on_packets_one_way(
    network: Network, kind: str, params: dict[str, Any], arrived: list[str], counted: dict[str, int]
) -> None:
    network.fault(kind, 0, 1, **params)
    network.send(N1, N2, "1", "2", "3")
    assert network.arrives() == arrived
    network.send(N2, N1, "back")
    assert network.arrives() == ["back"]
    evidence = network.heal()
    assert evidence.items() >= {"messages": 3, **counted}.items()
    network.send(N1, N2, "healed")
    assert network.arrives() == ["healed"]


def test_all_clients_share_one_link_endpoint(network: Network) -> None:
    network.fault("partition", CLIENTS, 1)
    network.send(CLIENTS_ADDRESS, N2, "lost")
    network.send(CLIENTS_ADDRESS, N1, "through")
    assert network.arrives() == ["through"]


def test_disconnect_request_returns_only_after_the_machine_is_disconnected(network: Network) -> None:
    network.line.call("cut_cables", [N2])
    assert network.cut == [N2]
