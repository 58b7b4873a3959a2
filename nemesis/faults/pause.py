"""The process is stopped for a while."""

from collections.abc import Mapping, Sequence
from typing import Any

from nemesis.backend_interface import Evidence
from nemesis.faults.children import PauseChild
from nemesis.faults.kind import Kind, Words
from nemesis.faults.processes import PauseProcess
from nemesis.faults.steps import Active, Nodes, Steps, held_only_by
from nemesis.faults.traits import Trait


class Pause(Steps):
    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        alive, evidence = nodes.running(active)
        fresh = [node for node in alive if not nodes.paused.get(node)]
        if len(fresh) < len(alive):
            evidence["already_paused"] = nodes.names(set(alive) - set(fresh))
        for node in alive:
            nodes.paused.setdefault(node, set()).add(active.index)
        return evidence | (nodes.backend.pause(fresh) if fresh else {})

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        """The evidence key ``gone`` lists the targets that were killed during the pause.

        It also lists those that were already down when it began.
        """
        released = held_only_by(nodes.paused, active)
        evidence = nodes.backend.resume(released)
        gone = {node for node in active.targets if active.index not in nodes.paused.get(node, ())}
        others = {"still_paused": nodes.names(set(active.targets) - set(released) - gone), "gone": nodes.names(gone)}
        return evidence | {key: names for key, names in others.items() if names}

    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        """It had none if the processes slept on, which SIGSTOP does not allow."""
        states = [evidence.get(name, {}) for name in targets]
        if all(seen.get("confirmed") is False and seen.get("state") == "sleeping" for seen in states):
            return False
        return super().took_effect(targets, evidence)

    def disables(self, active: Active, nodes: Nodes) -> list[int]:
        return active.targets


KIND = Kind(
    "pause",
    "process",
    "Pauses the process (SIGSTOP). It resumes when the fault ends.",
    "pause {targets}",
    lasts=False,
    leaves="stopped",
    steps=Pause(),
    on_process=PauseProcess(),
    on_child=PauseChild(),
    traits=Trait.ISOLATES,
    words=Words("{who} {was} paused"),
    milder=("partition",),
)
