"""What a system's storage may promise beyond the disk model. Generated faults keep these promises."""

from collections.abc import Collection

ORDERED_APPENDS = "ordered_appends"
ORDERED_WRITES = "ordered_writes"
DROPS_FAILED_PAGES = "drops_failed_pages"
PROMISES = (ORDERED_APPENDS, ORDERED_WRITES, DROPS_FAILED_PAGES)

REORDERING_MODES = ("reordered", "scattered")
"""The values of ``unsynced`` in which a power cut keeps a write although it loses an earlier one to the same file."""


def reordering_modes(promises: Collection[str]) -> tuple[str, ...]:
    """Those of ``REORDERING_MODES`` that are possible on storage with these promises."""
    if ORDERED_WRITES in promises:
        return ()
    return ("reordered",) if ORDERED_APPENDS in promises else REORDERING_MODES
