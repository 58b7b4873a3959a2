"""Switches whole features off for a run: at random (swarm testing), and to get past findings that are already known.

One fault can hide the bugs of another, as a restart clears a leak. And a shallow bug would end every run early.
"""

from collections.abc import Collection, Mapping

from msgspec.structs import replace

from nemesis.draws import Draw
from nemesis.storm.kinds import ACTION, CLIENT_RESET, ERRORS, INTERLEAVE, SEVER, STALL, WIPE, WITHHOLD
from nemesis.storm.memory import Memory
from nemesis.storm.offer import Offer
from nemesis.storm.table.cells import entries
from nemesis.storm.tuning import RARELY, USUALLY

POWER_CUTS = "power cuts"
LARGE_VALUES = "large values"
FORMING_FAULTS = "faults while the cluster forms"
_ACTION = "the action "
FEATURES: dict[str, tuple[str, ...]] = {
    FORMING_FAULTS: (),
    "replaced members": (WIPE,),
    "disk errors": ERRORS,
    "wrong clocks": ("clock_jump", "clock_drift"),
    "late and broken messages": (WITHHOLD, SEVER, CLIENT_RESET),
    "held threads": (STALL, INTERLEAVE),
    POWER_CUTS: ("power",),
    LARGE_VALUES: (),
    "shutdowns": ("terminate",),
    "pauses": ("pause",),
}
"""Each with its fault kinds, the likeliest culprits first. Most scenarios need kills and partitions, so those stay."""
EPISODES_WITH_EVERYTHING = 30
CAUTION = 4
"""How many runs avoid a feature for each run that it has ended."""


def features_of(kind: str, action: str) -> list[str]:
    if action:
        return [_ACTION + action]
    return [feature for feature, kinds in FEATURES.items() if kind in kinds]


def culprit(suspects: Mapping[str, int], failures: int) -> str:
    """The feature that has preceded most failures of a finding, or "". ``suspects`` has the count of each.

    A wrong guess corrects itself, because the finding then recurs without that feature.
    """
    ranked = [*(feature for feature in FEATURES if feature in suspects), *sorted(suspects)]
    likely = [feature for feature in ranked if 2 * suspects[feature] > failures]
    return max(likely, key=suspects.__getitem__, default="")


def avoided_features(memory: Memory, draw: Draw) -> list[str]:
    """Each failure buys only a few runs without its feature, because bugs cluster: that feature may have more."""
    owed = [name for name, failures in memory.hazards.items() if memory.runs_without.get(name, 0) < CAUTION * failures]
    return [feature for feature in owed if draw() < USUALLY]


def omitted_features(memory: Memory, draw: Draw) -> list[str]:
    if memory.episodes < EPISODES_WITH_EVERYTHING or any(entry.is_due for entry in entries(memory.table)):
        return []
    return [feature for feature in FEATURES if draw() < RARELY]


def offer_without(offer: Offer, features: Collection[str]) -> Offer:
    """An action and its undo go together. The offer stays whole if no kind of fault would be left."""
    unwanted = {action for action in offer.actions if _ACTION + action in features}
    undoes = {undo: action for undo, action in offer.undoes.items() if unwanted.isdisjoint((undo, action))}
    unwanted |= {*offer.undoes, *offer.undoes.values()} - {*undoes, *undoes.values()}
    actions = tuple(action for action in offer.actions if action not in unwanted)
    lost_kinds = {kind for feature in features for kind in FEATURES.get(feature, ())}
    if not actions:
        lost_kinds.add(ACTION)
    kinds = tuple(kind for kind in offer.kinds if kind not in lost_kinds)
    if not features or not kinds:
        return offer
    if FORMING_FAULTS in features:
        offer = replace(offer, forming_kinds=())
    value_bytes = 0 if LARGE_VALUES in features else offer.max_value_bytes
    return replace(offer, kinds=kinds, actions=actions, undoes=undoes, max_value_bytes=value_bytes)
