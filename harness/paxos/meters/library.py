"""Checks the built-in Paxos as a library, whose cluster, router, TCP server and client no plan runs.

A run injects a few faults under load, and waits until every timeout that they have started has expired. Then each majority
must serve, and no socket may be left over. Last, the cluster restarts, and must hold what the clients were told.
"""

import os
import signal
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from random import Random
from typing import Any

import paxos_impl
from harness.paxos.meters import requests
from harness.paxos.meters.journal import Journal, first_contradiction
from harness.paxos.meters.proxy import CALLER, LISTENER, Stall
from harness.paxos.meters.requests import Checked, CheckLibrary
from harness.paxos.meters.tcp_cluster import NODES, TcpCluster

TIMEOUT_S = 10.0
"""A majority that can communicate must answer within this time."""
SHORT_TIMEOUTS_S = (0.3, 1.0, 3.0)
"""During faults, so that clients give up too."""
LONGEST_TIMER_S = 2.5
"""Longer than the library's timeouts. Faults last up to this long, and a cluster that has recovered is watched for as long."""
MAX_FAULTS = 3
BURST = 24
PAUSE_S = 0.15
"""Between two bursts of commands."""
PADDING_BYTES = (0, 0, 0, 10, 10, 1000, 1000, 60_000)
"""Large commands fill the buffers of queues and sockets."""
SPARE_SOCKETS = len(NODES) - 1
"""When a server's sockets are first counted, it may not have met its peers yet."""


class _Broken(Exception):
    """Its arguments are the rule and the sentence."""


def check(request: CheckLibrary) -> Checked:
    run = _Run(request)
    try:
        run.run()
    except paxos_impl.NodeFailed as error:
        rule, sentence = "crash/library", str(error)
    except _Broken as broken:
        rule, sentence = broken.args
    else:
        return Checked()
    return Checked(rule, f"{sentence}. Faults: {'; '.join(run.faults) or 'none'}")


