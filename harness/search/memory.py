"""What a campaign has learned: fault injection sites, the faults tried at each site (``strikes``), and line coverage.

Each task carries a copy, and each result returns what its run has added, so workers share nothing else. A run stores concrete
faults, so its plan replays without the memory.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from harness.backends.virtual.code_sites import known_coverage
from harness.errors import UserError
from harness.lines import coverage
from harness.lines.coverage import Coverage, read_coverage
from harness.record.search_files import SEARCH, SITES, Search, Step, read_search, read_sites, write_json
from harness.runs.scheduling import known_sites
from nemesis.sites import CODE
from nemesis.storm.memory import Memory


class _Packet(msgspec.Struct):
    sites: Memory
    coverage: Coverage


@contextmanager
def remembering(packed: bytes) -> Iterator[None]:
    """Runs in this block start from ``packed``, a result of ``CampaignMemory.packed()``. If it is empty, coverage is off."""
    packet = msgspec.msgpack.decode(packed, type=_Packet) if packed else None
    with known_sites(packet.sites if packet else None), known_coverage(packet.coverage if packet else None):
        yield


def learned_in(run: Path) -> bytes:
    return msgspec.msgpack.encode(_Packet(read_sites(run) or Memory(), read_coverage(run)))


class CampaignMemory:
    def __init__(self, search: Search | None = None) -> None:
        self.search = search or Search()
        self.sites, self.coverage = Memory(), Coverage()
        self._resumed = False

    @classmethod
    def load(cls, directory: Path) -> CampaignMemory:
        """Raises UserError if the directory holds no search that can be continued."""
        search, sites = read_search(directory), read_sites(directory)
        if search is None or sites is None:
            raise UserError(
                f"--continue {directory}: {SEARCH if search is None else SITES} is missing or damaged; name the directory of a "
                "campaign that ran a --system with the default strategy, such as store/campaign/latest"
            )
        memory = cls(search)
        memory.sites, memory.coverage, memory._resumed = sites, read_coverage(directory), True
        return memory

    def packed(self) -> bytes:
        return msgspec.msgpack.encode(_Packet(self.sites, self.coverage))

    def add(self, learned: bytes, seed: int) -> None:
        added = msgspec.msgpack.decode(learned, type=_Packet)
        if self._resumed and added.coverage.programs:
            self._resumed = False
            if self.coverage.programs and not added.coverage.programs.keys() <= self.coverage.programs.keys():
                self._forget_lines(added.coverage)
        self.sites.add(added.sites)
        self.coverage = self.coverage.merge(added.coverage)
        struck = [kinds for site, kinds in self.sites.strikes.items() if not site.startswith(CODE)]
        self.search.next_seed = max(self.search.next_seed, seed + 1)
        self.search.progress.append(
            Step(
                self.sites.episodes,
                len(self.sites.observable_sites()),
                sum(map(len, struck)),
                len(self.sites.strikes) - len(struck),
                sum(int.from_bytes(one.reached).bit_count() for one in self.coverage.programs.values()),
            )
        )

    def _forget_lines(self, current: Coverage) -> None:
        """Discard line-based data, because the program has been rebuilt and its lines have moved. Sites are discovered anew."""
        self.coverage = Coverage({key: one for key, one in self.coverage.programs.items() if key in current.programs})
        self.sites.strikes = {site: kinds for site, kinds in self.sites.strikes.items() if not site.startswith(CODE)}
        self.sites.sites, self.sites.observed = {}, {}

    def save(self, directory: Path) -> None:
        """Write the sites, search state and coverage to ``directory``. Raises OSError."""
        if self.sites.episodes:
            write_json(directory / SITES, self.sites)
            write_json(directory / SEARCH, self.search)
        if self.coverage.programs:
            write_json(directory / coverage.FILE, self.coverage)
