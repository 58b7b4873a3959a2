"""Learns the program's steps, such as "in an election, each follower syncs its vote", and notices new ones.

The sync is a *site*, and the election is its *context*. The time after a crash is another context.

A source line costs a breakpoint each time that it is recorded. Rare lines are therefore recorded all the time, but the
full set of a context only at its 1st, 4th, 16th… recording.
"""

import math
from collections import defaultdict
from collections.abc import Collection, Mapping
from typing import Protocol, runtime_checkable

from harness.programs.servers.storm.knowledge import Knowledge
from nemesis.backend_interface import FaultHost
from nemesis.search_memory.memory import (
    BASELINE,
    ELSEWHERE,
    LINES_KNOWN,
    OTHER,
    SUCCESSOR,
    Discovery,
    Hits,
    Memory,
    Roles,
)
from nemesis.search_memory.tuning import COMMON_EPISODES, FALSE_ELECTION_VOTES
from nemesis.triggers.file_phases import split_anchor
from nemesis.triggers.sites import CODE, LOG, Sighting, SiteHost

NO_CONTEXT = ""


@runtime_checkable
class CodeHost(Protocol):
    def survey_code(self, skip: Collection[str] | None) -> None:
        """Replace the last survey: report each node's next visit of every line not in ``skip``. None ends it."""

    def code_hits(self) -> list[tuple[int, int, str]]:
        """The time, node and site of those visits since the last call."""


@runtime_checkable
class MeetingHost(Protocol):
    def meeting_lines(self) -> frozenset[str]: ...


class Survey:
    def __init__(self, backend: FaultHost, knowledge: Knowledge) -> None:
        self._site_host = backend if isinstance(backend, SiteHost) else None
        self._code_host = backend if isinstance(backend, CodeHost) else None
        self._meeting_host = backend if isinstance(backend, MeetingHost) else None
        self._knowledge = knowledge
        self._context = NO_CONTEXT
        self._records_rare_lines = False
        """Whether the backend watches only the rare lines, instead of all that the context has not yet reached."""
        self._reached: dict[str, int] = {}
        """The sites of the current episode, each with the count 1."""
        self.visitors: dict[str, set[int]] = defaultdict(set)
        """Those sites, with the nodes that have reached them."""
        self._discoveries: dict[str, Discovery] = {}
        self._known_roles: dict[str, set[str]] = defaultdict(set)
        for sites in knowledge.known.sites.values():
            for site, roles in sites.items():
                self._known_roles[site].update(roles)

    def start(self) -> None:
        """Call this when the load begins."""
        self._sightings()  # discards those of the start-up
        if self._meeting_host:
            self._knowledge.meetings = self._meeting_host.meeting_lines()
        self.begin(BASELINE, all_lines=True)

    def begin(self, context: str, *, all_lines: bool = False) -> None:
        """Attribute what follows to this context, which may be ``NO_CONTEXT``.

        ``all_lines``: the context is undisturbed, so its full set of lines may be recorded.
        """
        self._context = context
        if self._code_host is None:
            return
        knowledge = self._knowledge
        recording = knowledge.known.observed.get(context, 0) + 1
        is_power_of_four = math.log2(recording) % 2 == 0
        if context and all_lines and is_power_of_four:
            skipped = [*knowledge.sites_in(BASELINE), *knowledge.sites_in(context)]
            self._records_rare_lines = False
        elif not self._records_rare_lines:
            common = [site for site, episodes in knowledge.known.reached.items() if episodes >= COMMON_EPISODES]
            skipped = [*knowledge.sites_in(BASELINE), *common]
            self._records_rare_lines = True
        else:
            return  # the breakpoints at the rare lines are still set
        self._code_host.survey_code({site for site in skipped if site.startswith(CODE)})

    def drop_context(self) -> None:
        """Something else has interfered, so the current recording says nothing about its context."""
        self._context = NO_CONTEXT

    def end(self, roles: Mapping[int, str], *, election: bool = False) -> None:
        """Store the sites reached since the last call.

        ``roles``: node -> its role in the episode. ``election``: one undisturbed leader change happened.
        """
        sites: dict[str, Roles] = defaultdict(dict)
        for node, site, times in self._sightings():
            if split_anchor(site)[1]:  # the table tells these apart by their contexts
                continue
            self.visitors[site].add(node)
            role = roles.get(node, OTHER)
            sites[site][role] = Hits(1, times).plus(sites[site].get(role, Hits()))
        if election:
            self._vote_on_election(sites)
        novel = {site: hits for site, hits in sites.items() if hits.keys() - self._known_roles[site]}
        for site, hits in novel.items():
            self._discoveries.setdefault(site, Discovery(site, is_new=not self._known_roles[site]))
            self._known_roles[site].update(hits)
        self._reached |= dict.fromkeys(sites, 1)
        self._remember(sites, novel)
        self._context = NO_CONTEXT

    def _remember(self, sites: dict[str, Roles], novel: dict[str, Roles]) -> None:
        """Store the sites under the current context, and the novel ones that do not belong there under
        ``ELSEWHERE``."""
        if self._context:
            # A rare line that ran by accident would be a poor target in this context.
            typical = {site: hits for site, hits in sites.items() if not self._is_rare_line(site)}
            self._knowledge.add(Memory(observed={self._context: 1}, sites={self._context: typical}))
            novel = {site: hits for site, hits in novel.items() if site not in typical}
        if novel:
            self._knowledge.add(Memory(sites={ELSEWHERE: novel}))

    def finish_episode(self) -> list[Discovery]:
        """Count the sites that the episode has reached, and return its discoveries."""
        self._knowledge.add(Memory(reached=self._reached))
        self._reached = {}
        self.visitors = defaultdict(set)
        return self.take_discoveries()

    def take_discoveries(self) -> list[Discovery]:
        discoveries = list(self._discoveries.values())
        self._discoveries = {}
        return discoveries

    def _is_rare_line(self, site: str) -> bool:
        return self._records_rare_lines and site.startswith(CODE)

    def _sightings(self) -> list[Sighting]:
        sightings = self._site_host.sites_seen() if self._site_host else []
        hits = self._code_host.code_hits() if self._code_host else []
        if hits:
            self._knowledge.note(LINES_KNOWN)
        return [*sightings, *dict.fromkeys(Sighting(node, site, 1) for _, node, site in hits)]

    def _vote_on_election(self, sites: Mapping[str, Roles]) -> None:
        """A log line marks an election if only the new leader prints it, and at most twice.

        Votes add up in the memory. An election that a line does not mark gives it negative ones.
        """
        votes = dict.fromkeys(self._knowledge.known.election_votes, FALSE_ELECTION_VOTES)
        for site, roles in sites.items():
            if site.startswith(LOG):
                marks = roles.keys() == {SUCCESSOR} and roles[SUCCESSOR].times <= 2
                votes[site] = 1 if marks else FALSE_ELECTION_VOTES
        self._knowledge.add(Memory(election_votes=votes))
