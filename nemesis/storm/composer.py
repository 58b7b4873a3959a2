"""Composes the next episode from a stimulus, a strike (a targeted fault), a follow-up and backgrounds. Each choice takes the
option tried least often relative to its weight, given the earlier choices, so a campaign covers the combinations evenly."""

import math
from collections import defaultdict
from collections.abc import Iterable

from nemesis.aliases import LEADER
from nemesis.draws import weighted
from nemesis.sites import CODE, FILE
from nemesis.storm import stimuli
from nemesis.storm.backgrounds import BACKGROUNDS, CALM, CONDITIONS, DEAF, ISOLATED, LAGGING
from nemesis.storm.episode import BACKGROUND, CRASHES, FOLLOW_UP, STIMULUS, STRIKE, Episode
from nemesis.storm.follow_ups import FOLLOW_UPS, NOTHING, RESTART
from nemesis.storm.memory import LINES_KNOWN, PLAYED, QUIET, STEADY, SURGE
from nemesis.storm.stimuli import ACTION, ACTIONS_WEIGHT, ELECTION, LONG_OUTAGE, STATE_TRANSFER, STIMULI, Stimulus
from nemesis.storm.strikes import (
    STALL,
    STALL_AND_CRASH,
    class_of,
    interrupt,
    interrupt_recovery,
    stall_at_lines,
    strike,
    telltale_sites,
)

LEAST_ENUMERATING, MOST_ENUMERATING = 0.12, 0.3
"""The share of episodes that crash a node right after one of the least tested file operations. It never falls to zero,
because one test of a site often fails to expose its bug: that also depends on which node wins the next election."""
AT_LINES = 0.14
"""The maximum share of episodes that stall threads at untested source lines, and then crash their nodes."""
USUAL_COST = 100
"""The assumed cost of an episode before any is measured, in client operations."""
NEVER_STRUCK = 4.0
"""Weight multiplier for a fault kind that the campaign has not used as a strike yet. It grows after 100 episodes."""
UNDISTURBED = 0.6
"""The share of forced actions, such as an undo, that run without any fault."""
INTERRUPTED = {ACTION: 0.5, STATE_TRANSFER: 0.55}
"""The share of operator actions that are interrupted as soon as they begin, and of state transfers interrupted repeatedly."""
INTERRUPTIONS = {
    ACTION: {"partition": 6.0, "power": 1.0, "kill": 0.5, "pause": 0.5},
    STATE_TRANSFER: {"partition": 1.5, "power": 3.0, "kill": 3.0, "pause": 0.3},
}
SECOND_BACKGROUND = 0.15
WITH_LINES = 5.0
"""Weight multiplier for stalls if the program's source lines are known."""


def compose(episode: Episode, action: tuple[str, str] | None = None) -> str:
    """Fill in the episode's faults, and return the name of its follow-up. ``action`` forces the stimulus: (action, node)."""
    if action and episode.chance(UNDISTURBED):
        episode.label = episode.stimulus = episode.context = f"{ACTION} {action[0]}"
        episode.subject, episode.grace_ns, episode.is_chore = action[1], 0, True
        episode.act(*action)
        return NOTHING
    at_lines = not action and _crashes_at_lines(episode)
    name = episode.stimulus = f"{ACTION} {action[0]}" if action else STEADY if at_lines else _choose_stimulus(episode)
    stimulus = STIMULI.get(name) or Stimulus(lambda one: stimuli.action(one, name.partition(" ")[2]), 0, alone=0.6)
    surveyed = name in episode.knowledge.known.observed  # the first episode has no strike, which would hide later sites
    interrupts = surveyed and not episode.enumerating and _interrupts(episode)
    episode.strikes_repeatedly = interrupts and name == STATE_TRANSFER
    if interrupts:
        episode.strike = episode.choose(f"interruption of {name}", _interruptions(episode))
    elif episode.enumerating or at_lines:
        episode.strike = STALL if at_lines else _choose_crash(episode)
    elif surveyed and episode.choose(f"strike in {name}", {"no": stimulus.alone, "yes": 1 - stimulus.alone}) == "yes":
        episode.strike = _choose_strike(episode)
    follow_up = RESTART if at_lines else _choose_follow_up(episode)
    backgrounds = _choose_backgrounds(episode, stimulus, follow_up, interrupts) if surveyed or episode.strike else []
    episode.lagging = LAGGING in backgrounds
    episode.context = " with ".join([name, *[one for one in backgrounds if one != CALM][:1]])
    if name.startswith(ACTION):
        episode.subject = action[1] if action else _choose_subject(episode, backgrounds)

    episode.part = STIMULUS
    stimulus.build(episode)
    episode.part = BACKGROUND
    backgrounds += _choose_conditions(episode) if backgrounds else []
    for background in backgrounds:
        (BACKGROUNDS | CONDITIONS)[background].build(episode)
    episode.part = STRIKE
    if episode.strikes_repeatedly:
        interrupt_recovery(episode)
    elif interrupts:
        interrupt(episode, brief=follow_up != NOTHING)
    elif episode.strike and not (episode.strike == STALL and stall_at_lines(episode, follow_up == RESTART)):
        strike(episode, brief=follow_up != NOTHING)
    episode.part = FOLLOW_UP
    if build := FOLLOW_UPS[follow_up].build:
        build(episode)
    parts = (*backgrounds, name, episode.strike, follow_up)
    episode.label = " + ".join(part for part in parts if part not in ("", CALM, NOTHING))
    return follow_up


