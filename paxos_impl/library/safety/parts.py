"""The parts of an agent that runs a user's state machine."""

import dataclasses
from collections.abc import Callable
from typing import Any

from paxos_impl.errors import SetupError
from paxos_impl.library.calls import CallApplier, CallReads, CallRequests
from paxos_impl.library.safety.code import Program
from paxos_impl.library.safety.learners import CheckingLearner, LibraryLearner
from paxos_impl.library.safety.replica import LibraryReplica, WatchedReads
from paxos_impl.library.safety.slices import SlicingApplier
from paxos_impl.library.safety.snapshots import CheckedSnapshots
from paxos_impl.library.safety.versions import SchemaProposer, UpgradingProposer, VersionedState
from paxos_impl.library.stores import StateMachineError
from paxos_impl.parts import CORRECT, Parts
from paxos_impl.settings import Settings
from paxos_impl.state_machine import StateMachine


def make_parts(
    machine: Callable[[], StateMachine], settings: Settings | None = None, *, runs_everywhere: bool = False
) -> Parts:
    """The classes of an agent that runs this state machine. In a ``Cluster``, the same code ``runs_everywhere``.

    Raises SetupError if a new machine cannot be saved and restored, which would otherwise show only much later.
    """
    try:
        program: Any = Program(machine, settings.accept_replay if settings else "", runs_everywhere)
        first = program()
        first.use_schema(program.schema)
        first.restore(first.snapshot())
    except StateMachineError as error:
        raise SetupError(str(error)) from error.__cause__
    parts = dataclasses.replace(
        CORRECT,
        store=program,
        state_machine=VersionedState,
        replica=LibraryReplica,
        proposer=UpgradingProposer,
        requests=CallRequests,
        read_only=CallReads,
    )
    if program.code.is_built_in:
        return dataclasses.replace(parts, learner=LibraryLearner, applier=CallApplier)
    return dataclasses.replace(
        parts,
        proposer=SchemaProposer,
        read_only=WatchedReads,
        learner=CheckingLearner,
        applier=SlicingApplier,
        snapshots=CheckedSnapshots,
    )
