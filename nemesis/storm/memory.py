"""What the fault search has seen and tried. It is stored as counts, so the memories of runs can be merged in any order."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

import msgspec

from nemesis.draws import Draw
from nemesis.sites import CODE, FILE

WITHOUT_FAULTS = STEADY, SURGE, QUIET = "steady load", "surge", "quiet period"
NODE_RESTART = "restart"
PERIODIC = (SURGE, QUIET)
"""The stimuli that wait for periodic work. A strike ends them early, so only their episodes without one are recorded."""
SUBJECT, LEADING, SUCCESSOR, OTHER = "subject", "leader", "successor", "other"
"""The role of a node in an episode: the one that the stimulus acts on, the leader before it or after it, or any other."""
LINES_KNOWN = "lines known"
"""The key that is added to ``Memory.tried`` once source lines have been observed."""
PLAYED = "stimulus: "
"""The prefix of the keys in ``Memory.tried`` that count the episodes of each stimulus."""
TIMES_KEPT = 15
MOST_SITES = 30_000


class Memory(msgspec.Struct, omit_defaults=True):
    """The content of ``sites.json``. A *site* is a file operation, log line or source line at which a fault can strike. A
    *context* is the situation in which sites are recorded: a stimulus, one with a background, or the aftermath of a strike."""

    episodes: int = 0
    observed: dict[str, int] = {}
    """Context -> the number of times that its sites were recorded."""
    sites: dict[str, dict[str, dict[str, tuple[int, int]]]] = {}
    """Context -> site -> role -> (number of nodes that reached the site, total number of hits)."""
    strikes: dict[str, dict[str, int]] = {}
    """Site -> fault kind -> how often it struck there."""
    tried: dict[str, int] = {}
    """A choice made when composing episodes -> how often it was made."""
    election_votes: dict[str, int] = {}
    """Log site -> a score for how reliably only a new leader prints that line."""
    failovers_ns: list[int] = []
    recoveries_ns: list[int] = []
    """How long recent verifications took."""

    def add(self, other: Memory) -> None:
        self.episodes += other.episodes
        _add_counts(self.observed, other.observed)
        _add_counts(self.tried, other.tried)
        _add_counts(self.election_votes, other.election_votes)
        for site, kinds in other.strikes.items():
            _add_counts(self.strikes.setdefault(site, {}), kinds)
        for context, sites in other.sites.items():
            known = self.sites.setdefault(context, {})
            for site, roles in sites.items():
                if site in known or len(known) < MOST_SITES:
                    mine = known.setdefault(site, {})
                    for role, (nodes, times) in roles.items():
                        before = mine.get(role, (0, 0))
                        mine[role] = (before[0] + nodes, before[1] + times)
        self.failovers_ns = (self.failovers_ns + other.failovers_ns)[-TIMES_KEPT:]
        self.recoveries_ns = (self.recoveries_ns + other.recoveries_ns)[-TIMES_KEPT:]

    def all_sites(self) -> set[str]:
        return {*self.strikes, *(site for sites in self.sites.values() for site in sites)}

    def observable_sites(self) -> set[str]:
        """The known sites other than source lines."""
        return {site for site in self.all_sites() if not site.startswith(CODE)}


def _add_counts(counts: dict[str, int], more: Mapping[str, int]) -> None:
    for key, count in more.items():
        counts[key] = counts.get(key, 0) + count


class Observation(NamedTuple):
    site: str
    role: str
    times: int


class Knowledge:
    """A run's view of the memory. ``known`` includes earlier runs; ``learned`` is what this run adds."""

    def __init__(self, known: Memory | None = None) -> None:
        self.known = known or Memory()
        self.learned = Memory()

    def add(self, news: Memory) -> None:
        self.known.add(news)
        self.learned.add(news)

    def count(self, choice: str) -> int:
        return self.known.tried.get(choice, 0)

    def note(self, choice: str) -> None:
        self.add(Memory(tried={choice: 1}))

    def choose(self, decision: str, weights: Mapping[str, float], draw: Draw) -> str:
        """Pick the option chosen least often relative to its weight. Unlike a random choice, this starves no option."""
        options = (option for option, weight in weights.items() if weight > 0)
        chosen = min(options, key=lambda one: (self.count(f"{decision}: {one}") + 0.2 + 0.8 * draw()) / weights[one])
        self.note(f"{decision}: {chosen}")
        return chosen

    def reach(self, context: str, site: str) -> float:
        """Estimate the chance that the context reaches the site. Counts are scaled up, as strikes cut most recordings short."""
        nodes = max(nodes for nodes, _ in self.known.sites[context][site].values())
        return min(1.0, 2 * nodes / self.known.observed[context]) ** 2

    def crash_points(self, context: str) -> dict[str, float]:
        """The file sites of this context, each with a score for the expected value of testing a crash there."""
        return {
            site: self.reach(context, site)
            * self._relative_reach(context, site) ** 3
            / (1 + self._crashes_at(site) + self.count(f"missed in {context}: {site}")) ** 3
            for site in self.known.sites.get(context, ())
            if site.startswith(FILE)
        }

    def _crashes_at(self, site: str) -> float:
        """A kill counts half, because it cannot show that a sync is missing."""
        strikes = self.known.strikes.get(site, {})
        return strikes.get("power", 0) + strikes.get("kill", 0) / 2

    def _relative_reach(self, context: str, site: str) -> float:
        """How reliably the stimulus reaches the site, as a share of the best stimulus. Periodic work, such as a snapshot, also
        happens by chance during stimuli that do not cause it."""
        known = self.known
        rates = {
            one: min(known.observed[one], max(nodes for nodes, _ in sites[site].values()))
            / (known.observed[one] + (0.5 if one in PERIODIC else 2))
            for one, sites in known.sites.items()
            if site in sites and (one == context or self.count(PLAYED + one))
        }
        return rates[context] / max(rates.values())

    def observe(self, context: str, observations: Iterable[Observation]) -> None:
        sites: dict[str, dict[str, tuple[int, int]]] = {}
        for site, role, times in observations:
            before = sites.setdefault(site, {}).get(role, (0, 0))
            sites[site][role] = (before[0] + 1, before[1] + times)
        self.add(Memory(observed={context: 1}, sites={context: sites}))

    def observe_election(self, observations: list[Observation]) -> None:
        """Update ``election_votes``. A log line marks an election if only the new leader prints it, and at most twice."""
        marks = {site for site, role, times in observations if role == SUCCESSOR and times <= 2}
        marks -= {site for site, role, _ in observations if role != SUCCESSOR}
        candidates = {*self.known.election_votes, *(one.site for one in observations)}
        self.add(Memory(election_votes={site: 1 if site in marks else -3 for site in sorted(candidates)}))

    def election_sites(self) -> list[str]:
        """The log sites that have marked a new leader most reliably so far."""
        best = max(self.known.election_votes.values(), default=0)
        return sorted(site for site, votes in self.known.election_votes.items() if votes == best > 0)

    @property
    def failover_ns(self) -> int | None:
        """The lower quartile of the measured failover times. Slower failovers include split votes and retries."""
        times_ns = sorted(self.known.failovers_ns)
        return times_ns[len(times_ns) // 4] if times_ns else None

    @property
    def recovery_ns(self) -> int:
        """The upper quartile of the times that the system took to recover after an episode."""
        times_ns = sorted(self.known.recoveries_ns)
        return times_ns[len(times_ns) * 3 // 4] if times_ns else 0
