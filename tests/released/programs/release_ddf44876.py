"""Written against the manual of release ddf44876, where it also passes. Never update it."""

from harness import Consensus
from nemesis.plan import decode_plan, encode_plan


class TypedPaxos(Consensus):
    roles = {"acceptor": 3, "proposer": 2}  # noqa: RUF012
    client_roles = ("proposer",)
    restarts = ("acceptor",)
    max_down = 1
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"
    promised = r"promised (?P<instance>\d+) (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return ["my-paxos", node.role, node.ordinal]

    def submit_line(self, value, node, cluster):
        return f"propose {value}"


assert callable(Consensus.submit_line) and not Consensus.max_down
assert TypedPaxos().submit_line("1000001", None, None) == "propose 1000001"

written = b"""{
    "spares_helpers": true,
    "workload": {"keeps_rate": true, "offers_again": true},
    "cluster": {"shared_unix_sockets": true},
    "virtual": {"late_threads": true, "ready_loops": true}
}"""
plan = decode_plan(encode_plan(decode_plan(written)))
assert plan.spares_helpers and plan.workload.keeps_rate and plan.workload.offers_again
assert plan.cluster.shared_unix_sockets and plan.virtual.late_threads and plan.virtual.ready_loops
