"""Settings: what a user of the library can tune, and the agents' configuration that follows from it."""

import dataclasses

from paxos_impl import defaults
from paxos_impl.errors import SetupError
from paxos_impl.extensions.reads import BY_INDEX, IN_LOG
from paxos_impl.runtime.config import Config

NODES_MAX = 15
_KEPT_INTERVALS = 5
"""A node that has missed more snapshots than this installs one, instead of copying the log."""
_ROLES = ("proposer", "acceptor", "learner")


@dataclasses.dataclass(frozen=True)
class Settings:
    """Give every node of a cluster the same settings."""

    election_timeout_s: float = defaults.REAL_ELECTION_TIMEOUT_NS / 1e9
    """A leader that is silent for this long is replaced. Slow links, disks and commands lengthen the wait."""
    heartbeat_s: float = defaults.REAL_HEARTBEAT_NS / 1e9
    """The time between a leader's heartbeats. A lost proposal is sent again after about this time."""
    snapshot_every: int = 5000
    """How many slots (batches of commands) lie between two snapshots. A large state is saved less often."""
    accept_replay: str = ""
    """The checksum that a refusal to start has named. That code may then give stored commands another outcome."""

    def __post_init__(self) -> None:
        if not 0 < self.heartbeat_s <= self.election_timeout_s / 2:
            raise SetupError(
                f"heartbeat_s is {self.heartbeat_s}; it must be above 0, and at most half of "
                f"election_timeout_s ({self.election_timeout_s})"
            )
        if self.snapshot_every < 1:
            raise SetupError(f"snapshot_every is {self.snapshot_every}; it must be at least 1")

    @property
    def heartbeat_ns(self) -> int:
        return round(self.heartbeat_s * 1e9)

    @property
    def election_timeout_ns(self) -> int:
        return round(self.election_timeout_s * 1e9)

    @property
    def retransmit_ns(self) -> int:
        return self.heartbeat_ns * defaults.RETRANSMIT_NS // defaults.HEARTBEAT_NS


def make_configs(nodes: int, separate_roles: bool, settings: Settings) -> list[Config]:
    """The configuration of each agent: ``nodes`` replicas, or that many of each role. Raises SetupError."""
    if type(nodes) is not int or not 1 <= nodes <= NODES_MAX:
        raise SetupError(f"a cluster has 1 to {NODES_MAX} nodes, not {nodes!r}")
    kinds = _ROLES if separate_roles else ("replica",)
    roles = [role for role in kinds for _ in range(nodes)]

    def playing(wanted: str) -> tuple[int, ...]:
        return tuple(agent for agent, role in enumerate(roles) if role in (wanted, "replica"))

    return [
        Config(
            node=agent,
            role=role,
            names=tuple(f"{kind[0]}{number}" for kind in kinds for number in range(nodes)),
            proposers=playing("proposer"),
            acceptors=playing("acceptor"),
            learners=playing("learner"),
            collapsed=not separate_roles,
            heartbeat_ns=settings.heartbeat_ns,
            election_timeout_ns=settings.election_timeout_ns,
            retransmit_ns=settings.retransmit_ns,
            snapshot_every=settings.snapshot_every,
            keep_slots=min(defaults.KEEP_SLOTS, _KEPT_INTERVALS * settings.snapshot_every),
            by_decree=not separate_roles,
            reads=IN_LOG if separate_roles else BY_INDEX,
            founded=True,
            adaptive=True,
        )
        for agent, role in enumerate(roles)
    ]
