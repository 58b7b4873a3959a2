"""The PyPI package ``paxos`` 0.1: a demonstration of Paxos in Python, with one process per role.

Its clients cannot wait for replies, so all requests are sent at once and timed until a learner has learned them all.
Each request is one Paxos instance. It keeps nothing on disk, and may hang, so its time is bounded.
"""

import importlib.util
import select
import sys
from pathlib import Path

import msgspec

from benchmarks.children import Children
from benchmarks.measure import Load, Outcome
from benchmarks.peers import PeerFailed

REQUESTS_PER_S = 1000
"""The approximate rate of this package, used to choose the number of requests."""
BOUND_S = 20.0


class PaxosPackage:
    name = "paxos 0.1"

    def missing(self) -> str:
        if importlib.util.find_spec("paxos"):
            return ""
        return f"{sys.executable} -m pip install paxos==0.1"

    def remark(self, load: Load) -> str:
        return "paxos 0.1: open loop, all requests sent at once; one command per instance, no batching"

    def measure(self, load: Load, directory: Path) -> Outcome:
        requests = max(100, int(load.seconds * REQUESTS_PER_S))
        log = directory / "paxos.log"
        with Children() as children:
            process = children.start_module("benchmarks.peers.paxos_package_run", str(requests), log=log)
            assert process.stdout is not None
            bound_s = BOUND_S + 5 * load.seconds
            ready, _, _ = select.select([process.stdout], [], [], bound_s)
            line = process.stdout.readline() if ready else ""
        if not line:
            why = "ended without a result" if ready else f"hung for {bound_s:g} s"
            raise PeerFailed(f"paxos 0.1 {why}: {log.read_text()[-500:]}")
        return msgspec.json.decode(line, type=Outcome)
