"""The faults that a consensus program claims to tolerate."""

from collections.abc import Collection, Iterable
from itertools import chain

import msgspec

from harness.text.lists import joined
from nemesis.draws import sample, stream
from nemesis.tolerance.excluded_faults import ruled_out

USUAL_KINDS = frozenset(
    {"kill", "power", "pause", "stutter", "stall", "drop", "partition", "duplicate", "delay", "reorder", "reset"}
)
ON_DATAGRAMS = ("duplicate", "reorder", "drop")
UDP = "UDP"
TCP = "TCP"
UNIX = "Unix sockets"
_IN_NODE = "queues, pipes or Unix sockets within a node"
_MESSAGE_FATES = {"reorder": "late", "drop": "lost", "duplicate": "duplicated"}


def named_nodes(nodes: Iterable[str]) -> str:
    """The target that means these nodes."""
    return "agent:" + ",".join(sorted(nodes))


def allowed_kinds(excluded: Collection[str]) -> frozenset[str]:
    return USUAL_KINDS.difference(ruled_out(excluded))


def needless_on_streams(untried: Collection[str]) -> set[str]:
    """A stream loses, repeats and reorders nothing. At most its messages are late, which `delay` has tried."""
    return {"drop", "duplicate"} if "delay" in untried else {"drop", "duplicate", "reorder"}


class FaultModel(msgspec.Struct, frozen=True):
    roles: dict[str, tuple[str, ...]]
    """Role -> its nodes. A system without roles has the role ""."""
    needed: dict[str, int]
    """Role -> how many of its nodes must stay alive."""
    restarting: tuple[str, ...]
    """The nodes that recover from a crash. The others are *crash-stop*."""
    kinds: frozenset[str]
    takers: tuple[str, ...]
    """The nodes that take values."""
    likely_learners: tuple[str, ...] = ()
    """Other nodes whose messages can be slow without slowing the protocol. This only steers the search."""
    has_declared_quorum: bool = False
    max_down: dict[str, int] = {}
    """Role -> how many of its nodes may be down or recovering at once. The other roles have no limit."""
    in_flight: tuple[str, ...] = ()
    """What a partition may do to the messages on their way: ``lost``, ``held`` or both."""
    needs_peers_to_start: bool = False
    """If so, no fault comes while the cluster forms."""

    @property
    def nodes(self) -> list[str]:
        return list(chain.from_iterable(self.roles.values()))

    @property
    def is_one_program(self) -> bool:
        """Whether the agents are the processes that a single node forks."""
        return len(self.nodes) == 1

    @property
    def applicable_kinds(self) -> tuple[str, ...]:
        """A power cut needs a restart, and `reorder` makes messages late, as `delay` would."""
        needless = {"delay"} if self.restarting else {"delay", "power"}
        return tuple(sorted(self.kinds - needless))

    def role_of(self, node: str) -> str:
        return next(role for role, nodes in self.roles.items() if node in nodes)

    def spare(self, role: str) -> int:
        return max(0, len(self.roles[role]) - self.needed[role])

    def may_lose(self, role: str) -> bool:
        """Whether the others must go on without one of its nodes."""
        return bool(self.spare(role)) and self.max_down.get(role) != 0

    def crashable(self, seed: int) -> list[str]:
        """The nodes that may crash in one run. Nothing shows when a node has recovered, so a limit holds for a whole run."""
        draw = stream(f"{seed}/crashable")
        chosen = set()
        for role, nodes in self.roles.items():
            chosen.update(sample(draw, nodes, self.max_down.get(role, len(nodes))))
        return [node for node in self.nodes if node in chosen]

    def serving_quorums(self) -> list[tuple[list[str], int]]:
        """The nodes of each role, and how many a request needs. Two learners stay alive only to be compared."""
        return [(list(nodes), self._serving(role)) for role, nodes in self.roles.items()]

    def _serving(self, role: str) -> int:
        is_pair = len(self.roles[role]) == 2 and len(self.roles) > 1
        return 1 if is_pair else self.needed[role]

    def may_be_absent(self, role: str) -> int:
        """How many of its nodes the others can go on without."""
        return max(0, len(self.roles[role]) - self._serving(role))

    def in_words(self) -> str:
        return f"{self._crashes()}{self._limits()}; {describe_messages(self.kinds)}"

    def _limits(self) -> str:
        limits = [f"{most} {role}".strip() for role, most in self.max_down.items() if most < len(self.roles[role])]
        if not limits or "kill" not in self.kinds or not self.restarting:
            return ""
        return f" (at most {' and '.join(limits)} in a run)"

    def _crashes(self) -> str:
        if "kill" not in self.kinds:
            return "no agent crashes"
        if len(self.restarting) == len(self.nodes):
            return "agents crash and restart"
        if self.is_one_program:
            return "one forked agent, but no thread, may crash for good"
        restarting = [role for role, nodes in self.roles.items() if nodes[0] in self.restarting]
        if restarting:
            return f"{' and '.join(restarting)} nodes restart, the others crash for good"
        return "a minority may crash for good"


def describe_messages(kinds: Collection[str], transports: Collection[str] | None = None) -> str:
    """What these kinds of fault do to messages. ``transports``: those that were seen in use, if that is known."""
    fates = [fate for kind, fate in _MESSAGE_FATES.items() if kind in kinds]
    if not fates:
        return "messages arrive on time"
    on_udp = f"messages may be {joined(fates, 'or')}"
    if transports is None:
        return on_udp if fates == ["late"] else f"{on_udp} (on TCP, Unix sockets and Queues only late)"
    if TCP in transports and "reset" in kinds:
        on_tcp = "late, or lost in a reset"
        return f"{on_udp} on UDP, and {on_tcp} on TCP" if UDP in transports else f"messages may be {on_tcp} (TCP)"
    reliable = " and ".join(name for name in transports if name != UDP)
    if UDP not in transports:
        return f"messages are only late, never lost or duplicated ({reliable or _IN_NODE})"
    if reliable and fates != ["late"]:
        return f"{on_udp} on UDP, but are only late on {reliable}"
    return f"{on_udp} ({' and '.join(transports)})"
