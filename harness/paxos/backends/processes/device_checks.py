"""Checks that faults have changed the files and clocks of the nodes (see ``harness.backends.observers``)."""

import math
import time
from collections.abc import Sequence
from typing import NamedTuple
from zlib import crc32

from harness.backends.observers.watch import Check, Watch
from harness.paxos.backends.processes.ledger import SyncLedger
from harness.paxos.backends.processes.node import ProcessNode
from harness.paxos.backends.processes.panel import Word
from nemesis.backend_interface import Evidence
from nemesis.faults import KINDS, Trait
from nemesis.faults.disks import DiskDamage
from nemesis.faults.evidence import CONTRADICTED
from nemesis.faults.power import PowerCut
from nemesis.faults.steps import OnClock

RATE_SAMPLE_S = 0.002
ROUNDING_NS = 100


def _checksum(content: bytes) -> int:
    return crc32(content.rstrip(b"\0"))  # padding is no data


def present_files(ledger: SyncLedger) -> dict[str, int]:
    """The checksum of each file of a dead node."""
    return {name: _checksum((ledger.directory / name).read_bytes()) for name in ledger.current_listing()}


def durable_files(ledger: SyncLedger) -> dict[str, int]:
    """What ``present_files`` must be after all unsynced data is lost."""
    paths = ledger.paths()
    listing = ledger.listings()[0]
    return {name: _checksum(ledger.synced_content(inode, paths[inode])) for name, inode in listing.items()}


class _DeviceCheck(Check):
    def __init__(self, watch: Watch, nodes: Sequence[ProcessNode]) -> None:
        self._watch = watch
        self._nodes = nodes

    def after_inject(self) -> Evidence:
        for node in self._nodes:
            if objection := self._objection(node):
                return {CONTRADICTED: f"{node.name} {objection}"}
        return {}

    def _objection(self, node: ProcessNode) -> str:
        raise NotImplementedError


class PowerLost(_DeviceCheck):
    """Whatever has survived a power cut is on the disk."""

    def _objection(self, node: ProcessNode) -> str:
        return "" if present_files(node.ledger) == durable_files(node.ledger) else "still had unsynced data"


class Wiped(_DeviceCheck):
    def _objection(self, node: ProcessNode) -> str:
        return "still had files" if node.ledger.current_listing() else ""


class Corrupted(Check):
    def __init__(self, watch: Watch, nodes: Sequence[ProcessNode]) -> None:
        self._active = watch.active
        self._nodes = {node.id: node for node in nodes}
        self._at_death = {node.id: present_files(node.ledger) for node in nodes if not node.alive}

    def on_exit(self, node: int) -> None:
        if node in self._nodes and node not in self._at_death:
            self._at_death[node] = present_files(self._nodes[node].ledger)

    def after_inject(self) -> Evidence:
        without_data = self._active.evidence.get("intact", ())
        for node in self._nodes.values():
            if node.name not in without_data and present_files(node.ledger) == self._at_death.get(node.id):
                return {CONTRADICTED: f"the files of {node.name} did not change"}
        return {}


class _Reading(NamedTuple):
    """A node's clock, between two readings of the real one. A busy machine only widens that interval."""

    earliest_ns: int
    clock_ns: int
    latest_ns: int

    @classmethod
    def of(cls, node: ProcessNode) -> _Reading:
        tries = [cls(time.monotonic_ns(), node.panel.now_ns(), time.monotonic_ns()) for _ in range(3)]
        return min(tries, key=lambda reading: reading.latest_ns - reading.earliest_ns)


class ClockChanged(_DeviceCheck):
    """Measures the clock that the harness shares with a node. The node's process reports if it uses another."""

    def __init__(self, watch: Watch, nodes: Sequence[ProcessNode]) -> None:
        super().__init__(watch, nodes)
        self._before = {node.id: _Reading.of(node) for node in nodes}

    def _objection(self, node: ProcessNode) -> str:
        if not self._has_jumped(node):
            return "did not have its clock moved"
        return "" if self._has_planned_rate(node) else "did not have its clock run at the planned rate"

    def _planned_rate(self, node: ProcessNode) -> float:
        on_clock = [one for one in self._watch.active_on(node.id) if KINDS[one.fault.kind].device == "clock"]
        return math.prod(float(active.params.get("rate", 1)) for active in on_clock)

    def _has_jumped(self, node: ProcessNode) -> bool:
        params = self._watch.active.params
        before = self._before[node.id]
        after = _Reading.of(node)
        rate = self._planned_rate(node)
        earlier_rate = rate / float(params.get("rate", 1))
        most_ns = (after.latest_ns - before.earliest_ns) * max(rate, earlier_rate)
        ticked_ns = after.clock_ns - before.clock_ns - int(params.get("offset_ns", 0))
        return 0 <= ticked_ns <= most_ns + ROUNDING_NS

    def _has_planned_rate(self, node: ProcessNode) -> bool:
        first = _Reading.of(node)
        time.sleep(RATE_SAMPLE_S)
        second = _Reading.of(node)
        rate = self._planned_rate(node)
        least_ns = (second.earliest_ns - first.latest_ns) * rate - ROUNDING_NS
        most_ns = (second.latest_ns - first.earliest_ns) * rate + ROUNDING_NS
        return least_ns <= second.clock_ns - first.clock_ns <= most_ns

    def before_heal(self) -> Evidence:
        for node in self._nodes:
            if node.panel.words[Word.USES_OTHER_CLOCK]:
                return {CONTRADICTED: f"{node.name} did not use the changed clock"}
        return {}


def device_checks(watch: Watch, nodes: Sequence[ProcessNode]) -> list[Check]:
    kind = KINDS[watch.active.fault.kind]
    if isinstance(kind.steps, PowerCut):
        return [PowerLost(watch, nodes)]
    if isinstance(kind.steps, DiskDamage):
        return [Wiped(watch, nodes) if kind.has(Trait.EMPTIES_DISK) else Corrupted(watch, nodes)]
    if isinstance(kind.steps, OnClock):
        return [ClockChanged(watch, nodes)]
    return []
