"""Gives nodes unsynced work just before a crash that no site triggers.

The usual load is light, and a sync takes about a millisecond. Such a crash would nearly always find its node idle, and
pay for a restart without testing any recovery code. A few writes and one slow sync cost far less than that restart.
"""

from msgspec.structs import replace

from nemesis.aliases import LEADER
from nemesis.storm import tuning
from nemesis.storm.episode import BACKGROUND, Episode
from nemesis.storm.kinds import CRASHES
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script
from nemesis.storm.tuning import MEDIUM, SOMETIMES, USUALLY

UNSYNCED_WORK = "unsynced work"
_SLOW_SYNC = "slow_sync"


def with_unsynced_work(episode: Episode, scene: Scene) -> Episode:
    """Usually make one of the episode's timed crashes fall into a sync.

    Sometimes the peers are slow too, and must then react to the crash while writes are queued for their disks.
    """
    dice = scene.dice
    crashes = [fault for fault in episode.faults if fault.kind in CRASHES and fault.at_ns is not None]
    has_own_timing = Trait.INTRICATE in episode.traits or any(fault.kind == _SLOW_SYNC for fault in episode.faults)
    if not crashes or has_own_timing or not scene.has(_SLOW_SYNC) or not dice.chance(USUALLY):
        return episode
    crash = dice.pick(crashes)
    assert crash.at_ns is not None
    lead_ns = tuning.LONGEST_SLOWDOWN_NS
    at_ns = crash.at_ns - lead_ns
    target = "all" if dice.chance(SOMETIMES) else crash.target

    script = Script(scene, BACKGROUND)
    script.add(_SLOW_SYNC, target, lead_ns, at_ns=at_ns, params={"delay_ns": lead_ns + dice.time(MEDIUM)})
    script.surge(LEADER, lead_ns, at_ns=at_ns, params=tuning.BUSY_WRITES)
    return replace(episode, parts=(*episode.parts, UNSYNCED_WORK), faults=(*episode.faults, *script.faults))
