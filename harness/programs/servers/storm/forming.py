"""Faults while the cluster first forms: a node starts late, or goes down during the first election or a join.

A cluster forms only once in a run, before the search has learned any of its steps. So these faults wait for a node's
Nth message, which needs no learning: a new cluster sends little else. Modelled on Open vSwitch 999ba294f.
"""

from collections.abc import Collection, Sequence

from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.script import ISOLATE
from nemesis.draws import between, sample
from nemesis.faults import Fault
from nemesis.search_memory.dice import Dice
from nemesis.search_memory.tuning import BEYOND_FAILOVER, EVENLY, FLASH, SOMETIMES
from nemesis.triggers import ordinal

FORMING = "forming cluster"
MOST_MESSAGES = 20
MOST_OUTAGES = 3


def forming_faults(offer: Offer, kinds: Collection[str], names: Sequence[str], dice: Dice) -> list[Fault]:
    """Some runs get none. ``kinds``: those that the run may use."""
    usable = [kind for kind in offer.forming_kinds if kind in kinds]
    if not usable or not dice.chance(EVENLY):
        return []
    faults = [_outage(dice.pick(usable), offer, names, dice) for _ in range(between(dice.draw, 1, MOST_OUTAGES))]
    if "pause" in usable and len(names) > 1 and dice.chance(SOMETIMES):
        faults.insert(0, _late_start(names, dice))
    return faults


def _late_start(names: Sequence[str], dice: Dice) -> Fault:
    late = sorted(sample(dice.draw, names, between(dice.draw, 1, len(names) - 1)))
    delay_ns = dice.time(BEYOND_FAILOVER)
    return Fault(
        "pause", f"agent:{','.join(late)}", at_ns=0, duration_ns=delay_ns, scenario=FORMING, while_forming=True
    )


def _outage(kind: str, offer: Offer, names: Sequence[str], dice: Dice) -> Fault:
    """A crashed node may be back at once, while its peers are still amid the same step."""
    message = int(dice.log_uniform(1, MOST_MESSAGES + 1))
    trigger = f"{ordinal(message)} agent {dice.pick(names)} sent"
    if offer.election_events() and dice.chance(SOMETIMES):
        trigger = dice.pick(offer.election_events())
    is_brief = kind in ("kill", "power") and dice.chance(EVENLY)
    return Fault(
        kind,
        "it",
        trigger=trigger,
        duration_ns=dice.time(FLASH if is_brief else BEYOND_FAILOVER),
        params=dict(ISOLATE) if kind == "partition" else {},
        scenario=FORMING,
        while_forming=True,
    )
