"""Describes the parts of an episode, so that the composer can tell which of them fit together.

If a stimulus takes a minority of the nodes down, another lasting outage would lose the quorum. So that stimulus has the
*trait* ``MINORITY_DOWN``, which the other parts can look for. Parts never name each other.
"""

from dataclasses import KW_ONLY, dataclass
from enum import StrEnum

from nemesis.search_memory.kinds import CRASHES, DESTRUCTIVE, ERRORS, OUTAGES, STALL, WITHHOLD


class Trait(StrEnum):
    FAULTLESS = "faultless"
    """Nothing goes wrong before the strike."""
    PERIODIC = "periodic"
    """It waits for periodic work. A strike ends the wait, so only episodes without one show all the sites."""
    FILLS_LOG = "fills log"
    """Its writes cause that work."""
    INTRICATE = "intricate"
    """It is a complete test, which a strike would mostly disturb."""
    DEPOSES = "deposes"
    """Its first outage lasts until the leader is replaced, and so measures the failover time."""
    OPERATOR = "operator"
    """It is a request by an operator."""
    OFTEN_IDLE = "often idle"
    """It reaches its sites only if there is something to undo."""
    RETRIED = "retried"
    """The system starts the work again after an interruption."""
    REBUILDS_STATE = "rebuilds state"
    """The subject may get its state from a snapshot, instead of from the log."""
    MINORITY_DOWN = "minority down"
    """Nodes are unavailable, so that another lasting outage would lose the quorum."""
    LAGGING = "lagging"
    """``Cluster.minority`` misses all writes until the strike."""
    UNSTRUCK = "unstruck"
    """The episode has no strike."""
    UNDISTURBED = "undisturbed"
    """It shows what its stimulus does alone."""
    PLAIN = "plain"
    """It has no optional parts, which cost time and may spoil its test."""
    SWEPT = "swept"
    """It tests a state transfer, which must therefore happen."""
    SURVEYS = "surveys"
    """It learns the steps of a route for the table."""
    FILLS_TABLE = "fills table"
    """It strikes cells of the table, whose checks restart the nodes later."""
    STAYS_UP = "stays up"
    """The subject keeps running, with its memory and its clients, until it has caught up."""
    SELF_CONTAINED = "self-contained"
    """It is a complete test, so no other fault may come before the recovery."""
    PRECISE = "precise"
    """The strike waits for particular steps, from which other faults could keep the node."""
    INTERRUPTS = "interrupts"
    """The strike cuts short work that needs a healthy cluster to begin."""
    REPEATED = "repeated"
    """The strike hits the same node several times."""
    DURABILITY = "durability"
    """This may be the only crash at a file site, so it must expose lost data."""
    AT_REST = "at rest"
    """No write may be in flight when the periodic work begins."""
    FOLLOWED = "followed"
    """More faults follow the strike, which must therefore hit one node and end soon."""
    CHECKS_FIRST = "checks first"
    """The system is verified before any further fault, which might cure what the strike has broken."""
    RESTARTS = "restarts"
    """The struck node crashes shortly after the strike."""
    RELIES = "relies"
    """Right after the strike, the cluster depends on the struck node."""
    NEW_QUORUM = "new quorum"
    """After the strike, other nodes form the quorum than before."""
    SOLE_WITNESS = "sole witness"
    """The strike shows something only if a minority has missed the writes before it."""
    RACES = "races"
    """Threads are interleaved in place of a strike."""

    # The class of the strike's fault kind.
    CRASH = "crash"
    OUTAGE = "outage"
    ERROR = "I/O error"
    STALL = "stall"
    OLD_MESSAGES = "old messages"
    DISTURBANCE = "disturbance"

    # Traits of the system and the run.
    NO_SURGES = "no surges"
    COMPACTS_ON_REQUEST = "compacts on request"
    REMOVES_MEMBERS = "removes members"
    THREADS = "threads"
    ONE_PROCESSOR = "one processor"
    """Source lines are known, but this run cannot stall a thread at one while others go on."""
    NO_FAILOVER = "no failover"
    UNREPLICATED = "unreplicated"
    """Only one node stores anything, as when web servers share a database."""
    APPLICATION = "application"
    """Trusted services keep the state."""
    ELECTIONS_VISIBLE = "elections visible"
    SPARE_NODES = "spare nodes"
    RELIABLE_LINKS = "reliable links"
    """The system rules out connections that go silent."""
    ALONE = "alone"
    """The cluster has one member."""
    SHRUNK = "shrunk"
    """Removals have left too few members to replace a leader."""
    WATCHED = "watched"
    """Clients keep streams open."""
    LEASED = "leased"
    """Clients hold leases."""
    SPECIFIED = "specified"
    """Clients call the operations of a specification."""
    JUST_BOOTED = "just booted"
    """A power cut can still lose the files of the cluster's first start."""


def class_of(kind: str) -> Trait:
    if kind in (*CRASHES, *DESTRUCTIVE):
        return Trait.CRASH
    if kind in OUTAGES:
        return Trait.OUTAGE
    if kind in ERRORS:
        return Trait.ERROR
    if kind == WITHHOLD:
        return Trait.OLD_MESSAGES
    return Trait.STALL if kind == STALL else Trait.DISTURBANCE


@dataclass(frozen=True)
class Part[Build]:
    """One option for an episode's stimulus, strike, follow-up or background, and when to choose it."""

    build: Build
    """The function that writes its faults."""
    _: KW_ONLY
    favoured: bool = False
    """Whether it always gets a larger share (``turns.py``)."""
    needs: tuple[str, ...] = ()
    """One of these fault kinds must be enabled."""
    needs_all: tuple[str, ...] = ()
    min_nodes: int = 1
    traits: tuple[Trait, ...] = ()
    requires: Trait | None = None
    """A trait that the system, or a part that is already chosen, must have."""
    unless: tuple[Trait, ...] = ()
    """Any of these traits rules it out."""
    suits: tuple[Trait, ...] = ()
    """Any of these traits makes it favoured."""

    def fits(self, traits: frozenset[str]) -> bool:
        return traits.isdisjoint(self.unless) and (self.requires is None or self.requires in traits)

    def is_favoured(self, traits: frozenset[str]) -> bool:
        return self.favoured or not traits.isdisjoint(self.suits)