class _Run:
    def __init__(self, request: CheckLibrary) -> None:
        self._request = request
        self._dice = Random(request.seed)
        self._load_dice = Random(request.seed)
        """The number of bursts depends on the machine, and must not affect the faults."""
        self._results: dict[int, object] = {}
        self._cluster: Any = None
        self.faults: list[str] = []

    def run(self) -> None:
        """Raises _Broken or NodeFailed."""
        request = self._request
        host: Any = partial(TcpCluster, proxy_seed=request.seed) if request.over_tcp else paxos_impl.Cluster
        settings = paxos_impl.Settings(snapshot_every=self._dice.choice((10, 10, 1000)))
        start = partial(host, Journal, directory=tempfile.mkdtemp(dir=request.store), settings=settings)
        with start() as self._cluster:
            self._must_serve("at the start")
            sockets = self._cluster.sockets() if request.over_tcp else {}
            self._inject_faults()
            self._must_serve("after the faults")
            if request.over_tcp:
                self._must_stay_connected()
                self._must_close_sockets(sockets)
        with start() as self._cluster, closing(self._cluster.client(TIMEOUT_S)) as client:
            ((_, entries),) = client.call_many([("read",)])
        if isinstance(entries, Exception):
            raise _Broken("liveness/library", f"after a restart of all nodes, {entries}")
        if contradiction := first_contradiction(self._results, list(entries)):
            raise _Broken("library/wrong-result", contradiction)

    # -- load

    def _burst(self, client: Any, size: int = BURST, midway: Callable[[], None] = lambda: None) -> list[object]:
        """Append, and call ``midway`` while commands are under way. Returns the results."""
        first = len(self._results)
        entries = range(first, first + size)
        commands = [("append", entry, bytes(self._load_dice.choice(PADDING_BYTES))) for entry in entries]
        for finished, (index, result) in enumerate(client.call_many(commands, at_once=max(1, size * 2 // 3))):
            self._results[first + index] = result
            if finished == 0:
                midway()
        return [self._results.get(entry, "nothing") for entry in entries]

    def _load(self, client: Any, duration_s: float) -> None:
        until_s = time.monotonic() + duration_s
        while time.monotonic() < until_s:
            self._burst(client, self._load_dice.choice((1, 3, BURST)))
            time.sleep(PAUSE_S)

    # -- faults

    def _inject_faults(self) -> None:
        """The requested fault comes last, so that no other one repairs what it has broken."""
        dice = self._dice
        kinds = requests.TCP_FAULTS if self._request.over_tcp else requests.NODE_FAULTS
        with closing(self._cluster.client(dice.choice(SHORT_TIMEOUTS_S))) as client:
            self._burst(client)
            for kind in (*dice.choices(kinds, k=dice.randrange(MAX_FAULTS)), self._request.fault):
                node = dice.choice(NODES)
                duration_s = dice.choice((0.2, 0.4, 1.0)) * LONGEST_TIMER_S
                if kind == requests.OUTAGE and kind == self._request.fault:
                    duration_s = LONGEST_TIMER_S
                self._burst(client, midway=partial(self._begin, kind, node, duration_s))
                self._load(client, duration_s)
                if kind == requests.KILL:
                    self._cluster.restart(node)
                elif kind == requests.PAUSE:
                    self._signal(node, signal.SIGCONT)

    def _begin(self, kind: str, node: str, duration_s: float) -> None:
        cluster = self._cluster
        is_of_node = kind in (*requests.NODE_FAULTS, requests.REBOOT)
        self.faults.append(f"{kind} ({node})" if is_of_node else kind)
        share = self._dice.choice((1.0, 1.0, 0.6))
        stalls = {
            requests.CALLER_NOTICES: Stall(share=share, closed_ends=(CALLER,)),
            requests.LISTENER_NOTICES: Stall(share=share, closed_ends=(LISTENER,)),
            requests.BOTH_NOTICE: Stall(share=share, closed_ends=(CALLER, LISTENER)),
            requests.NOBODY_NOTICES: Stall(share=share),
            requests.LATE_DATA: Stall(duration_s, share, closed_ends=(self._dice.choice((CALLER, LISTENER)),)),
            requests.OUTAGE: Stall(outage_s=duration_s),
            requests.REBOOT: Stall(),
        }
        if kind in stalls:
            cluster.proxy.stall(stalls[kind])
        if kind == requests.KILL:
            cluster.kill(node)
        elif kind == requests.PAUSE:
            self._signal(node, signal.SIGSTOP)
        elif kind in (requests.RESTART, requests.REBOOT):
            cluster.restart(node)
        if kind == requests.REBOOT:  # however slow the start is, the old data must come after it
            cluster.wait_until_listening(node, TIMEOUT_S)
            cluster.proxy.release(duration_s)

    def _signal(self, node: str, number: signal.Signals) -> None:
        process = self._cluster.processes[node]
        if process.is_alive():
            os.kill(process.pid, number)

    # -- checks

    def _must_serve(self, when: str) -> None:
        with closing(self._cluster.client(TIMEOUT_S)) as client:
            for result in self._burst(client, size=2):
                if isinstance(result, Exception):
                    raise _Broken("liveness/library", f"{when}, {result}")

    def _must_stay_connected(self) -> None:
        """A third node hides a dead connection between two. It is paused, because a restart would renew its connections."""
        with closing(self._cluster.client(TIMEOUT_S)) as client:
            self._load(client, LONGEST_TIMER_S)
        for node in NODES:
            self._signal(node, signal.SIGSTOP)
            self._must_serve(f"well after the faults, with only {node} paused")
            self._signal(node, signal.SIGCONT)

    def _must_close_sockets(self, at_start: dict[str, int]) -> None:
        self._cluster.proxy.close_stalled()
        until_s = time.monotonic() + TIMEOUT_S
        for node in NODES:
            while (now := self._cluster.sockets()[node]) > at_start[node] + SPARE_SOCKETS:
                if time.monotonic() > until_s:
                    sentence = f"{node} had {at_start[node]} sockets at the start, and keeps {now} without any client"
                    raise _Broken("library/leak", sentence)
                time.sleep(PAUSE_S)
