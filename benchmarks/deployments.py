"""Rough write throughput of the built-in Paxos under the harness, with logs in memory, and with separate roles."""

from benchmarks.contests import Contest, Say, measure
from benchmarks.measure import Report
from benchmarks.peers.built_in import BuiltInPaxos
from benchmarks.peers.library import PaxosLibrary
from benchmarks.peers.paxos_package import PaxosPackage
from benchmarks.peers.pysyncobj_cluster import PySyncObjCluster

SEPARATE_ROLES = (BuiltInPaxos("classic"), BuiltInPaxos("classic", batch=1), PaxosPackage())
CONTESTS = (
    Contest("Logs in memory", (PaxosLibrary(), BuiltInPaxos(), PySyncObjCluster()), "memory", (1, 16, 64)),
    Contest("Logs on disk", (PaxosLibrary(), BuiltInPaxos()), "disk", (1, 16, 64)),
    Contest("Separate roles, logs in memory", SEPARATE_ROLES, "memory", (64,)),
)


def report(quick: bool, say: Say) -> Report:
    return measure(CONTESTS, quick, say)
