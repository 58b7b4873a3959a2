"""Finds the sites that a node had just passed when a fault began.

A fault at a fixed time hits a narrow window by luck, and any change to the plan or the program moves that window. A
fault that waits for the site at the start of the window hits it every time.
"""

from collections import Counter
from collections.abc import Collection
from pathlib import Path
from typing import NamedTuple

from harness.record.file_operations import read_file_operations
from harness.record.log_lines import Logs
from harness.search.runner import Anchor
from nemesis.disk_risks import risk_of
from nemesis.plan import MILLISECOND
from nemesis.sites import FILE, SITE_BYTES_MAX, file_site, log_site

LOOK_BACK_NS = 300 * MILLISECOND
CONCURRENT_NS = 150 * MILLISECOND
RARE_SHARE = 0.03
"""A site is rare if it makes up less than this share of all visits."""


class Visit(NamedTuple):
    time_ns: int
    node: str
    site: str


class Trail:
    """The log lines and file operations of a run's load, in order."""

    def __init__(self, directory: Path, started_ns: int) -> None:
        visits = [Visit(line.time_ns, line.node, log_site(line.text)) for line in Logs(directory).lines]
        for time_ns, node, operation, paths in read_file_operations(directory):
            visits.append(Visit(time_ns - started_ns, node, file_site(operation, paths)))
        visits = [one for one in visits if not risk_of(one.site)]  # a risk is a coincidence, not a step
        usable = (one for one in visits if one.time_ns > 0 and 0 < len(one.site) <= SITE_BYTES_MAX)
        self._visits = sorted(usable, key=lambda one: one.time_ns)
        self._counts = Counter(one.site for one in self._visits)

    def anchors(self, time_ns: int, nodes: Collection[str]) -> tuple[Anchor, ...]:
        """The nodes' last rare site and last file operation before that time, and the last rare site of any node."""
        recent = [one for one in self._visits if time_ns - LOOK_BACK_NS <= one.time_ns < time_ns]
        rare = [one for one in recent if self._is_rare(one.site)]
        own_rare = [one for one in rare if one.node in nodes]
        own_files = [one for one in recent if one.node in nodes and one.site.startswith(FILE)]
        chosen = dict.fromkeys([*own_rare[-1:], *own_files[-1:], *rare[-1:]])
        return tuple(Anchor(one.node, one.site, time_ns - one.time_ns, self._previous_ns(one)) for one in chosen)

    def concurrent_sites(self, time_ns: int) -> tuple[str, ...]:
        """The first and a middle step of the rare work on files that was closest to that time."""
        near = [one for one in self._visits if abs(one.time_ns - time_ns) <= CONCURRENT_NS]
        rare = [one for one in near if one.site.startswith(FILE) and self._is_rare(one.site)]
        if not rare:
            return ()
        closest = min(rare, key=lambda one: abs(one.time_ns - time_ns))
        sites = [one.site for one in rare if one.node == closest.node]
        return tuple(dict.fromkeys((sites[0], sites[len(sites) // 2])))

    def _is_rare(self, site: str) -> bool:
        return self._counts[site] <= max(3, RARE_SHARE * len(self._visits))

    def _previous_ns(self, visit: Visit) -> int:
        same = (one.time_ns for one in self._visits if (one.node, one.site) == (visit.node, visit.site))
        return max((time_ns for time_ns in same if time_ns < visit.time_ns), default=0)
