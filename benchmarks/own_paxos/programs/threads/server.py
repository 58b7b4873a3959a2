"""server.py ME ADDRESS,ADDRESS,... BUG: a Multi-Paxos on UDP. One thread receives, and another sends the leader's requests.

The mistake ``ballot_read_late`` reads the ballot for each request after it has released the lock. A leader that is deposed
in between asks for votes in its successor's ballot. A new ballot is synced first, so a pause of the whole node is too short
for that: the sender must stand still while the receiver goes on.
"""

import contextlib
import json
import os
import random
import socket
import sys
import threading
import time

PORT = 7000
HEARTBEAT_S = 0.2
ELECTION_S = 0.6
BATCH = 50


class Node:
    def __init__(self, me, addresses, bug):
        self.me, self.addresses, self.bug = me, addresses, bug
        self.peers = [node for node in range(len(addresses)) if node != me]
        self.majority = len(addresses) // 2 + 1
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((addresses[me], PORT))
        self.changed = threading.Condition()
        self.ballot = 0  # the highest that it has promised
        self.votes = {}  # instance -> [ballot, value]
        self.log = []
        self.decided = {}
        self.promises = None  # while it campaigns: node -> its votes
        self.leads = False
        self.proposals = {}  # instance -> [value, voters]
        self.next_instance = 0
        self.file = open("state.jsonl", "a+")
        self.load()
        self.reset_timer()

    def load(self):
        self.file.seek(0)
        for line in self.file:
            with contextlib.suppress(ValueError):  # a crash can tear a line
                self.apply(*json.loads(line))
        os.fsync(self.file.fileno())
        os.fsync(os.open(".", os.O_RDONLY))

    def store(self, ballot, entries=()):
        self.file.write("\n" + json.dumps([ballot, entries]))
        self.file.flush()
        os.fsync(self.file.fileno())
        self.apply(ballot, entries)

    def apply(self, ballot, entries):
        if ballot > self.ballot:
            self.ballot, self.leads, self.promises = ballot, False, None
        self.votes |= {instance: [ballot, value] for instance, value in entries}

    def send(self, to, kind, *fields):
        self.socket.sendto(json.dumps([kind, self.me, *fields]).encode(), (self.addresses[to], PORT))

    def broadcast(self, kind, *fields):
        for node in range(len(self.addresses)):
            self.send(node, kind, *fields)

    def reset_timer(self):
        self.deadline = time.monotonic() + ELECTION_S * random.uniform(1, 2)

    # -- the acceptor and the learner

    def on_prepare(self, sender, ballot, first):
        if ballot >= self.ballot:
            self.promise(ballot)
            self.send(sender, "promise", ballot, [item for item in self.votes.items() if item[0] >= first])

    def promise(self, ballot):
        if ballot > self.ballot:
            self.store(ballot)
            print(f"promised {ballot}", flush=True)
        self.reset_timer()

    def on_accept(self, sender, ballot, entries):
        if ballot < self.ballot:
            return
        self.promise(ballot)
        if new := [[instance, value] for instance, value in entries if self.votes.get(instance) != [ballot, value]]:
            self.store(ballot, new)
        for instance, value in new:
            print(f"accepted {instance} {ballot} {value}", flush=True)
        reply = ballot, [instance for instance, _ in entries], len(self.log)
        if sender == self.me:
            self.on_votes(sender, *reply)
        else:
            self.send(sender, "votes", *reply)

    def on_decided(self, sender, entries):
        self.decided.update(entries)
        while len(self.log) in self.decided:
            self.log.append(self.decided[len(self.log)])
            print(f"learned {len(self.log) - 1} {self.log[-1]}", flush=True)

    # -- the leader

    def campaign(self):
        count = len(self.addresses)
        self.promise((self.ballot // count + 1) * count + self.me)
        self.promises = {}
        self.first = len(self.log)
        self.broadcast("prepare", self.ballot, self.first)

    def on_promise(self, sender, ballot, votes):
        if ballot != self.ballot or self.promises is None:
            return
        self.promises[sender] = votes
        if len(self.promises) < self.majority:
            return
        by_ballot = sorted((vote, instance) for votes in self.promises.values() for instance, vote in votes)
        values = {instance: value for (_, value), instance in by_ballot}
        self.next_instance = max([self.first - 1, *values]) + 1
        self.proposals = {at: [values.get(at, "NOOP"), set()] for at in range(self.first, self.next_instance)}
        self.leads, self.promises = True, None
        self.changed.notify()

    def on_submit(self, sender, value):
        if self.leads:
            self.proposals[self.next_instance] = [value, set()]
            self.next_instance += 1
            self.changed.notify()
        elif sender is None:
            self.send(self.ballot % len(self.addresses), "submit", value)

    def on_votes(self, sender, ballot, instances, learned):
        if ballot != self.ballot or not self.leads:
            return
        if missing := self.log[learned : learned + BATCH]:
            self.send(sender, "decided", list(enumerate(missing, learned)))
        chosen = []
        for instance in filter(self.proposals.__contains__, instances):
            value, voters = self.proposals[instance]
            voters.add(sender)
            if len(voters) == self.majority:
                chosen.append([instance, value])
                del self.proposals[instance]
        if chosen:
            self.broadcast("decided", chosen)

    def send_requests(self):
        while True:
            with self.changed:
                self.changed.wait(HEARTBEAT_S)
                if not self.leads:
                    continue
                ballot = self.ballot
                entries = [[instance, value] for instance, (value, _) in self.proposals.items()][:BATCH]
                self.on_accept(self.me, ballot, entries)
            for node in self.peers:
                self.send(node, "accept", self.ballot if self.bug == "ballot_read_late" else ballot, entries)

    def run(self):
        threading.Thread(target=self.send_requests, daemon=True).start()
        while True:
            self.socket.settimeout(max(0.001, self.deadline - time.monotonic()))
            with contextlib.suppress(TimeoutError):
                kind, *fields = json.loads(self.socket.recv(65536))
                with self.changed:
                    getattr(self, f"on_{kind}")(*fields)
            if time.monotonic() >= self.deadline:
                with self.changed:
                    self.campaign()


if __name__ == "__main__":
    Node(int(sys.argv[1]) - 1, sys.argv[2].split(","), sys.argv[3]).run()
