"""Descriptive aliases for strategies.

Plans and records store the names from earlier releases; both are accepted everywhere.
"""

DESCRIPTIVE = {
    "aimed": "critical-steps",
    "boundaries": "crash-at-each-write",
    "brink": "crash-in-recovery",
    "calm": "no-faults",
    "castaway": "isolated-leader",
    "coup": "random-quorums",
    "doubt": "lost-replies",
    "echo": "repeated-catch-up",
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
    "schism": "conflicting-values",
    "second_try": "resumed-election",
    "succession": "short-lived-leaders",
    "takeover": "leader-failover",
    "together": "combined-features",
    "twins": "same-round-leaders",
    "untimely": "late-messages",
    "usurp": "replace-live-leader",
}
"""Name in earlier releases -> descriptive name."""
_RELEASED = {new: old for old, new in DESCRIPTIVE.items()}

FOR_ANY_SYSTEM = ("storm", "outside", "boundaries", "lost_disks", "rolling_upgrade")
"""The strategies that need no knowledge of a protocol or its timing."""


def descriptive(name: str) -> str:
    return DESCRIPTIVE.get(name, name)


def released(name: str) -> str:
    return _RELEASED.get(name, name)
