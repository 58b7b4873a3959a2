"""The proofs for the store on a Multi-Paxos with leases."""

import json
import runpy

from benchmarks.own_paxos.service_proofs.cluster import Cluster, Message, Outcome


class Leases(Cluster):
    node_file = "paxos.py"
    update = "write"

    def client_id(self, number: int) -> str:
        return f"c{number}"

    def values(self, key: str) -> list[object]:
        return [node.store.data.get(key) for node in self.nodes]


class _Socket:
    """Connects the real client to the cluster. Each reply arrives ``copies`` times."""

    def __init__(self, cluster: Leases) -> None:
        self.copies = 1
        self._cluster = cluster
        self._replies: list[str] = []

    def settimeout(self, seconds: float) -> None:
        pass

    def sendto(self, data: bytes, address: tuple[int, int]) -> None:
        node, _ = address
        self._cluster.nodes[node].request(json.loads(data), self._reply)
        self._cluster.deliver()

    def recv(self, size: int) -> str:
        return self._replies.pop(0)

    def _reply(self, answer: Message) -> None:
        self._replies += [json.dumps(answer)] * self.copies


def lease_from_arrival(cluster: Leases) -> Outcome:
    cluster.call(0, "write", "x", "old")
    cluster.lose(lambda to, message: to == 0)
    cluster.beat(0)
    late_grants = list(cluster.lost)
    cluster.isolate(0)
    cluster.elect(1)
    assert cluster.call(1, "write", "x", "new", seq=2) == [True]
    for grant in late_grants:
        cluster.nodes[0].receive(grant)
    return Outcome(cluster.call(0, "read", "x", client=2), correct=[])


def grant_forgotten(cluster: Leases) -> Outcome:
    cluster.call(0, "write", "x", "old")
    cluster.isolate(2)
    cluster.beat(0, times=12)  # until the grant of node 2 has expired
    cluster.isolate(0)
    cluster.restart(1)
    cluster.elect(2)
    assert cluster.call(2, "write", "x", "new", seq=2) == [True]
    return Outcome(cluster.call(0, "read", "x", client=2), correct=[])


def losing_vote_replayed(cluster: Leases) -> Outcome:
    cluster.isolate(0)
    cluster.call(0, "write", "x", "loser")
    cluster.elect(1)
    assert cluster.call(1, "write", "x", "winner", client=2) == [True]
    cluster.heal()
    cluster.beat(1, times=2)
    cluster.restart(0)
    cluster.beat(1, times=2)
    return Outcome(cluster.values("x"), correct=["winner"] * 3)


def chunks_mixed(cluster: Leases) -> Outcome:
    cluster.isolate(2)
    cluster.call(0, "write", "x", "old")
    cluster.fill(0, entries=29)
    cluster.lose(lambda to, message: message["kind"] == "chunk" and message["number"] == 0)
    cluster.beat(0)
    cluster.isolate(2)
    cluster.call(0, "write", "x", "new", seq=2)
    cluster.fill(0, entries=29)
    cluster.heal()
    cluster.beat(0, times=3)
    return Outcome(cluster.values("x"), correct=["new"] * 3)


def any_reply_taken(cluster: Leases) -> Outcome:
    socket = _Socket(cluster)
    client_class = runpy.run_path(str(cluster.folder / "client.py"))["Client"]
    client = client_class([0, 1, 2], sock=socket)
    client.write("x", "old")
    socket.copies = 2
    client.read("x")
    socket.copies = 1
    cluster.call(0, "write", "x", "new", client=2)
    return Outcome(client.read("x"), correct="new")


def old_request_reapplied(cluster: Leases) -> Outcome:
    cluster.call(0, "write", "x", "old")
    cluster.call(0, "write", "x", "new", seq=2)
    cluster.call(0, "write", "x", "old")  # a late copy
    return Outcome(cluster.call(0, "read", "x", client=2), correct=["new"])
