"""Migrates the stamps of a node's log, which some releases counted from the node's start until the load began."""

Row = tuple[str, str, int]
"""Stamp, text and process id."""


def migrated_start_up(start_up: list[Row]) -> list[Row]:
    """The lines before the load, moved back so that the last is at 0 or before. They keep their spacing."""
    if not start_up:
        return []
    last_stamp, _, _ = start_up[-1]
    shift_s = max(0.0, float(last_stamp))
    return [(f"{float(stamp) - shift_s:.9f}", text, pid) for stamp, text, pid in start_up]
