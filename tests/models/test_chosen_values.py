"""A replica that follows: whatever it voted for, it applies, serves and recovers only the chosen values."""

from random import Random

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.learning.applier import Applier
from paxos_impl.messages import (
    Accept,
    Accepted,
    CatchUp,
    Heartbeat,
    HeartbeatReply,
    Learn,
    LocalRead,
    LocalValue,
    Prepare,
    Promise,
    SnapshotPage,
    Truncated,
)
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import StateMachine
from tests.models.batches import BATCHES, OPENS, batch
from tests.models.plain_acceptor import PlainAcceptor
from tests.models.plain_machine import PlainMachine
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import CLIENT, OneNode, end_of_prefix, of_type

LAST_SLOT = 8
AHEAD = (1, 1, 2, 2, 3, 0)
"""A step's slot is this far from the last applied one."""
ROUNDS_AHEAD = (0, 0, 0, 1, 1, -1)
PEER = 0


class Follower:
    def __init__(self, chosen, snapshot_every, keep_slots):
        self.node = OneNode("replica", snapshot_every=snapshot_every, keep_slots=keep_slots)
        self.letters = dict(enumerate(chosen, 2))
        self.acceptor = PlainAcceptor()
        self.proposed = {}
        self.known = set()
        """The slots whose value the replica must have learned."""
        self.durable = 0
        """It has said or logged that it can recover the slots up to this."""
        self.unsynced_install = False
        self.learn(ahead=1, count=1)

    def chosen(self, slot):
        return OPENS if slot == 1 else batch(self.letters[slot])

    @property
    def applied(self):
        return end_of_prefix(self.known)

    def slot_at(self, ahead):
        return max(1, min(LAST_SLOT, self.applied + ahead))

    def ballot(self, rounds_ahead):
        round_, _ = self.acceptor.promised
        return (max(1, round_ + rounds_ahead), PEER)

    def ask(self, message):
        """Sync only until the answers leave, so that a checkpoint may stay unfinished."""
        sent = self.node.receive(PEER, message)
        while self.node.node.gate.held:
            sent += self.sync()
        return sent

    def commit_of(self, ballot, wanted):
        """A leader reports a slot as chosen only if it has proposed nothing else there."""
        for slot in range(1, wanted + 1):
            if self.proposed.setdefault((ballot, slot), self.chosen(slot)) != self.chosen(slot):
                return slot - 1
        return wanted

    def note_floor(self, floor, was_installing):
        """A floor may rest on a peer's snapshot that is not durable yet. The log then still has the votes below it."""
        assert floor <= self.applied
        if not was_installing:
            self.durable = max(self.durable, floor)

    def note_commit(self, ballot, commit):
        self.known |= {slot for slot, (voted, _) in self.acceptor.votes.items() if voted == ballot and slot <= commit}

    @step(weight=7, rounds_ahead=ROUNDS_AHEAD, ahead=AHEAD, value=("chosen",) * 4 + BATCHES, commits=(True, False))
    def accept(self, rounds_ahead, ahead, value, commits):
        ballot = self.ballot(rounds_ahead)
        slot = self.slot_at(ahead)
        proposal = self.chosen(slot) if value == "chosen" else batch(value)
        proposal = self.proposed.setdefault((ballot, slot), proposal)
        commit = self.commit_of(ballot, slot - 1) if commits else 0
        is_new = self.acceptor.votes.get(slot) != (ballot, proposal)
        was_installing = self.unsynced_install
        sent = self.ask(Accept(ballot, slot, tuple(list(proposal)), commit))  # noqa: C414 (a new object)
        if truncated := of_type(Truncated, sent):
            assert slot <= truncated[0].floor
            self.note_floor(truncated[0].floor, was_installing)
        elif self.acceptor.accept(ballot, slot, proposal):
            assert of_type(Accepted, sent) == [Accepted(ballot, slot)]
            if is_new and not was_installing:
                self.durable = max(self.durable, self.applied)
        else:
            assert not of_type(Accepted, sent)
        self.note_commit(ballot, commit)

    @step(weight=2, rounds_ahead=ROUNDS_AHEAD, ahead=AHEAD)
    def heartbeat(self, rounds_ahead, ahead):
        ballot = self.ballot(rounds_ahead)
        commit = self.commit_of(ballot, self.slot_at(ahead))
        sent = self.ask(Heartbeat(ballot, 1, commit, stable=0))
        self.note_commit(ballot, commit)
        for reply in of_type(HeartbeatReply, sent):
            assert reply.durable <= reply.applied <= self.applied
            self.durable = max(self.durable, reply.durable)

    @step(weight=3, ahead=AHEAD, count=(1, 1, 2))
    def learn(self, ahead, count):
        slots = range(self.slot_at(ahead), self.slot_at(ahead + count - 1) + 1)
        self.node.receive(PEER, Learn(slots[0], tuple(map(self.chosen, slots)), commit=slots[-1]))
        self.known.update(slots)

    @step(ahead=(2, 1, 0, -1))
    def install_snapshot(self, ahead):
        slot = self.slot_at(ahead)
        peer = Applier(self.node.node.context, StateMachine(KeyValueStore(), 10))
        peer.trace = lambda *event: None
        for earlier in range(1, slot + 1):
            peer.execute(earlier, self.chosen(earlier), answers_clients=False)
        self.node.receive(PEER, SnapshotPage(slot, 0, 1, peer.snapshot_content()))
        self.unsynced_install |= slot > self.applied
        self.known.update(range(1, slot + 1))

    @step(weight=2)
    def sync(self):
        node = self.node.node
        if node.wants_sync:
            node.begin_sync()
            self.node.disk.end_sync()
            node.end_sync(0)
        if not node.wants_sync:
            self.unsynced_install = False
        return node.take_outbox()

    @step(weight=2, mode=("lost", "kept", "torn"))
    def cut_power(self, mode):
        self.node.disk.power_cut(mode, Random(len(self.known)).random)
        self.node.start()
        recovered = self.node.agent.applied_slot()
        assert self.durable <= recovered <= self.applied
        self.known = set(range(1, recovered + 1))
        self.unsynced_install = False

    @step(rounds_ahead=(0, 1))
    def prepare(self, rounds_ahead):
        ballot = self.ballot(rounds_ahead)
        self.acceptor.prepare(ballot)
        was_installing = self.unsynced_install
        (promise,) = of_type(Promise, self.ask(Prepare(ballot, 1)))
        self.note_floor(promise.floor, was_installing)
        reported = {vote.slot: vote for vote in promise.votes}
        for slot in range(promise.floor + 1, LAST_SLOT + 1):
            vote = reported.get(slot)
            if vote and vote.chosen:
                assert vote.value == self.chosen(slot)
            else:
                assert (vote and (vote.ballot, vote.value)) == self.acceptor.votes.get(slot)

    @step(behind=(0, 1, 2, LAST_SLOT))
    def serve(self, behind):
        slot = self.slot_at(-behind)
        sent = self.ask(CatchUp(slot))
        for page in of_type(SnapshotPage, sent):
            machine = StateMachine(KeyValueStore(), 10)
            assert slot <= machine.restore(page.data).slot == page.slot <= self.applied
            assert machine.store.data == self.state_after(page.slot)
        for page in of_type(Learn, sent):
            assert page.commit <= self.applied
            assert list(page.values) == [self.chosen(page.slot + offset) for offset in range(len(page.values))]
        assert sent or slot > self.applied

    @step(ahead=(0, 1))
    def read(self, ahead):
        values = of_type(LocalValue, self.ask(LocalRead(CLIENT, 1, "key", at_least=self.applied + ahead)))
        expected = LocalValue(CLIENT, 1, self.state_after(self.applied).get("key"), self.applied)
        assert values == ([] if ahead else [expected])

    def state_after(self, last_slot):
        machine = PlainMachine()
        for slot in range(1, last_slot + 1):
            machine.apply(slot, self.chosen(slot))
        return machine.store.data

    def check(self):
        assert self.durable <= self.node.agent.applied_slot() == self.applied
        for kind in ("chosen", "applied"):
            for slot, value in self.node.traced[kind].items():
                assert value == self.chosen(slot)


@examples(150)
@given(
    chosen=st.tuples(*[st.sampled_from(BATCHES)] * (LAST_SLOT - 1)),
    snapshot_every=st.sampled_from([0, 2, 3]),
    keep_slots=st.sampled_from([0, 1]),
    script=scripts(Follower),
)
def test_replica_applies_serves_and_recovers_the_chosen_values(chosen, snapshot_every, keep_slots, script):
    follower = Follower(chosen, snapshot_every, keep_slots)
    play(follower, script)
    follower.cut_power("kept")
    follower.check()
    follower.prepare(rounds_ahead=1)
    follower.read(ahead=0)
