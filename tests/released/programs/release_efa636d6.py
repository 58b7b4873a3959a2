"""Written against the manual of release efa636d6, where it also passes. Never update it."""

from harness import Consensus, Service
from nemesis.plan import decode_plan, encode_plan


class MyPaxos(Consensus):
    nodes = 3
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return ["my-paxos", node.ordinal]


assert MyPaxos.lossy_links and MyPaxos.busy_waits and MyPaxos.shared_localhost
assert not MyPaxos.restarts and not MyPaxos.single_decree and not MyPaxos.skips_instances
assert Service("worker", restart="on-failure", max_restarts=2, stop_grace_s=1).max_restarts == 2

written = b'{"cluster": {"shared_localhost": true}, "virtual": {"multicast": true, "busy_waits": true}}'
plan = decode_plan(encode_plan(decode_plan(written)))
assert plan.cluster.shared_localhost and plan.virtual.multicast and plan.virtual.busy_waits