def single(episode: Episode, kind: str | None) -> Episode:
    """An episode that has one fault of this kind, and nothing else."""
    episode.part, episode.strike, episode.label = STRIKE, kind or "", f"single {kind}"
    strike(episode, brief=False, at_site=False)
    return episode


def _possible(episode: Episode, needs: tuple[str, ...], nodes: int) -> bool:
    return len(episode.nodes) >= nodes and (not needs or episode.has(*needs))


def _choose_stimulus(episode: Episode) -> str:
    weights = {name: one.weight for name, one in STIMULI.items() if _possible(episode, one.needs, one.nodes)}
    if LONG_OUTAGE in weights:  # a long outage matters most if shorter ones never caused a failover
        weights[LONG_OUTAGE] *= 0 if not episode.offer.failover_ns else 1 if episode.knowledge.failover_ns else 10
    shares = episode.action_shares()
    weights |= {f"{ACTION} {name}": ACTIONS_WEIGHT * share / sum(shares.values()) for name, share in shares.items()}
    if QUIET in weights and SURGE not in weights:  # without surges, writes accumulate only by waiting
        weights[QUIET] *= 6
    weights = {name: weight * _cheapness(episode, name) for name, weight in weights.items()}
    return _enumerate(episode, weights) or episode.choose("free choice of stimulus", weights)


def _enumerate(episode: Episode, names: Iterable[str]) -> str:
    """Sometimes choose a file site for a crash, which is the most productive test, and return a stimulus that reaches it.

    The site comes first; otherwise a site that every stimulus reaches would crowd out one that only a surge does."""
    scores: dict[str, dict[str, float]] = defaultdict(dict)
    for name in names if episode.has("power") else ():
        for site, score in episode.knowledge.crash_points(name).items():
            scores[site][name] = score
    best = {site: max(by_stimulus.values()) for site, by_stimulus in scores.items()}
    if not best or not episode.chance(max(LEAST_ENUMERATING, min(MOST_ENUMERATING, sum(best.values()) / 6))):
        return ""
    site = episode.crash_point = weighted(episode.draw, best)
    return weighted(
        episode.draw, {name: score * _cheapness(episode, name) ** 4 for name, score in scores[site].items()}
    )


def _choose_crash(episode: Episode) -> str:
    """A power cut usually undoes a rename or removal that has just happened, so only a kill tests the state after it."""
    undone = episode.crash_point.startswith((f"{FILE}rename ", f"{FILE}remove ", f"{FILE}truncate ")) and episode.has(
        "kill"
    )
    return episode.choose(f"crash at {episode.crash_point}", {"power": 1.0, "kill": 1.5 * undone})


def _cheapness(episode: Episode, stimulus: str) -> float:
    """A weight multiplier that falls with the stimulus's average cost, so that expensive stimuli are chosen less often."""
    count = episode.knowledge.count
    return math.sqrt((count(PLAYED + stimulus) + 1) / (count(f"cost: {stimulus}") + USUAL_COST))


def _knows_lines(episode: Episode) -> bool:
    """Whether stalls at source lines are usable. With one processor, runtimes such as Go's run nothing else during a stall."""
    return episode.knowledge.count(LINES_KNOWN) > 0 and episode.offer.processors > 1


def _crashes_at_lines(episode: Episode) -> bool:
    """Decide whether this episode crashes nodes at source lines. The chance falls as more of the many lines are tested."""
    if not (_knows_lines(episode) and episode.has(STALL) and episode.has(*CRASHES)):
        return False
    memory = episode.knowledge.known
    lines = [site for site in memory.sites.get(STEADY, ()) if site.startswith(CODE)]
    untried = sum(STALL_AND_CRASH not in memory.strikes.get(line, ()) for line in lines)
    return untried > 0 and episode.chance(AT_LINES * untried / len(lines))


