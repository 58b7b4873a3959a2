"""Migrates the strategy among a campaign's options, which ``--continue`` takes over.

In plans and rows, the name only says where a plan came from, and stays as it was stored.
"""

from typing import Any

_TODAYS_NAMES = {
    "aimed": "critical-steps",
    "boundaries": "crash-at-each-write",
    "brink": "crash-in-recovery",
    "calm": "no-faults",
    "castaway": "isolated-leader",
    "coup": "message-orders",
    "doubt": "lost-replies",
    "echo": "message-orders",
    "forgetful": "damaged-disk",
    "gaps": "log-gaps",
    "hangover": "bad-clocks",
    "heavy": "large-values",
    "heir": "leader-behind-compaction",
    "islands": "random-link-cuts",
    "laggard": "snapshot-catch-up",
    "legacy": "only-witness-lost",
    "margins": "extreme-sizes",
    "molasses": "slow-everything",
    "outside": "fixed-scenarios",
    "palimpsest": "crash-before-first-sync",
    "relapse": "repeated-crash",
    "relay": "rolling-outage",
    "scatter": "lossy-leaders",
    "schism": "message-orders",
    "second_try": "resumed-election",
    "succession": "short-lived-leaders",
    "takeover": "leader-failover",
    "together": "combined-features",
    "twins": "message-orders",
    "untimely": "late-messages",
    "usurp": "replace-live-leader",
}


def with_todays_strategy(options: dict[str, Any]) -> dict[str, Any]:
    name = _TODAYS_NAMES.get(str(options.get("strategy")))
    return options | {"strategy": name} if name else options
