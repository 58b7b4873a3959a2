"""A leading replica: its queue, its slots, and the reads that it answers by log, by read index or by lease."""

from collections import defaultdict
from typing import NamedTuple

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.messages import (
    FIRST_CLIENT_ADDRESS,
    NOT_LEADER,
    OK,
    Accept,
    Accepted,
    Heartbeat,
    HeartbeatReply,
    Learn,
    Nack,
    PastVote,
    Promise,
    Reply,
    Request,
)
from tests.models.batches import OPENS, command
from tests.models.plain_machine import PlainMachine
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import CLIENT, OneNode, end_of_prefix, of_type

CLIENTS = (0, 1)
PEERS = (0, 1, 2)
WINDOW = 2
BATCH_COMMANDS = 2
TIMEOUT_NS = 300
CLOCK_DRIFT = 0.2
LEASE_NS = 200
"""The timeout on a fast clock, as a slow clock measures it."""


class Sent(NamedTuple):
    """A heartbeat or a proposal."""

    ballot: tuple
    event: int
    time_ns: int
    answered_by: set


class Leader:
    def __init__(self, voters, reads):
        limits = {"window": WINDOW, "batch_commands": BATCH_COMMANDS, "snapshot_every": 0}
        timing = {"election_timeout_ns": TIMEOUT_NS, "heartbeat_ns": 10**9, "clock_drift": CLOCK_DRIFT}
        self.node = OneNode("replica", voters, reads=reads, **limits, **timing)
        self.peers_needed = voters // 2
        self.event = 0
        self.values = {1: OPENS}
        self.chosen = {1}
        self.inherited_up_to = 1
        self.heartbeats = {}
        """Number -> ``Sent``"""
        self.proposals = {}
        """(ballot, slot) -> ``Sent``"""
        self.commands = {client: [] for client in CLIENTS}
        self.arrivals = defaultdict(list)
        """Command -> the event and the slots that may have been chosen, each time that it has arrived."""
        self.answered = set()
        self.node.ask(0, Learn(1, (OPENS,), commit=1))
        self.wait(TIMEOUT_NS)
        self.be_replaced(rival_writes=False)

    def ask(self, source, message):
        self.event += 1
        self.note(self.node.ask(source, message))

    def note(self, sent):
        ballot = self.node.ballot
        for accept in of_type(Accept, sent, to=0):
            self.check_proposal(accept)
            self.proposals.setdefault((ballot, accept.slot), Sent(ballot, self.event, self.node.now_ns, set()))
        for heartbeat in of_type(Heartbeat, sent, to=0):
            assert heartbeat.commit <= end_of_prefix(self.chosen)
            assert heartbeat.beat not in self.heartbeats
            self.heartbeats[heartbeat.beat] = Sent(ballot, self.event, self.node.now_ns, set())
        for reply in of_type(Reply, sent):
            self.check_reply(reply)

    def check_proposal(self, accept):
        assert accept.commit <= end_of_prefix(self.chosen)
        if accept.slot not in self.values:
            assert accept.slot == max(self.values) + 1 <= end_of_prefix(self.chosen) + WINDOW
            assert 0 < len(accept.value) <= BATCH_COMMANDS
            assert all(one in self.arrivals for one in accept.value)
        assert self.values.setdefault(accept.slot, accept.value) == accept.value

    def check_reply(self, reply):
        sent = self.commands[reply.client - CLIENT][reply.seq - 1]
        self.answered.add(sent)
        if reply.status == NOT_LEADER:
            proposed = [self.values[slot] for ballot, slot in self.proposals if ballot == self.node.ballot]
            is_proposed = any(sent in value for value in proposed)
            assert not is_proposed or len(self.arrivals[sent]) > 1 or self.is_inherited(sent)
        elif reply.status == OK and reply.result not in self.results_in_log(sent):
            assert sent.f == "read"
            assert self.node.config.reads != "log"
            assert any(self.may_read(reply.result, *arrival) for arrival in self.arrivals[sent])

    def is_inherited(self, sent):
        return any(sent in value for slot, value in self.values.items() if slot <= self.inherited_up_to)

    def results_in_log(self, sent):
        machine = PlainMachine()
        for slot in range(1, end_of_prefix(self.chosen) + 1):
            value = self.values[slot]
            for one, (status, result) in zip(value, machine.apply(slot, value), strict=True):
                if one == sent and status == OK:
                    yield result

    def may_read(self, result, arrival, last_chosen):
        machine = PlainMachine()
        states = []
        for slot in range(1, end_of_prefix(self.chosen) + 1):
            machine.apply(slot, self.values[slot])
            if slot >= last_chosen:
                states.append(machine.store.data.get("key"))
        return result in states and (self.has_led_since(arrival) or self.holds_lease())

    def is_majority(self, messages):
        peers = set().union(*(sent.answered_by for sent in messages if sent.ballot == self.node.ballot))
        return len(peers) >= self.peers_needed

    def has_led_since(self, event):
        messages = (*self.heartbeats.values(), *self.proposals.values())
        return self.is_majority(sent for sent in messages if sent.event >= event)

    def holds_lease(self):
        recent = (sent for sent in self.heartbeats.values() if self.node.now_ns - sent.time_ns < LEASE_NS)
        return self.node.config.reads == "lease" and self.is_majority(recent)

    @step(weight=6, client=CLIENTS, f=("read", "append"))
    def call(self, client, f):
        self.new_command(client, f)
        self.retry(client, age=1)

    def new_command(self, client, f):
        seq = len(self.commands[client]) + 1
        self.commands[client].append(command(client, seq, f, f"{client}.{seq}" if f == "append" else None))
        return self.commands[client][-1]

    @step(client=CLIENTS, age=(1, 1, 2))
    def retry(self, client, age):
        if age <= len(self.commands[client]):
            sent = self.commands[client][-age]
            self.arrivals[sent].append((self.event + 1, max(self.inherited_up_to, *self.chosen)))
            self.ask(FIRST_CLIENT_ADDRESS, Request(sent))

    @step(weight=6, peer=PEERS, age=(1, 1, 2, 2, 3))
    def vote(self, peer, age):
        if age <= len(self.proposals):
            self.vote_for(peer % (self.peers_needed + 1), *list(self.proposals)[-age])

    def vote_for(self, peer, ballot, slot):
        proposal = self.proposals[ballot, slot]
        proposal.answered_by.add(peer)
        if self.is_majority([proposal]):
            self.chosen.add(slot)
        self.ask(peer, Accepted(ballot, slot))

    @step(weight=2)
    def send_heartbeat(self):
        self.event += 1
        self.node.node.handle([], self.node.now_ns)
        self.node.proposer.send_heartbeat()
        self.note(self.node.sync())

    @step(weight=5, peer=PEERS, age=(1, 1, 2, 3))
    def answer_heartbeat(self, peer, age):
        peer %= self.peers_needed + 1
        if age <= len(self.heartbeats):
            beat = list(self.heartbeats)[-age]
            self.heartbeats[beat].answered_by.add(peer)
            self.ask(peer, HeartbeatReply(self.heartbeats[beat].ballot, beat, applied=0, durable=0))

    @step(weight=2, duration_ns=(LEASE_NS // 2, LEASE_NS // 2, LEASE_NS))
    def wait(self, duration_ns):
        self.node.now_ns += duration_ns

    @step(rival_writes=(False, True))
    def be_replaced(self, rival_writes):
        """A rival leads for a while, and may acknowledge a write. Then this replica is elected again."""
        round_, _ = self.node.ballot
        rival = (max(0, round_) + 1, 0)
        self.ask(0, Nack(self.node.ballot, rival))
        votes = []
        if rival_writes:
            slot = max(self.values) + 1
            self.values[slot] = (self.new_command(1, "append"),)
            votes.append(PastVote(slot, rival, self.values[slot], chosen=False))
        self.inherited_up_to = max(self.values)
        self.node.proposer.begin_phase_1()
        self.note(self.node.sync())
        for peer in range(self.peers_needed):
            self.ask(peer, Promise(self.node.ballot, 1, last=True, floor=0, votes=tuple(votes)))
        assert self.node.state == "leading"

    def check(self):
        assert self.node.agent.applied_slot() == end_of_prefix(self.chosen)

    def answer_everything(self):
        """Once the peers answer again, the retry of each client's last command gets a reply."""
        latest = [sent[-1] for sent in self.commands.values() if sent]
        self.answered.clear()
        for client in CLIENTS:
            self.retry(client, age=1)
        while open_slots := sorted(self.values.keys() - self.chosen):
            for peer in range(self.peers_needed):
                self.vote_for(peer, self.node.ballot, open_slots[0])
        self.send_heartbeat()
        for peer in range(self.peers_needed):
            self.answer_heartbeat(peer, age=1)
        assert self.answered.issuperset(latest)


@examples(130)
@given(st.sampled_from([3, 4]), st.sampled_from(["index", "lease", "log"]), scripts(Leader))
def test_leader_answers_only_what_is_chosen_and_current(voters, reads, script):
    leader = Leader(voters, reads)
    play(leader, script)
    leader.answer_everything()
