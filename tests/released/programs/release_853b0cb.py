"""Written against release 853b0cb, where it also passes. Never update it."""

from pathlib import Path

from harness.checkers.formats.files import read_history
from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.models import Register
from harness.search.campaign import RunRow
from harness.systems.system import System
from harness.workloads.workload import Request, Workload
from harness.worlds.process_world import WorldError
from nemesis.conductor import Conductor
from nemesis.faults.fault import Kind
from nemesis.patient_conductor import PatientConductor


class MyStore(System):
    def command(self, node, cluster):
        return ["my-store", f"--data={node.folder}"]

    def connect(self, node, cluster):
        raise WorldError("no client")


class Votes(Workload):
    name = "votes"
    needs = ("add", "members")
    model = "set"

    def next(self, client):
        return Request("members", "votes", recorded="read")


Path("history.edn").write_text(
    "{:type :invoke, :f :write, :value 1, :process 0}\n{:type :ok, :f :write, :value 1, :process 0}\n"
    "{:type :invoke, :f :read, :value nil, :process 1}\n{:type :ok, :f :read, :value 2, :process 1}\n"
)
assert check(read_history("history.edn"), Register()).legal is False

assert MyStore().nodes == 3
assert issubclass(PatientConductor, Conductor) and isinstance(Kind, type)
assert RunRow("portfolio", 1, "", "", 0, 0, 0, "", "collapsed", 1, {"kill leader": 1}).cells == {"kill leader": 1}
