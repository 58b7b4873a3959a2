"""Tells file operations apart by what led to them.

One function often serves a common purpose and a rare one: it saves the node's own snapshots, and those that the node
receives. A *phase* is the work that follows an *anchor*, which is an infrequent log line or change of a directory. Its
*steps* are sites of their own (``sites.py``)::

    file:create snap.tmp following log:installing snapshot
"""

import re
from collections import Counter
from dataclasses import dataclass, field

FOLLOWING = " following "
PHASE_NS = 500_000_000
"""How long after its anchor an operation still belongs to a phase."""
MOST_STEPS = 16
ROUTINE_VISITS = 5
ROUTINE_INTERVAL_NS = 2_000_000_000
"""A site is *routine*, and no anchor, while a node has reached it more than once per interval, plus those visits."""
MOST_COUNTS = 20_000
"""Limit on the (node, site) pairs that are counted, in case masking fails."""
_STEP = re.compile(rf"((?:before (?:\w+ )?)?file:.*?){FOLLOWING}((?:log|file):.*)")
_DIRECTORY_CHANGES = ("file:create ", "file:rename ", "file:remove ", "file:truncate ")


def split_anchor(site: str) -> tuple[str, str]:
    """The site without its anchor, and the anchor or ""."""
    step = _STEP.fullmatch(site) if FOLLOWING in site else None
    return (step[1], step[2]) if step else (site, "")


def changes_directory(site: str) -> bool:
    """Whether a file is created, replaced or cut, as in a snapshot, but not in an append."""
    return site.startswith(_DIRECTORY_CHANGES)


@dataclass
class _Phase:
    anchor: str
    ends_ns: int
    steps: set[str] = field(default_factory=set)


class Phases:
    """Follows the current phase of each node, to name its steps."""

    def __init__(self) -> None:
        self._current: dict[int, _Phase] = {}
        self._visits: Counter[tuple[int, str]] = Counter()
        self._first_ns: int | None = None

    def note_log(self, node: int, site: str, now_ns: int) -> None:
        self._begin_unless_routine(node, site, now_ns)

    def step(self, node: int, site: str, now_ns: int) -> str:
        """The name of this file operation within its phase; "" outside a phase, or if the phase has had it before."""
        phase = self._current.get(node)
        if phase is None or now_ns > phase.ends_ns:
            if changes_directory(site):
                self._begin_unless_routine(node, site, now_ns)
            return ""
        if site == phase.anchor or site in phase.steps or len(phase.steps) >= MOST_STEPS:
            return ""
        phase.steps.add(site)
        return site + FOLLOWING + phase.anchor

    def end(self, node: int) -> None:
        self._current.pop(node, None)

    def _begin_unless_routine(self, node: int, site: str, now_ns: int) -> None:
        if self._first_ns is None:
            self._first_ns = now_ns
        if (node, site) not in self._visits and len(self._visits) >= MOST_COUNTS:
            return
        self._visits[node, site] += 1
        if self._visits[node, site] <= ROUTINE_VISITS + (now_ns - self._first_ns) // ROUTINE_INTERVAL_NS:
            self._current[node] = _Phase(site, now_ns + PHASE_NS)
