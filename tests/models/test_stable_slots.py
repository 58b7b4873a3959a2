"""A leader with separate learners keeps each chosen value until a majority of them has it in durable snapshots."""

from hypothesis import given

from paxos_impl.messages import Accepted, CatchUp, Heartbeat, HeartbeatReply, Learn
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import OneNode, of_type, value

LEARNERS = (0, 1, 2)


class StableSlots:
    """No time passes, so no learner counts as gone."""

    def __init__(self):
        self.node = OneNode("proposer")
        self.node.lead()
        self.addresses = self.node.config.learners
        self.commit = 0
        self.durable = [0] * len(LEARNERS)
        self.stable = 0

    @step(weight=2)
    def choose(self):
        self.commit += 1
        self.node.request(value(self.commit))
        for acceptor in self.node.config.acceptors:
            self.node.ask(acceptor, Accepted(self.node.ballot, self.commit))

    @step(weight=4, learner=LEARNERS, behind=(0, 1, 2, 100))
    def report(self, learner, behind):
        """A learner that has lost its disk reports less than before."""
        self.durable[learner] = max(0, self.commit - behind)
        reply = HeartbeatReply(self.node.ballot, 1, applied=self.commit, durable=self.durable[learner])
        self.node.ask(self.addresses[learner], reply)
        while 2 * sum(slot > self.stable for slot in self.durable) > len(LEARNERS):
            self.stable += 1

    @step(weight=2, learner=LEARNERS, ahead=(1, 2))
    def catch_up(self, learner, ahead):
        first_slot = self.stable + ahead
        pages = of_type(Learn, self.node.ask(self.addresses[learner], CatchUp(first_slot)))
        served = {slot: one for page in pages for slot, one in enumerate(page.values, page.slot)}
        assert served == {slot: value(slot) for slot in range(first_slot, self.commit + 1)}

    @step(weight=2)
    def send_heartbeat(self):
        """The acceptors delete their votes up to the slot that it calls stable."""
        self.node.proposer.send_heartbeat()
        announced = {(heartbeat.commit, heartbeat.stable) for heartbeat in of_type(Heartbeat, self.node.sync())}
        assert announced == {(self.commit, self.stable)}


@examples(40)
@given(scripts(StableSlots, length=20))
def test_values_are_kept_until_a_majority_of_learners_has_them(script):
    play(StableSlots(), script)
