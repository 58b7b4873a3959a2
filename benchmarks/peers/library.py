"""The built-in Paxos as its users run it: three servers and a client, over TCP on this machine."""

import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import patch

from benchmarks.children import Children
from benchmarks.measure import KEYS, VALUE_BYTES, WARM_UP_S, Load, Outcome, outcome
from benchmarks.peers import PeerFailed, free_ports
from harness.backends.memory import memory_directory
from paxos_impl import CallError, Client, connect

NODES = 3
START_S = 20.0
TIMEOUTS = ("--election-timeout-s=0.5", "--heartbeat-s=0.1")
"""Similar to the defaults of the other systems."""


class PaxosLibrary:
    name = "built-in, TCP"
    machine: tuple[str, ...] = ()
    """The argument that names the class; none for the key-value store."""

    def command(self, number: int) -> tuple[Any, ...]:
        return "write", f"key{number % KEYS}", str(number).ljust(VALUE_BYTES, ".")

    def missing(self) -> str:
        return ""

    def remark(self, load: Load) -> str:
        return "built-in, TCP: `python -m paxos_impl` with the key-value store; clients in a separate process"

    def measure(self, load: Load, directory: Path) -> Outcome:
        addresses = [f"127.0.0.1:{port}" for port in free_ports(NODES)]
        log = directory / "nodes.log"
        with ExitStack() as cleanup:
            data = cleanup.enter_context(memory_directory()) if load.place == "memory" else directory
            cleanup.enter_context(patch.dict(os.environ, PAXOS_HOME=f"{data}/home"))
            children = cleanup.enter_context(Children())
            for number, address in enumerate(addresses):
                options = [f"--address={address}", f"--addresses={','.join(addresses)}", f"--directory={data}/{number}"]
                children.start([sys.executable, "-m", "paxos_impl", *options, *TIMEOUTS, *self.machine], log)
            client = cleanup.enter_context(connect(addresses, timeout_s=START_S))
            try:
                client.call("read", "ready")
                return _closed_loop(client, load, self.command)
            except CallError as error:
                raise PeerFailed(f"{self.name}: {error}; {log.read_text()[-500:]}") from error


def _closed_loop(client: Client, load: Load, command: Callable[[int], tuple[Any, ...]]) -> Outcome:
    begin_ns = time.perf_counter_ns() + int(WARM_UP_S * 1e9)
    end_ns = begin_ns + int(load.seconds * 1e9)
    sent_ns: dict[int, int] = {}
    latencies = []

    def commands() -> Iterator[tuple[Any, ...]]:
        for number in count():
            sent_ns[number] = now_ns = time.perf_counter_ns()
            if now_ns >= end_ns:
                return
            yield command(number)

    for number, result in client.call_many(commands(), load.outstanding):
        if isinstance(result, CallError):
            raise result
        now_ns = time.perf_counter_ns()
        latency_ns = now_ns - sent_ns.pop(number)
        if begin_ns <= now_ns < end_ns:
            latencies.append(latency_ns)
    return outcome(latencies, load.seconds)
