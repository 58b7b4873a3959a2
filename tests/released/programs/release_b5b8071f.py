"""Written against the manual of release b5b8071f, where it also passes. Never update it."""

from harness import Consensus, Fault
from nemesis.plan import decode_plan, encode_plan


class SizedPaxos(Consensus):
    nodes = 3
    cluster_sizes = (3, 5)
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return ["my-paxos", node.ordinal]


assert SizedPaxos().cluster_sizes == (3, 5)
assert Fault("pause", "step:proposer", trigger="step:vote", episode=2, stage=1).episode == 2

written = b"""{
    "pace": {"takeover_ns": 800000000, "reaction_ns": 2000000, "removal": "partition"},
    "workload": {"slows_down": 0.5},
    "virtual": {"poll_ns": 50000000, "max_calls": 40000, "outlasts_episodes": true}
}"""
plan = decode_plan(encode_plan(decode_plan(written)))
assert plan.pace.removal == "partition" and plan.pace.reaction_ns == 2_000_000
assert plan.workload.slows_down == 0.5
assert plan.virtual.poll_ns and plan.virtual.max_calls and plan.virtual.outlasts_episodes
