"""Learns which node serves which keys, for systems whose nodes refuse the keys that they do not own."""

from typing import Any


class Shards:
    def __init__(self) -> None:
        self._owners: dict[str, int] = {}
        """Key -> the node that served it last."""
        self._last_keys: dict[int, Any] = {}
        self._shared_ns: dict[int, int] = {}
        """Node -> when another node first served one of its keys."""
        self._declined_ns: dict[int, int] = {}
        """Node -> when it first declined a request."""

    def observe(self, key: Any, node: int, ok: bool, declined: bool, now_ns: int) -> None:
        if key is None:
            return
        if ok:
            previous = self._owners.get(str(key), node)
            if previous != node:
                self._shared_ns.setdefault(previous, now_ns)
            self._owners[str(key)] = node
            self._last_keys[node] = key
        elif declined:
            self._declined_ns.setdefault(node, now_ns)

    def owner(self, key: Any) -> int | None:
        return self._owners.get(str(key))

    def key_of(self, node: int) -> Any:
        """The key that the node served last, or None."""
        return self._last_keys.get(node)

    def handed_over(self, healthy_until_ns: int) -> set[int]:
        """The nodes that had keys of their own before the first fault, and lost some since.

        They may own nothing now.
        """
        nodes = set()
        for node, shared_ns in self._shared_ns.items():
            declined_while_healthy = node in self._declined_ns and self._declined_ns[node] < healthy_until_ns
            if declined_while_healthy and shared_ns >= healthy_until_ns:
                nodes.add(node)
        return nodes
