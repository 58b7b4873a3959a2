"""Planted bugs that show only with large data: long promises, large states or oversized requests."""

from functools import partial
from typing import Any

from paxos_impl.acceptor import Acceptor
from paxos_impl.learning.scans import Scans
from paxos_impl.messages import Command, Prepare
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposing.learner_watch import LearnerWatch
from paxos_impl.proposing.phases import Phases
from paxos_impl.proposing.requests import Requests
from paxos_impl.state.kv import KeyValueStore, problem_with_length
from paxos_impl.state.sessions import FORGOTTEN, StateMachine
from paxos_impl.timing.interface import FLIGHT_BYTES

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PMS, 3", breaks="P")
liveness_bug = partial(bug, oracle="liveness")
snapshot_bug = partial(bug, paper="PML, 5.5", oracle="decision")


@liveness_bug("D01", rule="a promise resumes at the slot that the candidate requests", paper="PTP, 3.1")
class PromiseNeverResumes(Acceptor):
    """After a restart an acceptor sends only the first pages of its promise."""

    def is_same_promise(self, message: Prepare) -> bool:
        return False


@snapshot_bug("D02", rule="a snapshot holds the state after one slot", breaks="R")
class WritesLeakIntoSnapshot(KeyValueStore):
    """Writes during the encoding of a snapshot end up in that snapshot."""

    def freeze(self) -> dict[str, Any]:
        self.data = dict(self.data)
        return self.data


@snapshot_bug("D03", rule="writes continue during a snapshot", breaks="LR")
class WritesLostAtThaw(KeyValueStore):
    """Writes during the encoding of a snapshot are dropped afterwards."""

    def thaw(self) -> None:
        self.data = getattr(self.data, "maps", [self.data])[-1]  # keep only the frozen layer of the ChainMap


@bug("D04", rule="a checksum covers the state at one slot", paper="PML, 6.2", breaks="R", oracle="checksum")
class ThawsDuringChecksum(Scans):
    """Later writes reach the entries whose checksum is being computed."""

    def reads_frozen_entries(self) -> bool:
        return self.image is not None and self.summing is None


@liveness_bug("D05", rule="only proposals count towards the bytes in flight")
class QueuedCommandsCountAsInFlight(Phases):
    """Waiting commands count as bytes in flight."""

    def has_room(self) -> bool:
        return super().has_room() and sum(len(command.value or "") for command in self.requests.queue) < FLIGHT_BYTES


@bug("D06", rule="phase 1 covers every open slot", oracle="phase-1", deployments="classic")
class Phase1SkipsOneMoreSlot(LearnerWatch):
    """Phase 1 skips the slot after the last one that a learner has applied."""

    def applied_by_a_learner(self) -> int:
        applied = super().applied_by_a_learner()
        return applied and applied + 1


@liveness_bug("D07", rule="phase 1 restarts if a learner cannot catch up", paper="PML, 5.5", deployments="classic")
class NeverFetchesSkippedSlots(LearnerWatch):
    """A leader never fetches slots that its phase 1 skipped."""

    def needs_skipped_slot(self, learner: int, slot: int) -> bool:
        return False


@bug("D08", rule="sessions are evicted in LRU order", paper="Ongaro's thesis, 6.3", breaks="X", oracle="sessions")
class ForgetsTheSessionToo(StateMachine):
    """A session is dropped together with its long result."""

    def forget_long_results(self) -> None:
        super().forget_long_results()
        self.sessions = {client: one for client, one in self.sessions.items() if one.result != FORGOTTEN}


@bug("D09", rule="an oversized command is refused", breaks="V", oracle="proposal")
class AcceptsAnyLength(Requests):
    """A request over the size limit is proposed."""

    def problem_with(self, command: Command) -> str | None:
        return None if problem_with_length(command) else super().problem_with(command)
