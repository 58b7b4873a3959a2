"""Sequential models: how each object behaves when operations run one at a time.

A model is a small class with ``init`` (the initial state) and ``step(state, op)``, which returns the state
after ``op``, or ``Illegal(why)`` if the object cannot answer ``op.result`` in that state. ``op.result`` is ``UNKNOWN``
where no answer was recorded: then any answer is right. For instance a counter::

    class Counter(Model):
        init = 0
        def step(self, state, op):
            if op.f == "add":
                return state + op.value
            if op.result is UNKNOWN or op.result == state:
                return state
            return Illegal(f"cannot read {op.result} from a counter of {state}")

``sequential.Model`` documents the optional attributes and methods. The bundled models get frozen values, and must have
hashable states. The package ``own`` frees a user's model from both.
"""

from harness.checkers.linearizability.containers import AppendList, Counter, Mutex, SetModel
from harness.checkers.linearizability.models.bank import Bank, CurrentBank, SolventBank
from harness.checkers.linearizability.models.echo import Echo
from harness.checkers.linearizability.models.leader import Leader
from harness.checkers.linearizability.models.lease import Lease
from harness.checkers.linearizability.models.locks import FencedLock, OwnedLock, ReentrantLock
from harness.checkers.linearizability.models.log import Log
from harness.checkers.linearizability.models.semaphore import Semaphore
from harness.checkers.linearizability.models.stale_counter import StaleCounter
from harness.checkers.linearizability.models.stale_set import StaleSet
from harness.checkers.linearizability.models.unique_ids import UniqueIds
from harness.checkers.linearizability.models.versions.stores import (
    CoalescedWatch,
    Revisions,
    Tags,
    VersionedWatch,
    Versions,
)
from harness.checkers.linearizability.models.watch import Watch
from harness.checkers.linearizability.queue_models import FifoQueue, UnorderedQueue
from harness.checkers.linearizability.registers import (
    CasRegister,
    KeyValue,
    MultiRegister,
    Register,
    Text,
    VersionedRegister,
)
from harness.checkers.linearizability.sequential import Illegal, Model
from harness.workloads.equality.results import matches

__all__ = [
    "MODELS",
    "AppendList",
    "CasRegister",
    "Counter",
    "FifoQueue",
    "Illegal",
    "KeyValue",
    "Model",
    "MultiRegister",
    "Mutex",
    "Register",
    "SetModel",
    "Text",
    "UnorderedQueue",
    "VersionedRegister",
    "matches",
]

MODELS: dict[str, type[Model]] = {
    model.name: model
    for model in (
        Register,
        CasRegister,
        VersionedRegister,
        KeyValue,
        Text,
        MultiRegister,
        AppendList,
        SetModel,
        Counter,
        FifoQueue,
        UnorderedQueue,
        Mutex,
        OwnedLock,
        ReentrantLock,
        FencedLock,
        Semaphore,
        Bank,
        SolventBank,
        CurrentBank,
        StaleSet,
        StaleCounter,
        Log,
        Watch,
        UniqueIds,
        Echo,
        Leader,
        Versions,
        Revisions,
        Tags,
        VersionedWatch,
        CoalescedWatch,
        Lease,
    )
}
