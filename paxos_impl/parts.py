"""The classes that an agent is made of. A planted (deliberate) bug replaces one class, so no other code knows of it."""

import dataclasses
from collections.abc import Callable

from paxos_impl.acceptor import Acceptor
from paxos_impl.client import ClientSession
from paxos_impl.extensions.changes import Changes
from paxos_impl.extensions.checksums import Checksums
from paxos_impl.extensions.leader_leases import Leases
from paxos_impl.extensions.members import Members
from paxos_impl.extensions.own_decrees import OwnDecrees
from paxos_impl.extensions.reads import Reads
from paxos_impl.learner import Learner
from paxos_impl.learning.applier import Applier
from paxos_impl.learning.catch_up import CatchUpClient
from paxos_impl.learning.chosen import ChosenValues
from paxos_impl.learning.fetcher import SnapshotFetcher
from paxos_impl.learning.scans import Scans
from paxos_impl.learning.schedule import SnapshotSchedule
from paxos_impl.learning.server import CatchUpServer
from paxos_impl.learning.snapshots import Snapshots
from paxos_impl.learning.tally import Tally
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.collector import PromiseCollector
from paxos_impl.proposing.election import Election
from paxos_impl.proposing.followers import Followers
from paxos_impl.proposing.leadership import Leadership
from paxos_impl.proposing.learner_watch import LearnerWatch
from paxos_impl.proposing.phases import Phases
from paxos_impl.proposing.promises import PromiseBook
from paxos_impl.proposing.quorums import Quorums
from paxos_impl.proposing.requests import Requests
from paxos_impl.proposing.slots import Slots
from paxos_impl.replica import Replica
from paxos_impl.runtime.agent import Agent
from paxos_impl.runtime.config import Config
from paxos_impl.runtime.context import Context, Trace
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import StateMachine
from paxos_impl.storage.files import Files
from paxos_impl.storage.gate import Gate
from paxos_impl.storage.log import Log
from paxos_impl.storage.marker import Marker
from paxos_impl.timing.round_trips import RoundTrips
from paxos_impl.timing.takeover import Takeover


@dataclasses.dataclass(frozen=True)
class Parts:
    acceptor: type[Acceptor] = Acceptor
    proposer: type[Proposer] = Proposer
    promise_book: type[PromiseBook] = PromiseBook
    learner: type[Learner] = Learner
    replica: type[Replica] = Replica
    tally: type[Tally] = Tally
    state_machine: type[StateMachine] = StateMachine
    store: type[KeyValueStore] = KeyValueStore
    log: type[Log] = Log
    gate: type[Gate] = Gate
    client: type[ClientSession] = ClientSession
    marker: type[Marker] = Marker
    members: type[Members] = Members
    # The parts of a proposer and of a learner, named like the fields that hold them.
    leadership: type[Leadership] = Leadership
    slots: type[Slots] = Slots
    collector: type[PromiseCollector] = PromiseCollector
    quorums: type[Quorums] = Quorums
    election: type[Election] = Election
    followers: type[Followers] = Followers
    learners: type[LearnerWatch] = LearnerWatch
    requests: type[Requests] = Requests
    decrees: type[OwnDecrees] = OwnDecrees
    phases: type[Phases] = Phases
    leases: type[Leases] = Leases
    read_only: type[Reads] = Reads
    changes: type[Changes] = Changes
    chosen: type[ChosenValues] = ChosenValues
    applier: type[Applier] = Applier
    scans: type[Scans] = Scans
    checksums: type[Checksums] = Checksums
    snapshots: type[Snapshots] = Snapshots
    schedule: type[SnapshotSchedule] = SnapshotSchedule
    server: type[CatchUpServer] = CatchUpServer
    fetcher: type[SnapshotFetcher] = SnapshotFetcher
    catch_up: type[CatchUpClient] = CatchUpClient
    round_trips: type[RoundTrips] = RoundTrips
    takeover: type[Takeover] = Takeover

    def make_learner(self, context: Context) -> Learner:
        machine = self.state_machine(self.store(), context.config.max_sessions)
        machine.members = self.members(context.config.acceptors, context.config.window)
        return self.learner(context, machine, self.tally)

    def make_proposer(self, context: Context) -> Proposer:
        return self.proposer(context, self.promise_book)

    def make_agent(self, context: Context) -> Agent:
        role = context.config.role
        if role == "replica":
            return self.replica(
                context, self.acceptor(context), self.make_proposer(context), self.make_learner(context)
            )
        if role == "acceptor":
            return self.acceptor(context)
        if role == "proposer":
            return self.make_proposer(context)
        if role == "learner":
            return self.make_learner(context)
        raise ValueError(f"no such role: {role!r}")

    def make_context(
        self, config: Config, files: Files, draw: Callable[[], float], trace: Trace, incarnation: int
    ) -> Context:
        log = self.log(files)
        log.on_failed_checkpoint = lambda slot, problem: trace("checkpoint_failed", None, slot, None, problem)
        context = Context(config, log, self.gate(config.node, log), draw, trace, incarnation)
        context.planted = dict(zip(vars(CORRECT).values(), vars(self).values(), strict=True))
        return context


CORRECT = Parts()
PARTS_OF_ROLES = {
    "proposer": (
        "leadership", "slots", "collector", "quorums", "election", "followers", "learners", "requests", "decrees",
        "phases", "leases", "read_only", "changes", "round_trips", "takeover",
    ),
    "learner": ("chosen", "applier", "scans", "checksums", "snapshots", "schedule", "server", "fetcher", "catch_up"),
}  # fmt: skip
"""A role's field of ``Parts`` -> the fields of the parts that it is made of."""
