"""The parts that look for races between the threads of a node, with the fault ``interleave``.

They name no line. The backend knows where threads meet, and gives most of the time to the places that run rarely.
"""

from nemesis.draws import sample
from nemesis.storm import tuning
from nemesis.storm.episode import BACKGROUND, WHOLE_EPISODE, Aim, Hit, Opening
from nemesis.storm.kinds import INTERLEAVE
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.memory import EFFECTIVE, LINES_KNOWN
from nemesis.storm.parameters import Parameters
from nemesis.storm.script import Script
from nemesis.storm.tuning import BRIEF, EVENLY, LONG

SHARES = (0.2, 1.0)
"""Of the places. With many, a race is sure to be among them; with few, each is held more often."""
PREFERRED_LINES = 24


def has_threads(knowledge: Knowledge) -> bool:
    """Compiled servers nearly always have several. Of other programs, the first ``interleave`` that holds one shows it."""
    return bool(knowledge.count(LINES_KNOWN) or knowledge.count(EFFECTIVE + INTERLEAVE))


def interleaved_threads(script: Script, opening: Opening) -> None:
    """It starts early, so that the busy places are resting when the stimulus leads to rare ones."""
    dice = script.dice
    params: Parameters = {"longest_ns": dice.time(BRIEF), "share": round(dice.log_uniform(*SHARES), 2)}
    preferred = script.scene.knowledge.known.preferred
    if preferred and dice.chance(EVENLY):
        params["at"] = " ".join(sample(dice.draw, preferred, min(len(preferred), PREFERRED_LINES)))
    script.add(INTERLEAVE, "all", WHOLE_EPISODE, at_ns=-dice.short_ns // 2, params=params, name=BACKGROUND)


def race(script: Script, aim: Aim) -> Hit:
    """In place of a strike, send requests that can overtake the held threads, for long enough that timers fire too.

    No node crashes, because a restart would end a deadlock before the verification has seen it.
    """
    dice = script.dice
    interleaved_threads(script, aim.opening)
    lead_ns = dice.moment_ns
    script.probe("all", lead_ns + dice.time(LONG), tuning.PROBE_REQUESTS, at_ns=aim.opening.strike_ns - lead_ns)
    return Hit()
