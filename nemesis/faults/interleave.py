"""The fault that stalls threads briefly at many places at once.

A *place* is a source line or function, written as in a trigger, or a system call, such as ``call:futex``.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from nemesis.backend_interface import Parameter
from nemesis.faults.fault import LONGEST_NS, ParameterSpec
from nemesis.faults.interference import Interference
from nemesis.faults.kind import Kind, Words
from nemesis.faults.traits import Trait

CALL = "call:"
WAKE = CALL + "wake"
"""The return from a futex call that has woken another thread, as when a contended lock is released."""
WATCHING = 2
"""The fault holds nothing for so many times ``longest_ns``. A place that waits this long for a visit is rare."""
HOLDS = "holds"
PLACES = "places"
"""In a node's evidence: how often a thread was held, and where."""


def named_places(params: Mapping[str, Parameter]) -> list[str]:
    """The places to which the parameter ``at`` restricts the fault; empty if it chooses them itself."""
    return str(params.get("at", "")).split()


def places_held(targets: Sequence[str], evidence: Mapping[str, Any]) -> list[str]:
    """The places at which any node has held a thread, the rarest first."""
    ranked = [pair for name in targets for pair in enumerate(evidence.get(name, {}).get(PLACES, ()))]
    return list(dict.fromkeys(place for _, place in sorted(ranked)))


class Interleave(Interference):
    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        return any(evidence.get(name, {}).get(HOLDS) for name in targets)


INTERLEAVE = Kind(
    "interleave",
    "simulation",
    "Holds the target's threads briefly at many places, so that they overtake each other: around locks, channels and "
    "system calls, and in code that runs rarely. In virtual time only.",
    "interleave the threads of {targets}",
    {
        "longest_ns": ParameterSpec(100_000_000, 100_000, LONGEST_NS, about="the longest hold, ns"),
        "share": ParameterSpec(0.5, 0, 1, about="the share of the places that is used; the seed chooses which"),
        "at": ParameterSpec("", about="use only these places, such as `line:store.go:170 call:futex`"),
    },
    steps=Interleave(),
    traits=Trait.HOLDS_THREADS | Trait.ONLY_TIMING | Trait.BACKGROUND,
    words=Words("threads were held briefly on {who}", noun="interleaving", shows_parameters=False),
)
