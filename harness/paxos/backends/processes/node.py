"""The harness's state for one node of the ``processes`` backend, and the faults of that node's disk and clock.

The harness and the node's process share a *panel* of 64-bit words (``panel.py``). The process
publishes its progress there, and its observed disk and clock read there which faults to simulate. ``fault`` is a fault's
index in the plan.
"""

import math
import time
from pathlib import Path
from typing import NamedTuple

from harness.backends.real_time import Member
from harness.paxos.backends.processes.ledger import SyncLedger
from harness.paxos.backends.processes.panel import Panel, Word
from harness.paxos.backends.processes.power import erase, flip_synced_bit
from harness.paxos.system import AgentSpec
from nemesis.backend_interface import Evidence
from nemesis.draws import stream
from nemesis.faults import Parameter, steps_as
from nemesis.faults.disks import Conditions, DiskCondition, DiskSteps
from paxos_impl.process.host import EXIT_STORAGE


class ClockFault(NamedTuple):
    jump_ns: int
    rate: float


class ProcessNode(Member):
    """One node over all its incarnations. ``folder`` holds its log."""

    def __init__(self, spec: AgentSpec, panel: Panel, folder: Path) -> None:
        super().__init__(spec.id, spec.name, spec.role)
        self.panel = panel
        self.folder = folder
        self.ledger = SyncLedger(folder)
        self.ready = False
        """Whether its current incarnation has sent a report."""
        self.clock_faults: dict[int, ClockFault] = {}
        self._conditions = Conditions()
        """The lasting faults of its disk."""
        self._disk_was_corrupted = False

    @property
    def up(self) -> bool:
        return self.ready and self.alive

    @property
    def is_lost(self) -> bool:
        """Whether it has rightly refused to run on a disk that a fault has corrupted."""
        return self._disk_was_corrupted and not self.alive and self.exit_code == EXIT_STORAGE

    def heal_devices(self) -> None:
        self._conditions = Conditions()
        self._publish_conditions()
        for fault in list(self.clock_faults):
            self.heal_clock(fault)

    # -- the disk

    def disk_fault(self, fault: int, kind: str, params: dict[str, Parameter], seed: int) -> Evidence:
        """Begin a lasting condition such as a full disk, or else wipe or corrupt the files."""
        steps = steps_as(kind, DiskSteps)
        if isinstance(steps, DiskCondition):
            words = self.panel.words
            so_far = words[getattr(Word, steps.counter.upper())]
            self._conditions.add(fault, steps, params)
            if steps.operation == "sync_error":  # syncs fail until SYNCS_FAILED reaches FAIL_SYNCS
                words[Word.FAIL_SYNCS] = words[Word.SYNCS_FAILED] + 1
            self._publish_conditions()
            return {"armed": kind, "so_far": so_far}
        if steps.operation == "wipe":
            return erase(self.ledger)
        self._disk_was_corrupted = True
        draw = stream(f"{seed}/{self.name}")
        return flip_synced_bit(self.ledger, draw, newest=params["record"] == "newest")

    def heal_disk(self, fault: int) -> Evidence:
        self._conditions.remove(fault)
        self._publish_conditions()
        words = self.panel.words
        return {
            "appends_refused": words[Word.APPENDS_REFUSED],
            "syncs_failed": words[Word.SYNCS_FAILED],
            "syncs_slowed": words[Word.SYNCS_SLOWED],
        }

    def _publish_conditions(self) -> None:
        words = self.panel.words
        words[Word.DISK_FULL] = self._conditions.total("set_full") > 0
        words[Word.SLOW_SYNC_NS] = self._conditions.total("slow_sync")
        if not self._conditions.total("sync_error"):
            words[Word.FAIL_SYNCS] = words[Word.SYNCS_FAILED]

    # -- the clock

    def disturb_clock(self, fault: int, change: ClockFault) -> Evidence:
        self.clock_faults[fault] = change
        return self._set_clock(change.jump_ns)

    def heal_clock(self, fault: int) -> Evidence:
        """Undo a jump, or end a drift. The offset that a drift has built up remains."""
        change = self.clock_faults.pop(fault)
        return self._set_clock(-change.jump_ns)

    def _set_clock(self, jump_ns: int) -> Evidence:
        """Shift the clock, and set its rate to the product of the active drifts."""
        rate = math.prod((change.rate for change in self.clock_faults.values()), start=1.0)
        self.panel.set_clock(jump_ns=jump_ns, rate=rate)
        return {"ahead_ms": round((self.panel.now_ns() - time.monotonic_ns()) / 1e6, 3), "rate": rate}
