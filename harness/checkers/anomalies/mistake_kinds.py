"""The kinds of mistake that a diagnosis can name, and the faults that can cause them."""

from enum import StrEnum

from nemesis.faults import Trait, kinds_with

LOSES_DATA = kinds_with(Trait.CUTS_POWER | Trait.DAMAGES_DATA | Trait.FAILS_DISK_CALLS)
RESTARTS = kinds_with(Trait.RESTARTS)
BREAKS_CONNECTIONS = kinds_with(Trait.RESETS_PEERS | Trait.RESETS_CLIENTS | Trait.CUTS_OFF_CLIENTS)
LEAVES_STATE_ALONE = kinds_with(Trait.ONLY_TIMING)
"""These faults change only the timing, so they explain a race, but no loss."""


class Kind(StrEnum):
    LOST = "lost"
    TWICE = "twice"
    STALE = "stale"
    RACE = "race"
    REFUSED = "refused"
    PARTIAL = "partial"
    REUSED_ID = "reused-id"
    UNEXPLAINED = "unexplained"
