"""Finds missing write barriers: cuts the power during a sync that covers several writes, and reorders them.

A correct node may refuse such a file, so the scheduler limits which nodes this happens to (``nemesis/damage.py``).
"""

from nemesis.storm import aiming, tuning
from nemesis.storm.episode import TRIGGER_NODE, Aim, Hit
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script
from nemesis.storm.tuning import FLASH, MAJOR, NORMAL
from nemesis.triggers import ordinal

_MODE_WEIGHTS = {"reordered": MAJOR, "scattered": NORMAL}


def mode_at(scene: Scene, site: str) -> str:
    """The parameter ``unsynced`` for a power cut at a site of the kind ``sync-unordered``."""
    weights = {mode: _MODE_WEIGHTS[mode] for mode in scene.offer.reordering_modes}
    return scene.knowledge.choose(f"unsynced at {site}", weights or {"torn": NORMAL}, scene.dice.draw)


def cut_repeatedly(site: str, script: Script, aim: Aim) -> Hit:
    """Cut one node's power at several occurrences of the site, because most orders of its writes are harmless."""
    scene = script.scene
    node = aiming.likely_node(scene, scene.knowledge.sites_in(scene.stimulus)[site], aim.opening.subject)
    at_ns = aim.opening.strike_ns
    for cut in range(tuning.BARRIER_CUTS):
        nth = 1 + 2 * cut  # a sync completes between two cuts, so that the node has new data to lose
        trigger = f"agent {node} {site}" if nth == 1 else f"{ordinal(nth)} agent {node} {site}"
        script.add("power", TRIGGER_NODE, FLASH, on=trigger, at_ns=at_ns, params={"unsynced": mode_at(scene, site)})
    script.light_writes(node, tuning.BARRIER_LOAD_NS, at_ns=at_ns)
    return Hit("power", repeats=True)
