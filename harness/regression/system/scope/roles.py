"""Compares what each role of a cluster must do, and what may happen to it."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from harness.regression.system.scope.aspects import Aspect, Loss
from harness.systems.system import Cluster

Counts = Mapping[str, int]


def per_role(name: str, sentence: str, read: Callable[[Any, Cluster, str], int], members: Sequence[str] = ()) -> Aspect:
    """A number for each role, which must not fall. ``sentence`` may have ``{nodes}``, ``{old}`` and ``{new}``."""

    def read_all(system: Any, cluster: Cluster) -> Counts:
        return {node.role: int(read(system, cluster, node.role)) for node in cluster.nodes}

    def compare(old: Counts, new: Counts, _: object) -> Iterator[Loss]:
        for role, successor in _successors(old, new).items():
            count = sum(new.values()) if successor is None else new.get(successor, 0)
            if count < old[role]:
                nodes = f"nodes of the role `{role}`" if role else "nodes"
                yield Loss(sentence.format(nodes=nodes, old=old[role], new=count), role)

    return Aspect(name, members or [name], read_all, compare)


def _successors(old: Counts, new: Counts) -> dict[str, str | None]:
    """Roles that have new names are paired in their order. None: the only role has been split into several."""
    if len(old) == 1 and len(new) > 1 and old.keys().isdisjoint(new):
        return dict.fromkeys(old)
    renamed = dict(
        zip((role for role in old if role not in new), (role for role in new if role not in old), strict=False)
    )
    return {role: renamed.get(role, role) for role in old}
