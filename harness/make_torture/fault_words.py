"""Names for faults that need no glossary. Similar kinds share a name; the report tells them apart."""

_NOUNS = {
    "power": "power cut",
    "stutter": "CPU slowdown",
    "hog": "CPU slowdown",
    "partition": "network partition",
    "delay": "slow link",
    "throttle": "slow link",
    "drop": "unreliable link",
    "duplicate": "unreliable link",
    "reorder": "unreliable link",
    "corrupt": "damaged file",
    "wipe": "lost disk",
    "disk_full": "full disk",
    "sync_error": "disk error",
    "io_error": "disk error",
    "slow_sync": "slow disk",
    "members": "membership change",
    "rot": "memory error",
}


def fault_noun(kind: str) -> str:
    return _NOUNS.get(kind) or kind.replace("_", " ")
