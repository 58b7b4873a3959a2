"""Trial restarts: they test what an agent (node) would recover if its power failed now.

A bug in logging, checkpoints or recovery shows only if the power fails at the right moment. So recovery is tried on a
copy of the disk, after syncs that changed the set of files and sometimes after others. This does not affect the run:
nothing is sent or recorded, and none of its random numbers are used. If the agent would lose a promise, vote or other
state that it has reported to its peers, the trigger ``would_forget`` fires. Its fault then causes a real restart, which
the checks see.
"""

from collections.abc import Callable
from random import Random
from typing import Any

from harness.errors import NOT_THE_TESTED_CODE
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.oracles.events import Unused
from harness.paxos.oracles.oracle import Handler
from harness.paxos.oracles.recall import RECOVERY_KINDS, Recall, Step
from paxos_impl.node import Node

TRIALS_AFTER_EVENT = {"installed": 3, "restored": 1}
"""Event -> how many of the next syncs get a trial restart.

These events can leave an agent's memory ahead of its files.
"""
ALWAYS_TRIED_SYNCS = 6
"""The first this many syncs that change the set of files always get a trial restart.

Later ones get one ever more rarely.
"""
ONE_SYNC_IN = 64
"""Of the other syncs, one in this many is followed by a trial restart."""


class TrialRestarts:
    """The trial restarts of one run. Each one has to read the agent's whole log."""

    under_way = False
    """Whether a trial restart is running in this process. The agents' code is then not part of any run."""

    def __init__(self, seed: int, recall: Recall) -> None:
        self.seed = seed
        self.recall = recall
        self.made = 0
        self._draw = Random(f"{seed}/rehearsals").random
        self._changes: dict[int, int] = {}
        """Each agent's ``disk.name_syncs`` at the last decision, to see whether its set of files has changed."""
        self._syncs_to_try: dict[int, int] = {}
        """For each agent, how many of its next syncs will be followed by a trial restart."""
        self.handlers: dict[str, Handler] = {kind: self._listener(syncs) for kind, syncs in TRIALS_AFTER_EVENT.items()}

    def _listener(self, syncs: int) -> Handler:
        def on_step(
            agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
        ) -> None:
            self._syncs_to_try[agent] = syncs

        return on_step

    def is_due(self, process: SimulatedProcess) -> bool:
        """Decide whether to try a restart after the sync that has just ended. Call it once per sync: it counts them."""
        if process.disk_was_damaged:
            return False
        agent = process.id
        changes = process.disk.name_syncs
        if self._syncs_to_try.get(agent, 0):
            self._syncs_to_try[agent] -= 1
            return True
        changed = self._changes.get(agent) != changes
        self._changes[agent] = changes
        one_in = changes / ALWAYS_TRIED_SYNCS if changed else ONE_SYNC_IN
        return self._draw() * one_in < 1.0

    def would_forget(self, process: SimulatedProcess, now_ns: int) -> bool:
        """Whether a power cut now would harm the agent.

        It would if the agent could not start, or lost state that it has reported to peers.
        """
        self.made += 1
        steps: list[Step] = []

        def trace(kind: str, ballot: Any = None, slot: int = 0, value: Any = None, extra: Any = None, /) -> None:
            if kind in RECOVERY_KINDS:
                steps.append((kind, ballot, slot, value, extra))

        draw: Callable[[], float] = Random(f"{self.seed}/rehearsals/{self.made}").random
        disk = process.disk.after_power_cut()
        TrialRestarts.under_way = True
        try:
            node = Node(process.config, process.incarnation + 1, disk, draw, trace, process.parts)
            node.start(now_ns)
        except NOT_THE_TESTED_CODE:
            raise
        except Exception, SystemExit:
            return True
        finally:
            TrialRestarts.under_way = False
        return self.recall.would_forget(process.id, steps)
