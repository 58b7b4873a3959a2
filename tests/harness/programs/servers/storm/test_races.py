"""How the search spends its episodes on races between threads."""

from collections import Counter

import pytest

from harness.programs.servers.storm.catalogue import STIMULI
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.races import note_held
from harness.programs.servers.storm.scene import Cluster, Scene
from harness.programs.servers.storm.selection import next_episode
from nemesis.draws import stream
from nemesis.faults.interleave import named_places
from nemesis.plan import SECOND
from nemesis.search_memory.dice import Dice
from nemesis.search_memory.kinds import INTERLEAVE
from nemesis.search_memory.memory import EFFECTIVE, LEADING, LINES_KNOWN, STEADY, Hits, Memory

KINDS = ("kill", "partition", "surge", "action", INTERLEAVE)
ACTION = "action backup"
BUSY = [f"line:server.c:{number}" for number in range(30)]
RARE = [f"line:backup.c:{number}" for number in range(100)]


def scene_with(*counts):
    """A campaign that has seen every stimulus. Threads meet at every fifth line, and only the action runs ``RARE``."""
    sites = {STEADY: BUSY, ACTION: RARE} if LINES_KNOWN in counts else {}
    hits = {name: {line: {LEADING: Hits(1, 1)} for line in lines} for name, lines in sites.items()}
    knowledge = Knowledge()
    knowledge.add(Memory(observed=dict.fromkeys([*STIMULI, ACTION], 1), sites=hits, tried=dict.fromkeys(counts, 1)))
    knowledge.meetings = frozenset([*BUSY[::5], *RARE[::5]])
    offer = Offer(KINDS, actions=("backup",), processors=2)
    return Scene(offer, KINDS, Cluster(3), knowledge, Dice(stream("test"), SECOND))


@pytest.mark.slow
def test_each_rare_meeting_line_is_swept_under_load_and_then_the_sweep_ends():
    scene = scene_with(LINES_KNOWN)
    swept = Counter()
    for episode in (next_episode(scene) for _ in range(150)):
        if "race sweep" in episode.parts:
            (lines,) = [named_places(fault.params) for fault in episode.faults if fault.kind == INTERLEAVE]
            kinds = {fault.kind for fault in episode.faults}
            assert episode.stimulus == ACTION
            assert "surge" in kinds and not episode.has_strike
            note_held(scene.knowledge, lines)
            swept.update(lines)
    assert swept == Counter(RARE[::5])


def test_a_program_without_lines_gets_races_only_once_it_has_shown_threads():
    def has_races(scene):
        return any("races" in next_episode(scene).parts for _ in range(150))

    assert not has_races(scene_with())
    assert has_races(scene_with(EFFECTIVE + INTERLEAVE))
