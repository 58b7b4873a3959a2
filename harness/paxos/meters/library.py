"""Checks the built-in Paxos as a library, whose cluster, router, TCP server and client no plan runs."""

import tempfile
from functools import partial
from typing import Any

import paxos_impl
from harness.paxos.meters import files_contract
from harness.paxos.meters.proxy import BREAKS
from harness.paxos.meters.requests import Checked
from harness.paxos.meters.tcp_cluster import NODES, TcpCluster

COMMANDS_PER_ROUND = 100
TIMEOUT_S = 20.0
PADDING_BYTES = (0, 0, 10, 1000, 60_000)
"""Large commands fill the buffers of queues and sockets."""


class _Journal:
    """A state machine. The result of a command is its position."""

    def __init__(self) -> None:
        self.entries: list[int] = []

    def apply(self, operation: str, *arguments: Any) -> Any:
        if operation == "read":
            return self.entries
        entry, _padding = arguments
        self.entries.append(entry)
        return len(self.entries) - 1

    def snapshot(self) -> Any:
        return list(self.entries)

    def restore(self, snapshot: Any) -> None:
        self.entries = list(snapshot)


def check(store: str) -> Checked:
    """Append while each node is down in turn, restart the whole cluster, and read back.

    Over TCP, all connections break before each kill. So the two other nodes need a connection that they have made again.
    """
    if not hasattr(paxos_impl, "Cluster"):
        return Checked()
    if (files := files_contract.check(store)).rule:
        return files
    checked = _check_host(paxos_impl.Cluster, store)
    if checked.rule or not hasattr(paxos_impl, "serve"):
        return checked
    checked = _check_host(partial(TcpCluster, has_proxy=True), store)
    return Checked(checked.rule, f"over TCP, {checked.sentence}") if checked.rule else checked


def _check_host(host: Any, store: str) -> Checked:
    try:
        positions, entries = _append_and_read(host, tempfile.mkdtemp(dir=store))
    except paxos_impl.NodeFailed as error:
        return Checked("crash/library", str(error))
    except (paxos_impl.NotExecuted, paxos_impl.OutcomeUnknown) as error:
        return Checked("liveness/library", f"with a majority of the nodes running, {error}")
    if len(entries) == len(positions) and positions == {entry: place for place, entry in enumerate(entries)}:
        return Checked()
    sentence = f"after a restart, the {len(entries)} entries differ from the results of {len(positions)} appends"
    return Checked("library/wrong-result", sentence)


def _append_and_read(host: Any, directory: str) -> tuple[dict[int, int], list[int]]:
    settings = paxos_impl.Settings(snapshot_every=10)
    machine = type("Journal", (_Journal, paxos_impl.StateMachine), {})  # older revisions lack the base class
    positions = {}
    with host(machine, directory=directory, settings=settings) as cluster:
        client = cluster.client(TIMEOUT_S)
        for number, node in enumerate(NODES):
            entries = range(number * COMMANDS_PER_ROUND, (number + 1) * COMMANDS_PER_ROUND)
            commands = [("append", entry, bytes(PADDING_BYTES[entry % len(PADDING_BYTES)])) for entry in entries]
            for index, result in client.call_many(commands, at_once=16):
                if isinstance(result, Exception):
                    raise result
                positions[entries[index]] = result
                if index == COMMANDS_PER_ROUND // 4 and isinstance(cluster, TcpCluster) and cluster.proxy:
                    cluster.proxy.break_connections(BREAKS[number])
                if index == COMMANDS_PER_ROUND // 2:
                    cluster.kill(node)
            cluster.restart(node)
    with host(machine, directory=directory, settings=settings) as cluster:
        return positions, list(cluster.client(TIMEOUT_S).call("read"))
