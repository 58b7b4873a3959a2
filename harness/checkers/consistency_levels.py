"""The consistency levels of registers and sets. ``harness/checkers/consistency/`` checks them."""

LINEARIZABLE = "linearizable"
SEQUENTIAL = "sequential"
READ_AFTER_WRITE = "read-after-write"

SESSION = "session"
EVENTUAL = "eventual"
WEAKER = {
    LINEARIZABLE: (SEQUENTIAL, READ_AFTER_WRITE, SESSION, EVENTUAL),
    SEQUENTIAL: (READ_AFTER_WRITE, SESSION, EVENTUAL),
    READ_AFTER_WRITE: (SEQUENTIAL, SESSION, EVENTUAL),
    SESSION: (READ_AFTER_WRITE, EVENTUAL),
    EVENTUAL: (),
}
"""For each level, the other levels that a history may still satisfy if it violates that one."""
LEVELS = {level: level for level in WEAKER} | {"regular": READ_AFTER_WRITE}
"""Maps every accepted name, including aliases, to its level."""
WEAK = WEAKER[LINEARIZABLE]
MODELS = ("register", "cas-register", "set")
ISOLATION = ("strict-serializable", "serializable", "snapshot-isolation", "read-committed", "read-uncommitted")
"""The levels of transactions, which ``harness/checkers/transactions/`` checks."""


def level_of(model: str, asked: str | None, declared: object) -> str | None:
    """The level that the workload ``asked`` for, or else the one that the system ``declared``.

    The declared level counts only if it applies to ``model``.
    """
    if asked:
        return LEVELS.get(asked, asked)
    if not isinstance(declared, str) or declared == LINEARIZABLE:
        return None
    if model in MODELS:
        return LEVELS.get(declared)
    if model == "multi-register" and declared in ISOLATION:
        return LEVELS.get(declared, declared)
    return None