def _family(episode: Episode) -> str:
    return ACTION if episode.stimulus.startswith(ACTION) else episode.stimulus


def _interruptions(episode: Episode) -> dict[str, float]:
    return {kind: weight for kind, weight in INTERRUPTIONS.get(_family(episode), {}).items() if episode.has(kind)}


def _interrupts(episode: Episode) -> bool:
    if not (_interruptions(episode) and episode.followers and (_family(episode) != ACTION or telltale_sites(episode))):
        return False
    share = INTERRUPTED[_family(episode)]
    return episode.choose(f"interrupt {episode.stimulus}", {"yes": share, "no": 1 - share}) == "yes"


def _choose_strike(episode: Episode) -> str:
    overdue = NEVER_STRUCK * max(1.0, episode.knowledge.known.episodes / 100) ** 2
    weights = {
        kind: weight * (1.0 if episode.knowledge.count(f"strike: {kind}") else overdue)
        for kind, weight in episode.kinds.items()
    }
    if STALL in weights and _knows_lines(episode):
        weights[STALL] *= WITH_LINES
    kind = episode.choose(f"kind in {episode.stimulus}{', with lines' * _knows_lines(episode)}", weights)
    episode.knowledge.note(f"strike: {kind}")
    return kind


def _choose_follow_up(episode: Episode) -> str:
    if not episode.strike:
        return NOTHING
    strike_class = class_of(episode.strike)
    weights = {
        name: one.weights.get(strike_class, 0.0) * (one.enumerating if episode.enumerating else 1.0)
        for name, one in FOLLOW_UPS.items()
        if _possible(episode, one.needs, one.nodes) and not (episode.strikes_repeatedly and one.build)
    }
    decision = f"follow-up of {strike_class} in {episode.stimulus}{', enumerating' * episode.enumerating}"
    return episode.choose(decision, weights)


def _choose_backgrounds(episode: Episode, stimulus: Stimulus, follow_up: str, interrupts: bool) -> list[str]:
    weights = {
        name: one.weight
        for name, one in BACKGROUNDS.items()
        if _possible(episode, one.needs, one.nodes) and not (one.takes_minority and stimulus.takes_minority)
    }
    if episode.stimulus == ELECTION:
        weights.pop(ISOLATED, None)
    elif episode.stimulus.startswith(ACTION):  # actions break most when their requests or replies are lost
        factors = {ISOLATED: 3.0, DEAF: 3.0, LAGGING: 1.0 if episode.strike else 2.5}
        weights = {name: weight * factors.get(name, 1.0) for name, weight in weights.items()}
    if episode.enumerating or interrupts:  # other backgrounds could keep the node from reaching the site
        weights = {name: weight for name, weight in weights.items() if name in (CALM, LAGGING)}
    if LAGGING in weights:
        weights[LAGGING] *= 0.3 if interrupts else FOLLOW_UPS[follow_up].lagging
    weights[CALM] *= 4 if stimulus.takes_minority or episode.strike == STALL else 1 if episode.strike else 0.4
    chosen = [episode.choose(f"background of {episode.stimulus} with {follow_up}", weights)]
    rest = {name: weight for name, weight in weights.items() if not BACKGROUNDS[name].takes_minority}
    rest = {name: weight for name, weight in rest.items() if name not in (CALM, *chosen)}
    if rest and episode.chance(SECOND_BACKGROUND):
        chosen.append(episode.choose(f"second background with {chosen[0]}", rest))
    return chosen


def _choose_conditions(episode: Episode) -> list[str]:
    return [
        name
        for name, one in CONDITIONS.items()
        if _possible(episode, one.needs, one.nodes)
        and episode.choose(f"{name} in {episode.stimulus}", {"yes": one.weight, "no": 1 - one.weight}) == "yes"
    ]


def _choose_subject(episode: Episode, backgrounds: list[str]) -> str:
    """Choose the node on which an action is called. Prefer the last follower if the background makes it lag."""
    nodes = dict.fromkeys([LEADER, *episode.followers[:1], *episode.followers[-1:]], 1.0)
    nodes |= dict.fromkeys(episode.followers[-1:] if episode.lagging else (), 2.0)
    decision = f"subject of {episode.stimulus} with {backgrounds[:1]}{' and a strike' * bool(episode.strike)}"
    return episode.choose(decision, nodes)
