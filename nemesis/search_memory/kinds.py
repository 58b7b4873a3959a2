"""Groups of fault kinds that the search treats alike."""

STALL = "stall"
INTERLEAVE = "interleave"
ACTION = "action"
WITHHOLD = "withhold"
SEVER = "sever"
WIPE = "wipe"
CLIENT_RESET = "client_reset"
CRASHES = ("kill", "power", "terminate")
OUTAGES = ("partition", "pause", *CRASHES)
"""These make a node unavailable to the other nodes."""
ERRORS = ("io_error", "sync_error", "disk_full")
DEGRADING = ("drop", "duplicate", "reorder", "throttle", "stutter", "hog", "starve", "hold", "clock_drift")
FAVOURED_KINDS = ("power", "partition", "kill")
DESTRUCTIVE = ("corrupt", WIPE)
"""These destroy acknowledged data, which few systems claim to survive."""
ONLY_ON_REQUEST = frozenset({*DESTRUCTIVE, "upgrade", CLIENT_RESET})
"""The search leaves these out, except that it resets the clients of a specification."""
