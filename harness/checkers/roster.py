"""The nodes of a run, derived from its plan: agent ids, names, voters, learners.

An *agent* is a node. Ids run from 0 over the replicas (``r0``, …) or, with separate roles, over the proposers (``p0``,
…), acceptors (``a0``, …) and learners (``l0``, …). Record files use these names. A ballot's node is its proposer's id.
"""

import msgspec

from harness.record.rows import CLIENT_SERIAL_BITS
from nemesis.plan import Cluster, members


class Roster(msgspec.Struct, frozen=True):
    names: tuple[str, ...]
    """Name of each agent; its id is the position."""
    voters: frozenset[int]
    """The initial voters. If each node has all roles (co-located roles), the membership may change during the run."""
    learners: frozenset[int]
    proposers: frozenset[int]

    @property
    def quorum(self) -> int:
        """The number of votes that choose a value."""
        return len(self.voters) // 2 + 1

    @property
    def learner_names(self) -> tuple[str, ...]:
        return tuple(self.names[learner] for learner in sorted(self.learners))


def roster_of(cluster: Cluster) -> Roster:
    names = tuple(name for name, _ in members(cluster))
    if cluster.deployment != "classic":
        everyone = frozenset(range(len(names)))
        return Roster(names, frozenset(range(cluster.nodes)), everyone, everyone)
    first_acceptor = cluster.proposers
    first_learner = cluster.proposers + cluster.acceptors
    return Roster(
        names,
        voters=frozenset(range(first_acceptor, first_learner)),
        learners=frozenset(range(first_learner, len(names))),
        proposers=frozenset(range(first_acceptor)),
    )


def client_of(process: int) -> int:
    """The logical client behind a process number of the history.

    A client whose operation ended in ``info`` continues under a new process number, ``address << 32 | serial``. Small
    numbers, as other tools write them, are their own client.
    """
    return process >> CLIENT_SERIAL_BITS or process
