"""Decides whether an episode has made the system do what it was meant to, and remembers the answer.

For example, a follower is kept away so that it needs a snapshot from the leader. If no log line or file operation shows
such a transfer, the episode has missed its *effect*. ``ladders.py`` then tries a longer absence, and the report lists
the effects that never appeared.
"""

import re
from collections.abc import Collection, Mapping

from harness.programs.servers.storm.episode import Attempt
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.ladders import LADDERS, PERIODIC_WORK, STATE_TRANSFER
from harness.programs.servers.storm.sizes import largest_value, smallest_refused_value
from harness.text.plurals import count
from harness.text.times import planned_span
from nemesis.search_memory import tuning
from nemesis.search_memory.memory import NODE_RESTART, STEADY, SUBJECT, Memory, aftermath
from nemesis.triggers import SAID
from nemesis.triggers.file_phases import changes_directory
from nemesis.triggers.sites import LOG

Visitors = Mapping[str, Collection[int]]
"""Site -> the nodes that have reached it in an episode."""

NEW_LEADER = "a new leader"
PROMOTED = "the election of a chosen node"
REPLACED = "a successful replace()"
SERVICE = "writes while a minority is away"
STATE_WORDS = re.compile(r"snap|checkpoint|compact|state transfer|full ?(re)?sync|install", re.IGNORECASE)
_COPYING = re.compile(r"install|receiv|\bsen[dt]|transfer|download|fetch|full ?(re)?sync", re.IGNORECASE)


def had_effect(
    knowledge: Knowledge, attempt: Attempt, visitors: Visitors, subject: int, *, struck: bool
) -> bool | None:
    """None if that cannot be told, because the signs may also come from a further fault that has ``struck``."""
    if LADDERS[attempt.effect] is PERIODIC_WORK:
        return None if struck else any(_is_periodic_work(knowledge, site) for site in visitors)
    return had_transfer(knowledge, visitors, subject, struck=struck)


def had_transfer(knowledge: Knowledge, visitors: Visitors, subject: int, *, struck: bool = False) -> bool | None:
    if any(announces_transfer(knowledge, site) for site in visitors):
        return True
    if any(announces_transfer(knowledge, site) for site in knowledge.known.reached):
        return False
    # Its peers have had the same writes, so what the subject alone does is not their periodic work.
    if any(set(nodes) == {subject} and _replaces_state(knowledge, site) for site, nodes in visitors.items()):
        return None if struck else True
    return False


def _is_message(site: str, words: re.Pattern[str]) -> bool:
    return site.startswith((LOG, SAID)) and words.search(site) is not None


def _is_usual(knowledge: Knowledge, context: str, site: str) -> bool:
    return site in knowledge.sites_in(context) and knowledge.reach(context, site) > tuning.SOMETIMES


def _is_periodic_work(knowledge: Knowledge, site: str) -> bool:
    return changes_directory(site) or (_is_message(site, STATE_WORDS) and not _is_usual(knowledge, STEADY, site))


def announces_transfer(knowledge: Knowledge, site: str) -> bool:
    return (
        _is_message(site, STATE_WORDS) and _is_message(site, _COPYING) and not _is_usual(knowledge, NODE_RESTART, site)
    )


def transfer_announcements(knowledge: Knowledge, stimulus: str) -> tuple[list[str], list[str]]:
    """The log lines that announce a transfer: those of its sender, and those of its receiver."""
    sites = knowledge.sites_in(stimulus)
    lines = [site for site in sites if announces_transfer(knowledge, site)]
    receiving = [line for line in lines if SUBJECT in sites[line]]
    return [line for line in lines if line not in receiving], receiving


def _replaces_state(knowledge: Knowledge, site: str) -> bool:
    """A log line about a snapshot proves nothing, because a node that restarts may load its own."""
    if not changes_directory(site) or _is_usual(knowledge, NODE_RESTART, site):
        return False
    recovery = aftermath("kill")
    return site not in knowledge.sites_in(recovery) or knowledge.reliability(recovery, site) < tuning.SOMETIMES


def completion(stimulus: str, variant: str = "") -> str:
    """The effect that every stimulus is meant to have: each of its triggers fires, and each disk error hits a call."""
    effect = f'the last step of "{stimulus}"'
    return f"{effect}, {variant}" if variant else effect


def success_rate(knowledge: Knowledge, effect: str) -> float:
    """An estimate that starts at 1, and never reaches 0."""
    return (1 + knowledge.effect(effect).effects) / (1 + knowledge.effect(effect).tries)


def failed_tries(knowledge: Knowledge, effect: str) -> int:
    """How often the effect was tried for, if it has never appeared; otherwise 0."""
    return 0 if knowledge.effect(effect).effects else knowledge.effect(effect).tries


def is_hopeless(knowledge: Knowledge, effect: str) -> bool:
    return failed_tries(knowledge, effect) >= tuning.MOST_FAILED_TRIES


def never_seen(memory: Memory) -> list[str]:
    """The effects that never appeared, each with what was tried."""
    knowledge = Knowledge(memory)
    missing = []
    for ladder in LADDERS.values():
        tried = ladder.tried(knowledge)
        by_accident = ladder is STATE_TRANSFER and any(announces_transfer(knowledge, site) for site in memory.reached)
        if tried and not ladder.all_successes(knowledge) and not by_accident:
            missing.append(f"{ladder.effect} (after up to {planned_span(tried[-1])} of writes)")
    for effect in (NEW_LEADER, PROMOTED, REPLACED, SERVICE):
        tries = failed_tries(knowledge, effect)
        if tries:
            missing.append(f"{effect} ({count(tries, 'try', 'tries')})")
    for name, tally in memory.scenarios.items():
        tries = failed_tries(knowledge, completion(name)) if tally.effects else tally.played
        if tries > 1:  # a single try may fail by chance
            missing.append(f"{completion(name)} ({tries} tries)")
    return missing


def settings_found(memory: Memory) -> list[str]:
    """What the search has found out about the system's thresholds and limits."""
    knowledge = Knowledge(memory)
    found = []
    for ladder in LADDERS.values():
        length_ns = ladder.sufficient_ns(knowledge)
        if length_ns:
            found.append(f"{planned_span(length_ns)} of writes lead to {ladder.effect}")
    largest = largest_value(knowledge)
    if largest:
        found.append(f"values of {largest:,} bytes are read back")
    if refused := smallest_refused_value(knowledge):
        found.append(f"values of {refused:,} bytes are not read back")
    if knowledge.capacity is not None:
        found.append(
            f"the load is limited to {knowledge.capacity:,} operations a second, because the system did not keep up"
        )
    return found
