"""Asks every node for its state digest (``System.digest``) until they agree. Runs in the clients' sandbox."""

import hashlib
import json
import threading
import time
from collections.abc import Collection, Iterator
from typing import Any

from harness.programs.clients.caller import describe_exception, recordable
from harness.systems.own_code.calls import attempt
from harness.systems.system import Cluster, Node, System

SHORTEST_PAUSE_S = 0.1
USUAL_PAUSE_S = 0.5
"""The pause between polling rounds.

Simulating a round costs as much as simulating several hundred idle milliseconds.
"""
BACKOFF = 0.5
"""A longer pause, as a share of the time for which no digest has changed."""
MARGIN_S = 1.5
"""A longer pause ends at least this long before a decisive moment."""
ANSWER_S = 5.0
"""How long to wait for one call, and for a node that gives no digest while the others agree."""
MAX_DIGEST_LENGTH = 80
"""A longer digest, such as a whole state, is recorded as its hash."""


class DigestComparison:
    def __init__(self, system: System, cluster: Cluster) -> None:
        self._system = system
        self._cluster = cluster
        self._silent: set[str] = set()
        """The nodes that gave no digest last time, and are not waited for again."""
        self._lags = False
        """Whether an earlier comparison needed more than one round. If so, later comparisons start with a pause."""

    def rounds(self, required: Collection[int], limit_s: float = 0.0) -> Iterator[tuple[bool, dict[str, Any]]]:
        """Polls the nodes, and yields whether they agree, with the evidence.

        ``stable``: no digest changed in the second half of the time. ``limit_s``: when the caller gives up, if known.
        """
        nodes = [node for node in self._cluster.nodes if node.number in required]
        began_s = changed_s = time.monotonic()
        last: dict[str, str] = {}
        time.sleep(SHORTEST_PAUSE_S if self._lags else 0.0)
        while True:
            digests, errors = _ask_all(self._system, self._cluster, nodes)
            now_s = time.monotonic()
            if any(last.get(node) != digest for node, digest in digests.items()):
                changed_s = now_s
            last |= digests
            waited_s = now_s - began_s
            has_heard_enough = errors.keys() <= self._silent or waited_s >= ANSWER_S
            agreed = has_heard_enough and len(set(digests.values())) <= 1
            if agreed:
                self._silent = set(errors)
            stable = now_s - changed_s >= waited_s / 2
            yield agreed, {"digests": digests, "errors": errors, "stable": stable, "waited_s": round(waited_s, 3)}
            self._lags = True
            time.sleep(pause_s(waited_s, now_s - changed_s, 0.0 if errors else limit_s))


def pause_s(waited_s: float, unchanged_s: float, limit_s: float) -> float:
    """The pause after a round. It grows while the digests stay the same.

    Two rounds decide the verdict: the last before half of the limit, and the last before the limit. So the usual pace
    resumes ahead of both.
    """
    usual_s = min(max(SHORTEST_PAUSE_S, 1.5 * waited_s), USUAL_PAUSE_S)
    decisive_s = limit_s / 2 if waited_s < limit_s / 2 else limit_s
    return max(usual_s, min(BACKOFF * unchanged_s, decisive_s - MARGIN_S - waited_s))


def _ask_all(system: System, cluster: Cluster, nodes: list[Node]) -> tuple[dict[str, str], dict[str, str]]:
    """Ask the nodes in parallel. Returns the digests and the errors, by node name."""
    digests: dict[str, str] = {}
    errors = {node.name: f"no answer within {ANSWER_S:g} s" for node in nodes}

    def ask(node: Node) -> None:
        try:
            digest = attempt(system.digest, node, cluster, yields=[])
            if digest is not None:
                digests[node.name] = _as_text(digest)
            del errors[node.name]
        except Exception as error:
            errors[node.name] = describe_exception(error)

    threads = [threading.Thread(target=ask, args=(node,), daemon=True) for node in nodes]
    for thread in threads:
        thread.start()
    until_s = time.monotonic() + ANSWER_S
    for thread in threads:
        thread.join(max(0.0, until_s - time.monotonic()))
    return dict(sorted(digests.copy().items())), errors.copy()


def _as_text(digest: object) -> str:
    if isinstance(digest, bytes):
        digest = digest.hex()
    text = digest if isinstance(digest, str) else _canonical(digest)
    if len(text) <= MAX_DIGEST_LENGTH:
        return text
    return f"sha256:{hashlib.sha256(text.encode(errors='replace')).hexdigest()[:16]}"


def _canonical(value: object) -> str:
    """Equal values give equal texts, whatever the order of their dicts and sets."""
    if isinstance(value, dict):
        items = [f"{_canonical(key)}: {_canonical(item)}" for key, item in value.items()]
        return "{" + ", ".join(sorted(items)) + "}"
    if isinstance(value, set | frozenset):
        return "{" + ", ".join(sorted(map(_canonical, value))) + "}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(_canonical, value))}]"
    return repr(value) if isinstance(value, bytes) else json.dumps(recordable(value))
