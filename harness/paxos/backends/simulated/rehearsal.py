"""Trial restarts: what would an agent know if its power failed now?

A bug in what is logged, kept in a checkpoint or read back shows only if the power fails at the right moment. So
recovery is tried on a copy of the disk, after syncs that changed which files there are and sometimes after others. The
run itself is not touched: nothing is sent or recorded, and no random number is drawn from its streams. If the agent
would lack something that it has told others, a fault with the trigger ``would_forget`` begins at once, and the checks
judge a real restart.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Any

from harness.errors import NOT_THE_TESTED_CODE
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.oracles.oracle import Handler
from harness.paxos.oracles.recall import HEARD, Recall, Step
from paxos_impl.node import Node

BEHIND = {"installed": 3, "restored": 1}
"""Steps after which an agent may know more than its files -> after how many syncs a restart is tried."""
ALL_UP_TO = 6
"""After each of the first syncs that changed which files an agent has, a restart is tried; later after fewer and fewer."""
ONE_SYNC_IN = 64
"""Share of the other syncs after which a restart is tried: one in so many."""


class Rehearsals:
    """The trial restarts of one run. Each costs the reading of a log."""

    under_way = False
    """Whether one is going on, in any run. What the agents' code does meanwhile is not part of the run."""

    def __init__(self, seed: int, recall: Recall) -> None:
        self.seed = seed
        self.recall = recall
        self.made = 0
        self._draw = Random(f"{seed}/rehearsals").random
        self._changes: dict[int, int] = {}
        self._moved: dict[int, int] = {}
        """Agent -> after how many of its next syncs a restart is tried."""
        self.handlers: dict[str, Handler] = {kind: self._listener(syncs) for kind, syncs in BEHIND.items()}

    def _listener(self, syncs: int) -> Handler:
        def on_step(agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
            self._moved[agent] = syncs

        return on_step

    def is_due(self, process: SimulatedProcess) -> bool:
        """Called after each sync."""
        if process.disk_was_damaged:
            return False
        agent, changes = process.id, process.disk.name_syncs
        if self._moved.get(agent, 0):
            self._moved[agent] -= 1
            return True
        changed = self._changes.get(agent) != changes
        self._changes[agent] = changes
        return self._draw() * (changes / ALL_UP_TO if changed else ONE_SYNC_IN) < 1.0

    def would_forget(self, process: SimulatedProcess, now_ns: int) -> bool:
        """Whether the agent would lack something that it has told others if its power failed now, or could not start."""
        self.made += 1
        steps: list[Step] = []

        def trace(kind: str, ballot: Any = None, slot: int = 0, value: Any = None, extra: Any = None, /) -> None:
            if kind in HEARD:
                steps.append((kind, ballot, slot, value, extra))

        draw: Callable[[], float] = Random(f"{self.seed}/rehearsals/{self.made}").random
        disk = process.disk.after_power_cut()
        Rehearsals.under_way = True
        try:
            node = Node(process.config, process.incarnation + 1, disk, draw, trace, process.parts)
            node.start(now_ns)
        except NOT_THE_TESTED_CODE:
            raise
        except (Exception, SystemExit):
            return True
        finally:
            Rehearsals.under_way = False
        return self.recall.would_forget(process.id, steps)
