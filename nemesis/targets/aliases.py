"""Names for nodes by their role at one moment: ``@leader``, ``@follower1``, ``@follower2``, … and ``@followers``.

A fault with ``from_ns`` may use them wherever a node's name is allowed. They keep their meaning when the leader changes
later, so several faults can hit the same node without naming it in the plan.
"""

import re
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from nemesis.backend_interface import AgentView
from nemesis.draws import Draw, sample
from nemesis.faults import Fault
from nemesis.triggers import split_site

LEADER = "@leader"
FOLLOWERS = "@followers"
_ALIAS = re.compile(r"@\w+")


def follower_aliases(nodes: int) -> list[str]:
    return [f"@follower{number}" for number in range(1, nodes)]


def assign(agents: Sequence[AgentView], leader: int | None, draw: Draw) -> dict[str, str]:
    """Alias -> name. Followers are in random order, and trusted nodes last. If nobody leads, a random node is ``@leader``."""
    shuffled = sample(draw, agents, len(agents))
    ordered = sorted(shuffled, key=lambda view: (view.trust.is_whole, view.id != leader))
    return aliases_in_order([view.name for view in ordered])


def aliases_in_order(names: Sequence[str]) -> dict[str, str]:
    """Alias -> name, with the first name as the leader."""
    first, *rest = names
    return {LEADER: first, FOLLOWERS: ",".join(rest), **dict(zip(follower_aliases(len(names)), rest, strict=True))}


def uses_aliases(fault: Fault) -> bool:
    """Whether aliases decide which nodes or links the fault hits."""
    trigger, _ = split_site(fault.trigger or "")
    return any(_ALIAS.search(text) for text in (fault.target, trigger, str(fault.params.get("peer", ""))))


def bind_aliases(fault: Fault, names: Mapping[str, str]) -> Fault:
    """The fault with node names in place of its aliases. A site is left alone, because its text may contain "@"."""

    def bind_text(text: str) -> str:
        return _ALIAS.sub(lambda alias: names.get(alias[0], alias[0]), text)

    def bind_trigger(text: str) -> str:
        head, site = split_site(text)
        return f"{bind_text(head)} {site}".strip() if site else bind_text(text)

    return replace(
        fault,
        target=bind_text(fault.target),
        trigger=fault.trigger and bind_trigger(fault.trigger),
        until=fault.until and bind_trigger(fault.until),
        params={name: bind_text(str(value)) if name == "peer" else value for name, value in fault.params.items()},
    )
