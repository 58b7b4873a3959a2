"""Reads the latest changes back after a cell's fault or a restart, to see whether one was lost.

That must come before the verification, whose own writes could hide the loss.
"""

from typing import cast

from harness.programs.servers.storm.episode import FOLLOW_UP, LOAD
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.scheduled_faults import ScheduledFaults, Steps
from nemesis.faults import Fault
from nemesis.faults.clients import ClientHost
from nemesis.scheduling.growing_plan_scheduler import GrowingPlanScheduler
from nemesis.search_memory import tuning
from nemesis.tolerance.damaged_nodes import minority_of

CHANGES = 12
"""About as many as an episode of the table and its verification make."""


def reads_back(scene: Scene) -> bool:
    has_plain_reads = not scene.offer.is_specified and not scene.offer.trust
    return scene.has("surge") and has_plain_reads


def can_read_and_cut(scene: Scene) -> bool:
    """In a larger cluster, the peers would restore what the struck node has lost."""
    return reads_back(scene) and scene.has("power") and not minority_of(len(scene.cluster.nodes))


def read_back(live: GrowingPlanScheduler, faults: ScheduledFaults, scene: Scene, struck: int) -> Steps:
    """Ask the struck node first, and wait for the answers. If none come, the verification will judge that."""
    if not any(view.up for view in live.backend.agents()):
        return
    faults.add_now([_reads(f"agent:{live.names[struck]}", scene.dice.patience_ns + scene.knowledge.recovery_ns)])
    index = faults.indexes[-1]
    host = cast(ClientHost, live.backend)
    yield lambda: index not in live.busy() or str(index) in host.client_report().get("surges", ())
    if index in live.active():
        live.end_now(index)


def read_and_cut(scene: Scene, strike: Fault) -> tuple[Fault, ...]:
    """After the strike, only reads come before a power cut. The next write's sync would store what they have seen."""
    cut_ns = strike.duration_ns + scene.dice.short_ns + scene.knowledge.recovery_ns
    cut = Fault("power", "all", at_ns=cut_ns, duration_ns=tuning.DOWN_NS, params={"unsynced": "lost"}, name=FOLLOW_UP)
    return _reads("all", cut_ns + tuning.DOWN_NS), cut


def _reads(target: str, length_ns: int) -> Fault:
    return Fault("surge", target, at_ns=0, duration_ns=length_ns, params={"recent": CHANGES}, name=LOAD)
