"""Looks for races between the threads of a node, with the fault ``interleave``, which holds threads briefly.

Usually the backend chooses where to hold them. But a lock in the code of a snapshot is rarely reached by chance. So the
*race sweep* lists the lines at which threads meet in such code, causes the snapshot, and holds a thread at each in
turn.
"""

from collections.abc import Sequence

from harness.programs.servers.storm.episode import BACKGROUND, WHOLE_EPISODE, Aim, Hit, Opening
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.parameters import Parameters
from harness.programs.servers.storm.script import Script
from nemesis.draws import sample
from nemesis.faults.interleave import WATCHING
from nemesis.search_memory.kinds import INTERLEAVE
from nemesis.search_memory.memory import BASELINE, EFFECTIVE, LINES_KNOWN, Memory
from nemesis.search_memory.tuning import BRIEF, EVENLY, LONG, SHORT
from nemesis.triggers.sites import CODE

SHARES = (0.3, 1.0)
"""The share of the places that are held. With many, a race is sure to be among them; with few, each is held more often."""
LINES_PER_RACE = 12
AIMS_PER_LINE = 2
"""The sweep gives up on a line that has not held a thread after so many episodes."""
AIMED = "race sweep: "


def has_threads(knowledge: Knowledge) -> bool:
    """Compiled servers nearly always have several. Of other programs, the first ``interleave`` that holds one shows it."""
    return bool(knowledge.count(LINES_KNOWN) or knowledge.count(EFFECTIVE + INTERLEAVE))


def note_held(knowledge: Knowledge, places: Sequence[str]) -> None:
    knowledge.add(Memory(strikes={place: {INTERLEAVE: 1} for place in places if place.startswith(CODE)}))


def untried_meetings(knowledge: Knowledge, stimulus: str) -> list[str]:
    """The next lines for the sweep, in the order in which the stimulus has reached them."""
    usual = knowledge.sites_in(BASELINE)
    lines = [site for site in knowledge.sites_in(stimulus) if site in knowledge.meetings and site not in usual]
    # A hold by chance may have had no load to race with, so it does not replace the sweep's first try.
    due = [line for line in lines if knowledge.count(AIMED + line) < _aims_needed(knowledge, line)]
    return sorted(due, key=lambda line: knowledge.count(AIMED + line))[:LINES_PER_RACE]


def _aims_needed(knowledge: Knowledge, line: str) -> int:
    return 1 if knowledge.strikes(line, INTERLEAVE) else AIMS_PER_LINE


def interleaved_threads(script: Script, opening: Opening) -> None:
    """A condition. Its holds are short, so that the episode's other parts still work."""
    _interleave(script, script.dice.time(BRIEF))


def race(script: Script, aim: Aim, lines: Sequence[str] = ()) -> Hit:
    """In place of a strike, send requests that can overtake the held threads, for long enough that timers fire too.

    No node crashes, because a restart would end a deadlock before the verification has seen it.
    """
    dice = script.dice
    longest_ns = dice.time(SHORT)
    lead_ns = _interleave(script, longest_ns, lines)
    length_ns = max(dice.time(LONG), len(lines) * longest_ns)
    script.probe("all", lead_ns + length_ns, at_ns=aim.opening.strike_ns - lead_ns)
    return Hit()


def _interleave(script: Script, longest_ns: int, lines: Sequence[str] = ()) -> int:
    """Returns how long before the stimulus the fault begins. By then it knows which places are busy."""
    dice = script.dice
    for line in lines:
        script.scene.knowledge.note(AIMED + line)
    preferred = script.scene.knowledge.known.preferred
    if preferred and not lines and dice.chance(EVENLY):
        lines = sample(dice.draw, preferred, LINES_PER_RACE)
    params: Parameters = {"at": " ".join(lines)} if lines else {"share": round(dice.log_uniform(*SHARES), 2)}
    lead_ns = WATCHING * longest_ns + dice.moment_ns
    script.add(
        INTERLEAVE, "all", WHOLE_EPISODE, at_ns=-lead_ns, params=params | {"longest_ns": longest_ns}, name=BACKGROUND
    )
    return lead_ns
