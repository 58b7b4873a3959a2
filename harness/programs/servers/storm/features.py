"""Leaves some faults out of a run, so that a bug which has been found does not keep ending runs.

If a finding needs a power cut, many later runs have none, and so get further. Power cuts are then a *feature*. A
feature can be a group of fault kinds, an operator action, a scenario, or the faults at one step. The campaign decides
which one to blame (``harness/campaigns/blame.py``).
"""

from collections.abc import Collection

from msgspec.structs import replace

from harness.programs.servers.storm.episode import Episode, site_of
from harness.programs.servers.storm.offer import Offer
from nemesis.search_memory.kinds import (
    ACTION,
    CLIENT_RESET,
    CRASHES,
    ERRORS,
    INTERLEAVE,
    SEVER,
    STALL,
    WIPE,
    WITHHOLD,
)
from nemesis.search_memory.memory import Memory

LARGE_VALUES = "large values"
FORMING_FAULTS = "faults while the cluster forms"
_ACTION = "the action "
_SITE = "faults at "
_SCENARIO = "the scenario "
BASIC_FEATURES = {"crashes": CRASHES, "partitions": ("partition",)}
"""Most scenarios need these, so they are blamed only if nothing else can be."""
FEATURES: dict[str, tuple[str, ...]] = {
    FORMING_FAULTS: (),
    "replaced members": (WIPE,),
    "disk errors": ERRORS,
    "wrong clocks": ("clock_jump", "clock_drift"),
    "late and broken messages": (WITHHOLD, SEVER, CLIENT_RESET),
    "held threads": (STALL, INTERLEAVE),
    "power cuts": ("power",),
    LARGE_VALUES: (),
    "shutdowns": ("terminate",),
    "pauses": ("pause",),
    **BASIC_FEATURES,
}
"""Each with its fault kinds, the likeliest culprits first."""
REPEATED_SHARE = 0.15
"""The share of the runs that known findings may end. It is not zero, because their features may have more bugs."""


def features_of(kind: str, action: str = "", site: str = "") -> list[str]:
    """The features that a fault belongs to."""
    features = [feature for feature, kinds in FEATURES.items() if kind in kinds]
    if action:
        features.append(_ACTION + action)
    if site:
        features.append(_SITE + site)
    return features


def scenario_feature(stimulus: str) -> str:
    return _SCENARIO + stimulus


def features_in(episode: Episode) -> set[str]:
    """The episode's scenario and sites."""
    sites = filter(None, map(site_of, episode.all_faults))
    return {scenario_feature(episode.stimulus), *(_SITE + site for site in sites)}


def likeliest_first(features: Collection[str]) -> list[str]:
    """Failures rarely share a site or an action by chance, and leaving one out loses little."""
    prefixes = (_SITE, _ACTION, *FEATURES, _SCENARIO)
    return [feature for prefix in prefixes for feature in sorted(features) if feature.startswith(prefix)]


def avoided_features(memory: Memory, *, keeps_kinds: bool = False) -> list[str]:
    """The features that have used up their part of ``REPEATED_SHARE``. ``keeps_kinds``: only sites and scenarios."""
    repeats = {feature: failures - 1 for feature, failures in memory.hazards.items() if failures > 1}
    avoided = [feature for feature in repeats if repeats[feature] > REPEATED_SHARE * memory.runs / len(repeats)]
    return [feature for feature in avoided if not keeps_kinds or feature.startswith((_SITE, _SCENARIO))]


def kinds_of(features: Collection[str]) -> set[str]:
    return {kind for feature in features for kind in FEATURES.get(feature, ())}


def offer_without(offer: Offer, features: Collection[str]) -> Offer:
    """An action and its undo go together. The offer stays whole if no kind of fault would be left."""
    unwanted = {action for action in offer.actions if _ACTION + action in features}
    undoes = {undo: action for undo, action in offer.undoes.items() if unwanted.isdisjoint((undo, action))}
    unwanted |= {*offer.undoes, *offer.undoes.values()} - {*undoes, *undoes.values()}
    actions = tuple(action for action in offer.actions if action not in unwanted)
    lost_kinds = kinds_of(features)
    if not actions:
        lost_kinds.add(ACTION)
    kinds = tuple(kind for kind in offer.kinds if kind not in lost_kinds)
    if not features or not kinds:
        return offer
    if FORMING_FAULTS in features:
        offer = replace(offer, forming_kinds=())
    value_bytes = 0 if LARGE_VALUES in features else offer.max_value_bytes
    return replace(offer, kinds=kinds, actions=actions, undoes=undoes, max_value_bytes=value_bytes)
