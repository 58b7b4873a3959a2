"""Steers the search around findings that are already known, so that one bug does not end every run."""

from collections import Counter

from nemesis.faults import Fault
from nemesis.sites import PREFIXES
from nemesis.storm.episode import Episode
from nemesis.storm.memory import Cause, Memory
from nemesis.storm.tuning import RARELY, SOMETIMES
from nemesis.triggers import SAID, event_of


def site_of(fault: Fault) -> str:
    """The site or declared log event that triggers the fault, or ""."""
    event = event_of(fault.trigger)
    return event if event.startswith((*PREFIXES, SAID)) else ""


def causes_in(memory: Memory, episode: Episode) -> list[Cause]:
    """The avoided causes of which the episode has every fault."""
    if not memory.avoided:
        return []
    faults = Counter((fault.kind, site_of(fault)) for fault in episode.all_faults)
    return [cause for cause in memory.avoided if Counter(cause) <= faults]


def acceptance(memory: Memory, episode: Episode) -> float:
    """The chance that the episode is played. It is never zero, because the same faults may expose another bug."""
    chance = 1 / (1 + memory.repeats.get(episode.combination, 0))
    for cause in causes_in(memory, episode):
        is_specific = any(site for _, site in cause)
        chance = min(chance, RARELY if is_specific else SOMETIMES)
    return max(chance, RARELY)
