"""What the search has seen and tried.

It is mostly stored as counts, so the memories of parallel runs can be added up. A *site* is a step of the program, such
as a file operation or a log line (``nemesis/triggers/sites.py``).
"""

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

import msgspec

from nemesis.search_memory.parts import class_of
from nemesis.search_memory.table.counts import Table
from nemesis.search_memory.tuning import MOST_SITES, TIMES_KEPT
from nemesis.triggers.disk_risks import risk_of
from nemesis.triggers.sites import CODE

# The contexts from which the search learns what a system does without faults, in an election and at a start.
STEADY = "steady load"
SURGE = "surge"
QUIET = "quiet period"
WITHOUT_FAULTS = (STEADY, SURGE, QUIET)
ELECTION = "election"
NODE_RESTART = "restart"
TRANSFER = "state transfer"
JOIN = "replaced member"
BASELINE = STEADY
"""The other contexts leave out the source lines of this one."""
ELSEWHERE = "other times"
"""The context of sites that were first reached while no other context applied."""


# The role of a node in an episode: the one that is acted on, the leader before it or after it, or any other.
SUBJECT = "subject"
LEADING = "leader"
SUCCESSOR = "successor"
OTHER = "other"

STALL_AND_CRASH = "stall and crash"
"""``Memory.strikes`` counts a stall at a line under this name if the node then crashes."""
LINES_KNOWN = "lines known"
"""The key that is added to ``Memory.tried`` once source lines have been observed."""
SHORTENED = "run shortened"
"""In ``Memory.tried``: how many runs have ended at ``Storm.max_unanswered``."""
EFFECTIVE = "effective strike: "
"""The prefix of the keys in ``Memory.tried`` that count the strikes of each fault kind that took effect."""
FRESH = "fresh episodes"
"""The key in ``Memory.parts`` of the totals of all episodes."""


def aftermath(kind: str) -> str:
    """The context of the sites that are reached after a strike of this kind."""
    return f"after {class_of(kind)}"


class Hits(NamedTuple):
    """How many nodes reached a site, and how often in all. Both are summed over the recordings of a context."""

    nodes: int = 0
    times: int = 0

    @property
    def per_node(self) -> float:
        return self.times / self.nodes

    def plus(self, other: Hits) -> Hits:
        return Hits(self.nodes + other.nodes, self.times + other.times)


Roles = dict[str, Hits]
Cause = tuple[tuple[str, str], ...]
"""Faults, each as its kind and its site."""


class Totals(msgspec.Struct, frozen=True):
    episodes: int = 0
    cost: int = 0
    gain: float = 0

    def plus(self, other: Totals) -> Totals:
        return Totals(self.episodes + other.episodes, self.cost + other.cost, self.gain + other.gain)


class Tally(msgspec.Struct, frozen=True, omit_defaults=True):
    tries: int = 0
    played: int = 0
    """The tries of a scenario that ran to their end. Others were avoided, or cut short by the end of a run."""
    effects: int = 0
    """The tries that did what they were meant to do."""
    cost: int = 0

    def plus(self, other: Tally) -> Tally:
        pairs = zip(msgspec.structs.astuple(self), msgspec.structs.astuple(other), strict=True)
        return Tally(*(own + added for own, added in pairs))


class Discovery(msgspec.Struct, frozen=True):
    site: str
    is_new: bool
    """False if the site was known, but not in this role."""


class EpisodeRecord(msgspec.Struct, frozen=True):
    """One line of a campaign's ``episodes.jsonl``."""

    seed: int
    scenario: str
    parts: tuple[str, ...]
    combination: str
    struck: Cause
    """The strikes that fired at a site."""
    duration_ns: int
    operations: int
    cost: int
    """An estimate of its processor time, in client operations."""
    new_sites: int
    new_lines: int
    new_roles: int
    gain: float = msgspec.field(name="yield")
    parent: str = ""
    mutation: str = ""
    """These two are always empty. They stay for programs that read the file."""


