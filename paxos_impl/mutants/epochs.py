"""Planted bugs of epochs. Each leader begins a new one, and an operation bound to an older one must be refused."""

from functools import partial

from paxos_impl.client import ClientSession
from paxos_impl.extensions.epochs import bound_to, epoch_of
from paxos_impl.extensions.own_decrees import OwnDecrees
from paxos_impl.messages import NEW_EPOCH, OK, Command
from paxos_impl.mutants.registry import mutant
from paxos_impl.state.sessions import APPLIED, OUTDATED, Outcome, StateMachine

SEEN = "simulated, lockstep with bound operations"

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PML, 5.3", oracle="epoch", seen_in=SEEN, breaks="L")


@bug("B01", rule="the epoch changes with each new leader")
class BeginsNoEpoch(OwnDecrees):
    """A new leader begins no new epoch."""

    def begin_epoch(self) -> None:
        pass


@bug("B02", rule="no two leaders share an epoch")
class SharedEpoch(StateMachine):
    """A leader keeps the epoch of the previous leader."""

    def begin_epoch(self, slot: int) -> None:
        super().begin_epoch(self.epoch() or slot)


@bug("B03", rule="the epoch is checked when the operation is executed")
class NotCheckedWhenExecuted(StateMachine):
    """The epoch is checked when a leader receives the operation, not when it is executed."""

    def is_outdated(self, command: Command) -> bool:
        return False


@bug("B04", rule="a retry keeps the epoch of the first attempt")
class RetryChangesEpoch(ClientSession):
    """A retry is bound to the epoch of the new leader."""

    def bind(self, operation: Command) -> Command:
        if self._unanswered and epoch_of(operation) is not None:
            self.epoch, operation = None, bound_to(operation, None)
        return super().bind(operation)


@bug("B05", rule="a refused operation changes nothing", oracle="witness")
class RefusedButExecuted(StateMachine):
    """An operation is executed, but its client is told that it was refused."""

    def refuse(self, command: Command) -> Outcome:
        self.store.execute(command)
        return Outcome(OUTDATED, NEW_EPOCH, self.epoch())


@bug("B06", rule="an operation is executed in its epoch only")
class EarlierEpochsCount(StateMachine):
    """An operation is refused only if it is bound to a later epoch."""

    def is_outdated(self, command: Command) -> bool:
        return (epoch_of(command) or 0) > self.epoch()


@bug("B07", rule="a client is told that its operation was refused", oracle="witness")
class RefusedButAnswered(StateMachine):
    """A refused operation is answered as if it had been executed."""

    def refuse(self, command: Command) -> Outcome:
        return Outcome(APPLIED, OK, [True, [None for _ in command.value[0]]])


@bug("B08", rule="an operation has failed only if no attempt can be executed", oracle="witness")
class FailedWithoutProof(ClientSession):
    """A client reports a bound operation as failed when its leader is gone."""

    def is_definite_failure(self) -> bool:
        bound = self._operation is not None and epoch_of(self._operation) is not None
        return bound or super().is_definite_failure()
