"""A timing that answers at random, drops and copies messages, and takes every action that it may at random moments."""

from paxos_impl.messages import FIRST_CLIENT_ADDRESS, Promise
from paxos_impl.proposing.states import FOLLOWING, LEADING
from paxos_impl.timing.fixed import Fixed, FixedElection, FixedProposals, FixedProposer


def up_to_ns(process, timeouts):
    return 1 + int(process.draw() * timeouts * process.config.election_timeout_ns)


class Erratic(Fixed):
    def __init__(self, process):
        super().__init__(process)
        process.gate.admits = self.admits
        process.gate.on_send = self.copy

    def admits(self, target, message):
        """Promises are dropped whole, in ``may_send_promise``: their check expects every page to reach the network."""
        return target == self.config.node or type(message) is Promise or self.process.draw() < 0.9

    def copy(self, target, message):
        if target < FIRST_CLIENT_ADDRESS and self.process.draw() < 0.1:
            self.process.gate.send(target, message)

    def for_proposer(self, proposer):
        return ErraticProposer(self.process, proposer)

    def is_sign_of_life(self, is_latest):
        return self.process.draw() < 0.5

    def leader_is_missed_ns(self, heard_ns, promised_ns, has_resigned):
        return heard_ns + up_to_ns(self.process, 0.2)

    def may_send_promise(self, candidate, request, pages):
        return self.process.draw() < 0.8

    def catch_up_wait_ns(self, unanswered, expects_little):
        return up_to_ns(self.process, 1)

    def needs_sync(self, waiting_since_ns):
        return self.process.draw() < 0.2


class ErraticProposer(FixedProposer):
    def __init__(self, process, proposer):
        super().__init__(process, proposer)
        self.election = ErraticElection(process, proposer)
        self.proposals = ErraticProposals(process, proposer)
        process.timer_handlers["erratic"] = self.act

    def act(self):
        proposer = self.proposer
        if proposer.leadership.state == LEADING:
            proposer.repeat_accepts()
            proposer.send_heartbeat()
        elif proposer.leadership.state == FOLLOWING:
            proposer.take_over()
        proposer.election.check_disk(0)
        proposer.requests.batch_bytes = 1 + int(self.process.draw() * self.process.config.batch_bytes)

    def allowance_ns(self, since_ns, for_acceptors=True):
        return up_to_ns(self.process, 10)

    def prepare_interval_ns(self):
        return up_to_ns(self.process, 0.5)


class ErraticElection(FixedElection):
    def timeout_ns(self):
        self.process.timers.setdefault("erratic", self.process.now_ns + up_to_ns(self.process, 4))
        return up_to_ns(self.process, 2)


class ErraticProposals(FixedProposals):
    def has_room(self, bytes_in_flight):
        return self.process.draw() < 0.8

    def slots_to_repeat(self):
        return [slot for slot in self.proposer.slots.proposals if self.process.draw() < 0.5]