class Memory(msgspec.Struct, omit_defaults=True):
    """The content of ``sites.json``. A *context* is the situation in which sites are recorded: a stimulus, one with a
    background, or the aftermath of a strike."""

    episodes: int = 0
    observed: dict[str, int] = {}
    """Context -> the number of times that its sites were recorded."""
    sites: dict[str, dict[str, Roles]] = {}
    """Context -> site -> role -> hits."""
    strikes: dict[str, dict[str, int]] = {}
    """Site -> fault kind -> how often it struck there."""
    tried: dict[str, int] = {}
    """A choice made when generating episodes -> how often it was made."""
    election_votes: dict[str, int] = {}
    """Log site -> a score for how reliably only a new leader prints that line."""
    failovers_ns: list[int] = []
    recoveries_ns: list[int] = []
    """How long recent verifications took."""
    reached: dict[str, int] = {}
    """Site -> the number of episodes that reached it. For a source line this is a lower bound."""
    parts: dict[str, Totals] = {}
    """Part -> the cost and the yield of its episodes, for the report."""
    risks: dict[str, int] = {}
    """A kind of risky disk state -> the number of its sites in ``reached``."""
    capacities: list[int] = []
    """The latest estimates of the operations per second that the system can serve. Empty unless it was swamped."""
    scenarios: dict[str, Tally] = {}
    effects: dict[str, Tally] = {}
    """The tally of each effect that the search tries to cause, such as a new leader, or a state transfer at one length."""
    runs_without: dict[str, int] = {}
    """A feature (``features.py``) -> the runs that have left it out to avoid a finding."""

    # ``add`` does not merge this group of fields. A run reports the first, and its campaign sets the others.
    records: list[EpisodeRecord] = []
    unconfirmed: dict[str, int] = {}
    """A site that no run has reached since a rebuild -> the value of ``episodes`` after which it is forgotten."""
    preferred: list[str] = []
    """The source lines that deserve most of the search, such as those of the functions that a commit has changed."""
    hazards: dict[str, float] = {}
    """A feature -> how many runs have ended in a finding which seems to need it."""
    runs: int = 0
    """The runs in which the ``hazards`` were counted."""

    table: Table = msgspec.field(default_factory=Table)

    def add(self, other: Memory) -> None:
        self.table.add(other.table)
        self.episodes += other.episodes
        _add_counts(self.observed, other.observed)
        _add_counts(self.tried, other.tried)
        _add_counts(self.runs_without, other.runs_without)
        _add_tallies(self.scenarios, other.scenarios)
        _add_tallies(self.effects, other.effects)
        _add_counts(self.election_votes, other.election_votes)
        new_risks = (risk_of(site) for site in other.reached if site not in self.reached)
        _add_counts(self.risks, Counter(filter(None, new_risks)))
        _add_counts(self.reached, other.reached)
        for site, kinds in other.strikes.items():
            _add_counts(self.strikes.setdefault(site, {}), kinds)
        for context, sites in other.sites.items():
            _add_sites(self.sites.setdefault(context, {}), sites)
        for name, totals in other.parts.items():
            self.parts[name] = totals.plus(self.parts.get(name, Totals()))
        self.failovers_ns = (self.failovers_ns + other.failovers_ns)[-TIMES_KEPT:]
        self.recoveries_ns = (self.recoveries_ns + other.recoveries_ns)[-TIMES_KEPT:]
        self.capacities = (self.capacities + other.capacities)[-TIMES_KEPT:]

    def all_sites(self) -> set[str]:
        return {*self.strikes, *(site for sites in self.sites.values() for site in sites)}

    def observable_sites(self) -> set[str]:
        """The known sites other than source lines."""
        return {site for site in self.all_sites() if not site.startswith(CODE)}


def _add_counts(counts: dict[str, int], more: Mapping[str, int]) -> None:
    for key, count in more.items():
        counts[key] = counts.get(key, 0) + count


def _add_tallies(tallies: dict[str, Tally], more: Mapping[str, Tally]) -> None:
    for name, tally in more.items():
        tallies[name] = tally.plus(tallies.get(name, Tally()))


def _add_sites(known: dict[str, Roles], more: Mapping[str, Roles]) -> None:
    for site, roles in more.items():
        if site in known or len(known) < MOST_SITES:
            known_roles = known.setdefault(site, {})
            for role, hits in roles.items():
                known_roles[role] = hits.plus(known_roles.get(role, Hits()))
