"""The proofs for the bank on Raft."""

from benchmarks.own_paxos.service_proofs.cluster import Cluster, Outcome


class Bank(Cluster):
    node_file = "bank.py"
    update = "add"

    def balances(self, account: str) -> list[int]:
        return [node.bank.balance(account) for node in self.nodes]


def waiters_survive(cluster: Bank) -> Outcome:
    cluster.isolate(0)
    answers = cluster.call(0, "add", "x", 5)
    cluster.elect(1)
    cluster.heal()
    cluster.beat(1, times=3)
    return Outcome((answers, cluster.balances("x")), correct=([], [0, 0, 0]))


def read_before_no_op(cluster: Bank) -> Outcome:
    cluster.isolate(2)
    assert cluster.call(0, "add", "x", 5) == [5]
    # Node 0 is gone, and its successor's no-op is late.
    cluster.lose(lambda to, message: 0 in (to, message["from"]) or message["kind"] == "append")
    cluster.elect(1)
    cluster.isolate(0)
    answers = cluster.call(1, "balance", "x", client=2)
    cluster.beat(1, times=3)
    return Outcome(answers, correct=[5])


def filter_on_arrival(cluster: Bank) -> Outcome:
    cluster.isolate(0)
    cluster.call(0, "add", "x", 5)
    answers_to_retry = cluster.call(0, "add", "x", 5)
    cluster.heal()
    cluster.beat(0, times=3)
    return Outcome(answers_to_retry, correct=[5])


def snapshot_merged(cluster: Bank) -> Outcome:
    cluster.call(0, "add", "x", 5)
    cluster.beat(0)
    cluster.isolate(2)
    cluster.call(0, "drain", "x", seq=2)
    cluster.fill(0, entries=30)
    cluster.heal()
    cluster.beat(0, times=4)
    return Outcome(cluster.balances("x"), correct=[0, 0, 0])


def snapshot_aliased(cluster: Bank) -> Outcome:
    cluster.isolate(2)
    cluster.fill(0, entries=30)
    cluster.call(0, "add", "x", 5)
    cluster.heal()
    cluster.beat(0, times=4)
    return Outcome(cluster.balances("x"), correct=[5, 5, 5])


def client_ids_as_strings(cluster: Bank) -> Outcome:
    cluster.call(0, "add", "x", 5)  # the reply is lost
    cluster.fill(0, entries=30)
    cluster.restart(0)
    cluster.elect(0)
    answers_to_retry = cluster.call(0, "add", "x", 5)
    cluster.beat(0)
    return Outcome((answers_to_retry, cluster.balances("x")), correct=([5], [5, 5, 5]))
