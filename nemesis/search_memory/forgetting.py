"""Keeps the search's memory small, and makes it follow a program that changes.

If you reword a log line, the search must stop aiming at the old one. So after a rebuild, every file operation and log
line that it knows is *unconfirmed* until a run reaches it again. One that stays away for much longer than it used to is
forgotten.
"""

import re
from collections import Counter
from collections.abc import Callable, Mapping

from nemesis.search_memory.dice import clamp
from nemesis.search_memory.memory import Hits, Memory
from nemesis.triggers.disk_risks import risk_of
from nemesis.triggers.sites import CODE, FILE, LOG, PREFIXES

MAX_SITES = 5000
"""The most file and log sites that a campaign remembers. Only names that masking cannot hide lead to so many."""
MISSED_VISITS = 8
"""An unconfirmed site expires when it should have been reached this often."""
EXPIRY_EPISODES = (100, 5000)
"""The bounds of that time."""
RECORDINGS_KEPT = 15
"""How many recordings of a context the earlier builds count for. The next is a power of four, so that it records all
source lines (``survey.py``)."""
_SITE = f"(?P<site>(?:{'|'.join(PREFIXES)}).*)"
_CHOICES_WITH_SITE = (re.compile(rf"\w+ at {_SITE}: [^:]*"), re.compile(rf".*?: {_SITE}"))
"""The two forms of such keys in ``Memory.tried``: "crash at SITE: power" and "missed in surge: SITE"."""

Rename = Callable[[str], str]
"""Gives a site's new name, or "" if it is to be forgotten."""


def note_rebuild(memory: Memory) -> None:
    """Start the expiry of the file and log sites, and let the new build's recordings outweigh the old ones soon."""
    memory.table = memory.table.for_new_build()
    for site in _file_and_log_sites(memory):
        episodes_per_visit = memory.episodes / memory.reached.get(site, 1)
        patience = int(clamp(MISSED_VISITS * episodes_per_visit, *EXPIRY_EPISODES))
        memory.unconfirmed.setdefault(site, memory.episodes + patience)
    for context, recordings in memory.observed.items():
        if recordings <= RECORDINGS_KEPT:
            continue
        memory.observed[context] = RECORDINGS_KEPT
        for roles in memory.sites.get(context, {}).values():
            for role, hits in roles.items():
                nodes = max(1, round(hits.nodes * RECORDINGS_KEPT / recordings))
                roles[role] = Hits(nodes, round(nodes * hits.per_node))


def expire_sites(memory: Memory, learned: Memory) -> None:
    """Confirm the sites of a run, and forget those that are overdue."""
    if not memory.unconfirmed:
        return
    for site in (*learned.all_sites(), *learned.reached):
        memory.unconfirmed.pop(site, None)
    expired = {site for site, last_episode in memory.unconfirmed.items() if memory.episodes > last_episode}
    if expired:
        rename_sites(memory, lambda site: "" if site in expired else site)


def limit_size(memory: Memory) -> None:
    """Forget the least reached sites if there are too many."""
    sites = _file_and_log_sites(memory)
    if len(sites) > MAX_SITES:
        ranked = sorted(sites, key=lambda site: (not site.startswith(FILE), -memory.reached.get(site, 0), site))
        kept = set(ranked[: MAX_SITES * 3 // 4])
        rename_sites(memory, lambda site: site if site in kept or not site.startswith((FILE, LOG)) else "")


def follow_lines(memory: Memory, new_names: Mapping[str, str]) -> None:
    """Rename the source lines, and forget those that have no new name."""
    rename_sites(memory, lambda site: new_names.get(site, "") if site.startswith(CODE) else site)


def rename_sites(memory: Memory, rename: Rename) -> None:
    memory.sites = {context: _renamed(sites, rename) for context, sites in memory.sites.items()}
    memory.strikes = _renamed(memory.strikes, rename)
    memory.reached = _renamed(memory.reached, rename)
    memory.election_votes = _renamed(memory.election_votes, rename)
    memory.unconfirmed = _renamed(memory.unconfirmed, rename)
    memory.tried = _renamed(memory.tried, lambda choice: _renamed_choice(choice, rename))
    memory.risks = dict(Counter(filter(None, map(risk_of, memory.reached))))


def _file_and_log_sites(memory: Memory) -> list[str]:
    sites = memory.all_sites() | memory.reached.keys() | memory.election_votes.keys()
    return sorted(site for site in sites if site.startswith((FILE, LOG)))


def _renamed[T](by_site: Mapping[str, T], rename: Rename) -> dict[str, T]:
    return {name: value for site, value in by_site.items() if (name := rename(site))}


def _renamed_choice(choice: str, rename: Rename) -> str:
    for form in _CHOICES_WITH_SITE:
        if found := form.fullmatch(choice):
            name = rename(found["site"])
            return name and choice[: found.start("site")] + name + choice[found.end("site") :]
    return choice
