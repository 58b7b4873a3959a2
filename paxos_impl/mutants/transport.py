"""Planted bugs in passing messages between nodes: stale messages, shared objects and messages that wait too long."""

from functools import partial

from paxos_impl.extensions.own_decrees import OwnDecrees
from paxos_impl.messages import Value
from paxos_impl.mutants.registry import mutant
from paxos_impl.replica import Replica
from paxos_impl.storage.gate import Gate

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PML, 4.1")
liveness_bug = partial(bug, breaks="P", oracle="liveness")
incarnation_bug = partial(liveness_bug, rule="only stale messages are dropped", deployments="collapsed")


@bug(
    "T03",
    rule="a message in flight does not change",
    paper="PMS, 2.2",
    breaks="A",
    source="an upstream implementation mutates Proposal.value after sending",
    oracle="decision, crash",
    seen_in="simulated",
)
class ReusesBatchList(OwnDecrees):
    """Every proposal shares one list, which is refilled for the next batch."""

    def next_batch(self) -> Value:
        shared: list[object] = self.__dict__.setdefault("batch", [])
        shared[:] = super().next_batch()
        return shared  # type: ignore[return-value]


@liveness_bug("T20", rule="a sync releases all messages that waited for it")
class ReleasesOne(Gate):
    """Each sync releases only one waiting message."""

    def release_durable(self) -> None:
        if self.held and self.held[0][0] <= self.durable_offset():
            _, target, message = self.held.popleft()
            self._release(target, message)


@incarnation_bug("T21")
class DropsNewIncarnation(Replica):
    """A node treats every message from another incarnation as stale."""

    def is_stale(self, source: int, incarnation: int) -> bool:
        return self.incarnations.setdefault(source, incarnation) != incarnation


@incarnation_bug("T22")
class ComparesIncarnationsOfOthers(Replica):
    """Messages from a node that has restarted less often than another node are dropped as stale."""

    def is_stale(self, source: int, incarnation: int) -> bool:
        return super().is_stale(source, incarnation) or incarnation < max(self.incarnations.values(), default=0)


@bug(
    "TQ1",
    rule="only stale messages are dropped",
    breaks="",
    source="an earlier Paxos",
    equivalent="a message is sent only when its content is durable, so it is still true after a restart",
    deployments="collapsed",
)
class AcceptsStale(Replica):
    """Messages of an earlier incarnation are accepted."""

    def is_stale(self, source: int, incarnation: int) -> bool:
        return False
