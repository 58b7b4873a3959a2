"""Write throughput of the built-in Paxos, etcd and PySyncObj with logs on disk, measured alternately in one run."""

from benchmarks.contests import PAIRS, Contest, Say, measure
from benchmarks.measure import Report
from benchmarks.peers.etcd import Etcd
from benchmarks.peers.library import PaxosLibrary
from benchmarks.peers.pysyncobj_cluster import PySyncObjCluster

CONTESTS = (Contest("Logs on disk", (PaxosLibrary(), Etcd(), PySyncObjCluster()), "disk", (1, 64), samples=PAIRS),)


def report(quick: bool, say: Say) -> Report:
    return measure(CONTESTS, quick, say)
