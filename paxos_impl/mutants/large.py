"""Planted bugs that need long promises, large states or requests beyond the limits."""

from __future__ import annotations

from typing import Any

from paxos_impl.acceptor import Acceptor
from paxos_impl.kv import KeyValueStore, problem_with_length
from paxos_impl.learner import Learner
from paxos_impl.messages import Command, Prepare
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import FLIGHT_BYTES, Proposer
from paxos_impl.sessions import FORGOTTEN, StateMachine


@mutant(
    "D01",
    "after a restart an acceptor sends only the first pages of its promise",
    rule="a promise goes on where its candidate asks",
    paper="The Part-Time Parliament, 3.1",
    breaks="P",
    oracle="liveness",
)
class PromiseBeginsAgain(Acceptor):
    def is_same_promise(self, message: Prepare) -> bool:
        return False


@mutant(
    "D02",
    "what is written while a snapshot is encoded gets into it",
    rule="a snapshot holds the state after one slot",
    paper="Paxos Made Live, 5.5",
    breaks="R",
    oracle="decision",
)
class WritesNotKeptApart(KeyValueStore):
    def freeze(self) -> dict[str, Any]:
        self.data = dict(self.data)
        return self.data


@mutant(
    "D03",
    "what was written while a snapshot was encoded is dropped afterwards",
    rule="the replica goes on while a snapshot is taken",
    paper="Paxos Made Live, 5.5",
    breaks="LR",
    oracle="decision",
)
class WritesLostAtThaw(KeyValueStore):
    def thaw(self) -> None:
        self.data = getattr(self.data, "maps", [self.data])[-1]


@mutant(
    "D04",
    "later writes reach the entries whose checksum is being computed",
    rule="a checksum is that of exactly one slot",
    paper="Paxos Made Live, 6.2",
    breaks="R",
    oracle="checksum",
)
class ThawsUnderTheChecksum(Learner):
    def reads_frozen_entries(self) -> bool:
        return self.image is not None and self.summing is None


@mutant(
    "D05",
    "commands that wait count as bytes in flight",
    rule="only what is in flight takes room",
    paper="Paxos Made Simple, 3",
    breaks="P",
    oracle="liveness",
)
class WaitingValuesTakeRoom(Proposer):
    def has_room(self) -> bool:
        return super().has_room() and sum(len(command.value or "") for command in self.queue) < FLIGHT_BYTES


@mutant(
    "D06",
    "phase 1 leaves out the slot behind what a learner has applied",
    rule="phase 1 covers every slot not known to be chosen",
    paper="Paxos Made Simple, 3",
    breaks="P",
    oracle="phase-1",
    deployments="classic",
)
class LeavesOutOneMore(Proposer):
    def applied_by_a_learner(self) -> int:
        applied = super().applied_by_a_learner()
        return applied and applied + 1


@mutant(
    "D07",
    "a leader never fetches slots that its phase 1 left out",
    rule="phase 1 begins again if a learner asks in vain",
    paper="Paxos Made Live, 5.5",
    breaks="P",
    oracle="liveness",
    deployments="classic",
)
class NeverGoesBack(Proposer):
    def left_out_too_much(self, learner: int, slot: int) -> bool:
        return False


@mutant(
    "D08",
    "a session is dropped with its long result",
    rule="only the session unused for longest is removed",
    paper="Ongaro's thesis, 6.3",
    breaks="X",
    oracle="sessions",
)
class ForgetsTheSessionToo(StateMachine):
    def forget_long_results(self) -> None:
        super().forget_long_results()
        self.sessions = {client: one for client, one in self.sessions.items() if one.result != FORGOTTEN}


@mutant(
    "D09",
    "a request beyond the limit is proposed",
    rule="what is too long is refused",
    paper="Paxos Made Simple, 3",
    breaks="V",
    oracle="proposal",
)
class AnyLength(Proposer):
    def problem_with(self, command: Command) -> str | None:
        return None if problem_with_length(command) else super().problem_with(command)
