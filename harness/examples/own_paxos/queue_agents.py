"""A small Multi-Paxos with failover. Each agent is a Process that proposes, accepts and learns, and they talk over Queues.

Run it, and type one value on each line. The agents keep nothing on disk, so one that has died must stay down.
"""

import queue
import random
import sys
import threading
import time
from collections import defaultdict
from multiprocessing import Process, Queue

NAMES = ("alpha", "beta", "gamma")
QUORUM = len(NAMES) // 2 + 1
HEARTBEAT_S = 0.05
ELECTION_TIMEOUT_S = 0.2
NO_OP = "no-op"


class Agent:
    def __init__(self, name, queues):
        self.name = name
        self.queues = queues  # (sender, receiver) -> Queue
        self.deadline = 0.0

        # The acceptor
        self.promised = 0
        self.votes = {}  # instance -> (ballot, value)

        # The proposer
        self.ballot = 0
        self.is_leader = False
        self.promises = []
        self.next_instance = 1
        self.voters = defaultdict(set)  # instance -> those who have voted in self.ballot
        self.waiting = []  # the requests that are not decided yet

        # The learner
        self.log = {}  # instance -> value
        self.first_gap = 1

    def run(self):
        inbox = queue.SimpleQueue()
        for (_, receiver), source in self.queues.items():
            if receiver == self.name:
                threading.Thread(target=forward, args=(source, inbox), daemon=True).start()
        self.wait_for_leader()
        while True:
            try:
                kind, *arguments = inbox.get(timeout=max(0, self.deadline - time.monotonic()))
            except queue.Empty:
                self.on_timeout()
            else:
                getattr(self, f"on_{kind}")(*arguments)

    def send(self, receiver, *message):
        self.queues[self.name, receiver].put(message)

    def broadcast(self, *message):
        for receiver in NAMES:
            self.send(receiver, *message)

    def say(self, text):
        print(f"{self.name} {text}", flush=True)

    def wait_for_leader(self):
        """The timeout is random, so that two agents seldom campaign at once."""
        self.deadline = time.monotonic() + ELECTION_TIMEOUT_S * random.uniform(1, 2)

    # The proposer

    def on_timeout(self):
        if self.is_leader:
            self.broadcast("heartbeat", self.ballot)
            self.deadline = time.monotonic() + HEARTBEAT_S
            return
        next_round = max(self.promised, self.ballot) // len(NAMES) + 1
        self.ballot = next_round * len(NAMES) + NAMES.index(self.name)  # no other agent uses this number
        self.promises = []
        self.voters.clear()
        self.broadcast("prepare", self.name, self.ballot, self.first_gap)
        self.wait_for_leader()

    def on_promise(self, ballot, votes):
        if ballot != self.ballot or ballot < self.promised:
            return
        self.promises.append(votes)
        if len(self.promises) == QUORUM:
            self.take_over()

    def take_over(self):
        """Finish what earlier leaders have begun. Where the quorum reports no vote, nothing can have been chosen."""
        self.is_leader = True
        self.say(f"leads in ballot {self.ballot}")
        self.deadline = time.monotonic() + HEARTBEAT_S
        reported = sorted((vote, instance) for votes in self.promises for instance, vote in votes.items())
        adopted = {instance: value for (_, value), instance in reported}  # the highest ballot wins
        self.next_instance = self.first_gap
        while self.next_instance <= max(adopted, default=0):
            self.propose(adopted.get(self.next_instance, NO_OP))
        for value in self.waiting:
            if value not in adopted.values():
                self.propose(value)

    def on_request(self, value):
        if value in self.log.values():
            return
        self.waiting.append(value)
        if self.is_leader:
            self.propose(value)

    def propose(self, value):
        self.broadcast("accept", self.name, self.ballot, self.next_instance, value)
        self.next_instance += 1

    def on_vote(self, voter, ballot, instance, value):
        if ballot == self.ballot:
            self.voters[instance].add(voter)
            if len(self.voters[instance]) == QUORUM:
                self.on_decision(instance, value)

    # The acceptor

    def follow(self, ballot):
        self.promised = ballot
        if ballot > self.ballot:
            self.is_leader = False
        if not self.is_leader:
            self.wait_for_leader()

    def on_heartbeat(self, ballot):
        if ballot == self.promised:
            self.follow(ballot)

    def on_prepare(self, proposer, ballot, first_gap):
        if ballot > self.promised:
            self.follow(ballot)
            self.say(f"promised {ballot}")
            votes = {instance: vote for instance, vote in self.votes.items() if instance >= first_gap}
            self.send(proposer, "promise", ballot, votes)

    def on_accept(self, proposer, ballot, instance, value):
        if ballot >= self.promised:
            self.follow(ballot)
            self.votes[instance] = (ballot, value)
            self.say(f"accepted {instance} {ballot} {value}")
            self.send(proposer, "vote", self.name, ballot, instance, value)

    # The learner

    def on_decision(self, instance, value):
        if instance in self.log:
            return
        self.log[instance] = value
        self.say(f"learned {instance} {value}")
        self.broadcast("decision", instance, value)  # the leader may die before it has told everyone
        if value in self.waiting:
            self.waiting.remove(value)
        while self.first_gap in self.log:
            self.first_gap += 1


def forward(source, inbox):
    while True:
        inbox.put(source.get())


def main():
    # A process that is killed in put() never releases the Queue's lock. So no two senders share a Queue.
    queues = {(sender, receiver): Queue() for sender in ("client", *NAMES) for receiver in NAMES}
    for name in NAMES:
        Process(target=Agent(name, queues).run, name=name, daemon=True).start()
    for line in sys.stdin:
        for name in NAMES:  # whoever leads next must know the request too
            queues["client", name].put(("request", line.strip()))


if __name__ == "__main__":
    main()
