"""Answers a run's questions from the search's memory, such as "how likely is an election to reach this sync?".

The sync is a *site*, and the election is a *context*. Each election whose steps were observed is one *recording* of
that context. The answers are estimates from the counts in ``memory.py``.
"""

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from itertools import chain

from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.turns import Usage, least_used
from nemesis.draws import Draw
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import ACTION
from nemesis.search_memory.memory import NODE_RESTART, SUBJECT, SURGE, WITHOUT_FAULTS, Memory, Roles, Tally
from nemesis.triggers.sites import CODE, FILE

_CAMPAIGN = re.compile(r"candida|campaign|vot(e|ing)|(start|begin).*election", re.IGNORECASE)
_VICTORY = re.compile(r"lead|primary|master|elected|\bwon\b", re.IGNORECASE)


class Knowledge:
    """``known`` includes earlier runs; ``learned`` is what this run adds."""

    def __init__(self, known: Memory | None = None) -> None:
        self.known = known or Memory()
        self.learned = Memory()
        self.meetings: frozenset[str] = frozenset()
        """The lines of this build at which threads meet."""

    def add(self, news: Memory) -> None:
        self.known.add(news)
        self.learned.add(news)

    # Choices.

    def count(self, choice: str) -> int:
        return self.known.tried.get(choice, 0)

    def note(self, choice: str, times: int = 1) -> None:
        for memory in (self.known, self.learned):
            memory.tried[choice] = memory.tried.get(choice, 0) + times

    def times_chosen(self, decision: str, option: str) -> int:
        return self.count(f"{decision}: {option}")

    def choose(
        self,
        decision: str,
        options: Iterable[str],
        draw: Draw,
        favoured: Collection[str] = (),
        cost: Callable[[str], float] = lambda option: 1,
    ) -> str:
        """Take the least used option, and count that. ``cost`` gives the cost of one turn."""
        usages = {}
        for option in options:
            turns = self.times_chosen(decision, option)
            usages[option] = Usage(turns * cost(option), cost(option), option in favoured)
        chosen = least_used(usages, draw)
        self.note(f"{decision}: {chosen}")
        return chosen

    # Tallies.

    def tally(self, scenario: str) -> Tally:
        return self.known.scenarios.get(scenario, Tally())

    def note_scenario(self, scenario: str, tally: Tally) -> None:
        self.add(Memory(scenarios={scenario: tally}))

    def cost(self, scenario: str, guess: float = tuning.USUAL_COST) -> float:
        """The average cost of its episodes."""
        tally = self.tally(scenario)
        return max(1, tally.cost / tally.played) if tally.played else guess

    def action_cost(self, action: str) -> float:
        return self.cost(f"{ACTION} {action}")

    def is_costly(self, action: str, offer: Offer) -> bool:
        """An action and its undo lead to each other, so both are costly if one is."""
        pairs = (pair for pair in offer.undoes.items() if action in pair)
        return max(map(self.action_cost, chain([action], *pairs))) >= tuning.VERY_HIGH_COST

    def effect(self, effect: str) -> Tally:
        return self.known.effects.get(effect, Tally())

    def note_effect(self, effect: str, *, worked: bool) -> None:
        self.add(Memory(effects={effect: Tally(tries=1, effects=int(worked))}))

    # Sites.

    def sites_in(self, context: str) -> Mapping[str, Roles]:
        return self.known.sites.get(context, {})

    def strikes(self, site: str, kind: str) -> int:
        return self.known.strikes.get(site, {}).get(kind, 0)

    def note_miss(self, stimulus: str, site: str) -> None:
        self.note(f"missed in {stimulus}: {site}")

    def misses(self, stimulus: str, site: str) -> int:
        """How often a strike was aimed at the site, and did not fire."""
        return self.count(f"missed in {stimulus}: {site}")

    def _sightings(self, context: str, site: str) -> int:
        return max(hits.nodes for hits in self.known.sites[context][site].values())

    def reach(self, context: str, site: str) -> float:
        """The chance that the context reaches the site. It is a heuristic weight, not a measured frequency."""
        seen_share = self._sightings(context, site) / self.known.observed[context]
        corrected = min(1, 2 * seen_share)  # strikes cut about half of the recordings short
        return corrected**2  # pushes accidental sightings towards zero

    def reliability(self, context: str, site: str) -> float:
        """A cautious estimate of that chance. One sighting does not count, because periodic work may have caused it."""
        recordings = self.known.observed[context]
        sightings = min(recordings, self._sightings(context, site))
        return (sightings - 1) / recordings

    def usual_sites(self) -> set[str]:
        """The file and log sites that are reached without faults, and not merely once by accident."""
        return {
            site
            for context in WITHOUT_FAULTS
            for site in self.sites_in(context)
            if not site.startswith(CODE) and self.reach(context, site) > tuning.ACCIDENTAL_REACH
        }

    def is_reached_at_start(self, site: str) -> bool:
        return SUBJECT in self.sites_in(NODE_RESTART).get(site, ())

    def election_sites(self) -> list[str]:
        """The log sites that have marked a new leader most reliably so far.

        With a pre-vote, only the winner becomes a candidate, so the lines of its campaign seem just as reliable. But a
        fault at one of them prevents the election. So the wording decides between equals.
        """
        votes = {site: count for site, count in self.known.election_votes.items() if count > 0}
        best = sorted(site for site, count in votes.items() if count == max(votes.values()))
        after_campaign = [site for site in best if not _CAMPAIGN.search(site)]
        return [site for site in after_campaign or best if _VICTORY.search(site)] or after_campaign or best

    # Times.

    def periodic_work(self, surge_ns: int = tuning.FULL_SURGE_NS) -> tuple[str, int] | None:
        """The least frequent creation or renaming of a file in a surge, such as a snapshot's, and its period in ns.

        ``surge_ns``: the length of the surges that show it.
        """
        reach = {
            site: self.reach(SURGE, site)
            for site in self.sites_in(SURGE)
            if site.startswith((f"{FILE}create ", f"{FILE}rename "))
        }
        usual = [site for site in reach if reach[site] > tuning.EVENLY * max(reach.values())]
        counts = {site: max(hits.per_node for hits in self.sites_in(SURGE)[site].values()) for site in usual}
        if not counts:
            return None
        site = min(counts, key=lambda site: counts[site])
        return site, int(surge_ns / counts[site])

    @property
    def capacity(self) -> int | None:
        """The operations per second that the system can serve; None if it keeps up with a surge."""
        latest = self.known.capacities[-1:]
        return latest[0] if latest and latest[0] < tuning.SURGE_RATE else None

    @property
    def surge_rate(self) -> int:
        return self.capacity or tuning.SURGE_RATE

    @property
    def failover_ns(self) -> int | None:
        """The lower quartile of the measured failover times. Slower failovers include split votes and retries."""
        return _first_quartile(sorted(self.known.failovers_ns))

    @property
    def recovery_ns(self) -> int:
        """The upper quartile of the times that the system took to recover after an episode."""
        return _first_quartile(sorted(self.known.recoveries_ns, reverse=True)) or 0

    @property
    def restart_ns(self) -> int:
        """An estimate of the time that a node needs to start."""
        return self.recovery_ns // 2


def _first_quartile(values: list[int]) -> int | None:
    return values[len(values) // 4] if values else None
