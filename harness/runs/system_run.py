"""A run of a program that is not ours: as every other run, and what its user must be told if it does not start.

Nothing is known of the program but what its system says: it is ready when clients are served, it has recovered when every
client is served again, and it has kept its promises if what it acknowledged is there after the last power cut.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from harness.backends.maelstrom.world import MaelstromWorld
from harness.backends.output import FIRST_BYTES
from harness.backends.process_world import WorldError
from harness.backends.served import ServedWorld
from harness.backends.set_up import SetUp
from harness.errors import UserError
from harness.runs.run import _Run
from harness.systems.find import load
from harness.systems.system import System
from harness.workloads.catalogue import choose_workload, find_workload
from nemesis.patient_conductor import PatientConductor
from nemesis.plan import SECOND
from nemesis.port import Evidence

CLIENTS_START_NS = 30 * SECOND
SILENCE = 2
"""So many times what a program needs to recover it may serve nobody while faults go on; then it is dead. On a busy machine
faults keep also a healthy one silent for longer than it needs without them."""
LONGEST_READ_BACK = 10
"""So many times what a program needs to recover the last reads may take, as long as answers come."""
LOOK_AGAIN_NS = SECOND // 2
"""So often nodes that gossip are asked whether all has arrived."""


class _NobodyServed(Exception):
    """The program is dead: more faults would tell nothing more."""


class Silence:
    """How long no operation has succeeded, once one has."""

    def __init__(self) -> None:
        self._ok = 0
        self._since_ns = 0

    def lasts_ns(self, ok: int, now_ns: int) -> int:
        """``ok``: operations that have succeeded so far, as the clients told last."""
        if ok > self._ok or not ok:
            self._ok, self._since_ns = ok, now_ns
        return now_ns - self._since_ns


class SystemRun(_Run):
    """One run, phase after phase."""

    def _make_world(self, data: Path) -> Any:
        assert self.plan.system is not None
        self.system: System = load(self.plan.system)
        world = MaelstromWorld if self.plan.cluster.deployment == "maelstrom" else ServedWorld
        self.nodes = world(self.plan, self.system, self.directory, data, self._note)
        self.mistake: UserError | None = None
        self.set_up = SetUp(self.system, self.nodes, self.directory)
        return self.nodes

    def carry_out(self) -> None:
        """All phases. Raises UserError if the system could not be set up as its file says."""
        super().carry_out()
        if self.mistake is not None:
            raise self.mistake

    def _note(self, kind: str, names: tuple[str, ...], evidence: Evidence) -> None:
        if kind == "background" and self.phase == "stop":
            return  # of several processes one ended first
        super()._note(kind, names, evidence)
        if self.phase == "start" and kind in ("exit", "background"):
            self.set_up.hear(kind, names[0], evidence)

    # -- phases -------------------------------------------------------------------------------------------------------

    def _start(self) -> None:
        try:
            try:
                self.nodes.start()
            except WorldError as error:
                raise self.set_up.not_started(error) from error
            self.nodes.ask_nodes()
            self._until(lambda: self.set_up.settled(), int(self.system.start_timeout_s * SECOND))
            self.set_up.must_be_ready()
            workload = self._workload()
        except UserError as error:
            self.mistake = error
            self._fail(str(error))
            return
        self.nodes.start_clients(workload)
        if not self._until(self.nodes.clients_are_there, CLIENTS_START_NS):
            raise WorldError(f"the clients' process has not begun within {CLIENTS_START_NS / 1e9:g} s")

    def _torture(self) -> None:
        """Triggers count from here, not what the program does while it starts."""
        self.nodes.watch(self.conductor.watched_kinds)
        self.silence = Silence()
        try:
            super()._torture()
        except _NobodyServed:
            self._note("nobody_served", self.names, {"for_s": SILENCE * self.system.recovery_s})

    def _observe(self) -> None:
        """A plan that the harness drew gives nobody a reason to be silent so long; a user's plan is carried out to its end."""
        super()._observe()
        totals = self.nodes.client_totals() or self.totals
        silent_ns = self.silence.lasts_ns(totals.get("ok", 0), self.nodes.now_ns())
        if silent_ns > SILENCE * self.system.recovery_s * SECOND and isinstance(self.conductor, PatientConductor):
            raise _NobodyServed

    def _workload(self) -> str:
        """What clients ask for: what the plan names, else the first of the list that fits the system."""
        assert self.plan.system is not None
        offered = set(self.nodes.offered)
        name = choose_workload(self.plan.system.workload, offered, self.system.name)
        workload = find_workload(name)
        facts = {
            "name": name,
            "model": workload.model,
            "init": workload.init,
            "level": workload.level,
            "offered": sorted(offered),
        }
        self._note("workload", (), facts)
        return name

    def _converged(self) -> bool:
        """Nobody can tell from outside; the last reads ask every node."""
        return True

    def _after_heal(self) -> None:
        super()._after_heal()
        if self._whole and not self.plan.final_power_cut:
            self._note("last_reads", self.names, self._read_back())

    def _cut_power_of_all(self) -> None:
        """Where disks are not ours, all are killed at least. Whom nobody is served by any more needs no further blow."""
        totals = self.nodes.client_totals()
        if totals is not None and not totals["progressed"]:
            return
        self.phase = "power cut"
        world, everyone = self.nodes, list(range(len(self.names)))
        kind = "kill" if "power" in world.unsupported else "power"
        evidence = world.kill(everyone) if kind == "kill" else world.power_cut(everyone, "lost", self.plan.seed)
        self._record("begin", -1, kind, self.names, evidence)
        evidence = world.restart(everyone)
        self._record("end", -1, kind, self.names, evidence | self._read_back())

    def _read_back(self) -> Evidence:
        """Have every node asked for all that the workload wants to know at last."""
        quiet_ends_ns = self.nodes.now_ns() + int(self.system.quiet_s * SECOND)
        while True:
            late = self.nodes.now_ns() >= quiet_ends_ns
            self._note("last_questions", self.names, {})
            self.nodes.order_clients("read_back")
            answered = self._until_all_answered()
            if late or self.nodes.all_is_there():
                break
            self._until(lambda: False, min(LOOK_AGAIN_NS, max(0, quiet_ends_ns - self.nodes.now_ns())))
        return {"read_back": answered, "last_reads": self.nodes.last_reads()}

    def _until_all_answered(self) -> bool:
        """Who is back may need longer to answer everything: on a busy machine a long queue is not emptied at once."""
        for _ in range(LONGEST_READ_BACK):
            before = self.nodes.client_totals() or {}
            if self._until(self._all_answered, self.plan.settle_ns):
                return True
            if (self.nodes.client_totals() or {}).get("ok", 0) <= before.get("ok", 0):
                break
        return False

    def _all_answered(self) -> bool:
        states = set(self.nodes.last_reads().values())
        return "answered" in states and states <= {"answered", "refuses"}

    def _stop(self) -> None:
        self.phase = "stop"
        self._note("load", (), {"began_ns": self.nodes.started_ns})
        self._note("disks", self.names, self.set_up.disks())
        if floods := self.set_up.floods():
            self._note("flood", tuple(floods), {"first_bytes": FIRST_BYTES})
        super()._stop()
