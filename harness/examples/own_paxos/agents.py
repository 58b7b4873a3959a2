"""A small Paxos on UDP, with one process for each agent: python agents.py acceptor|proposer|learner NUMBER"""

import contextlib
import json
import os
import random
import socket
import sys
import time
from pathlib import Path

COUNTS = {"acceptor": 3, "proposer": 2, "learner": 2}
PORTS = {"acceptor": 5000, "proposer": 6000, "learner": 7000}
MAJORITY = COUNTS["acceptor"] // 2 + 1
TIMEOUT_S = 0.2
BACKOFF_S = 0.02


class Agent:
    def __init__(self, role, number):
        self.number = number
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", PORTS[role] + number))
        self.set_timer()

    def send(self, role, number, kind, **fields):
        message = {"kind": kind, "sender": self.number, **fields}
        self.socket.sendto(json.dumps(message).encode(), ("127.0.0.1", PORTS[role] + number))

    def broadcast(self, role, kind, **fields):
        for number in range(1, COUNTS[role] + 1):
            self.send(role, number, kind, **fields)

    def set_timer(self):
        self.deadline = time.monotonic() + TIMEOUT_S * random.uniform(1, 2)

    def on_timeout(self):
        pass

    def run(self):
        while True:
            self.socket.settimeout(max(0.001, self.deadline - time.monotonic()))
            with contextlib.suppress(TimeoutError):
                data, self.source = self.socket.recvfrom(65536)
                message = json.loads(data)
                getattr(self, "on_" + message.pop("kind"))(**message)
            if time.monotonic() >= self.deadline:
                self.set_timer()
                self.on_timeout()


class Acceptor(Agent):
    """It keeps its promises and votes in a file, so it can restart."""

    def __init__(self, role, number):
        super().__init__(role, number)
        self.promised = {}  # instance -> the highest ballot
        self.votes = {}  # instance -> the latest [ballot, value]
        self.file = Path(f"acceptor{number}.jsonl").open("a+")
        self.file.seek(0)
        for line in self.file:
            with contextlib.suppress(ValueError):  # a crash can tear a line
                instance, ballot, vote = json.loads(line)
                self.promised[instance] = ballot
                self.votes[instance] = vote
        os.fsync(os.open(".", os.O_RDONLY))

    def store(self, instance):
        self.file.write("\n" + json.dumps([instance, self.promised[instance], self.votes.get(instance)]))
        self.file.flush()
        os.fsync(self.file.fileno())

    def on_prepare(self, sender, instance, ballot):
        if ballot < self.promised.get(instance, 0):
            self.send("proposer", sender, "refusal", ballot=self.promised[instance])
            return
        self.promised[instance] = ballot
        self.store(instance)
        print(f"promised {instance} {ballot}")
        self.send("proposer", sender, "promise", instance=instance, ballot=ballot, vote=self.votes.get(instance))

    def on_accept(self, sender, instance, ballot, value):
        if ballot >= self.promised.get(instance, 0):
            self.promised[instance] = ballot
            self.votes[instance] = [ballot, value]
            self.store(instance)
            print(f"accepted {instance} {ballot} {value}")
            self.send("proposer", sender, "vote", instance=instance, ballot=ballot, value=value)


class Proposer(Agent):
    """It works on the first instance that is missing in its log. It has no file, so it must not restart."""

    def __init__(self, role, number):
        super().__init__(role, number)
        self.pending = []
        self.log = []
        self.data = {}
        self.clients = {}  # a pending command -> the address of its client
        self.highest = 0
        self.ballot = None

    def on_submit(self, value):
        self.pending.append(value)
        if self.ballot is None:
            self.prepare()

    def on_command(self, text):
        """A client sends `write KEY VALUE` or `read KEY ID`, and waits. A read goes through the log too."""
        self.clients[text] = self.source
        self.on_submit(text)

    def execute(self, text):
        match str(text).split():
            case ["write", key, value]:
                self.data[key] = value
                return None
            case ["read", key, _]:
                return self.data.get(key)

    def answer(self, text, result):
        if text in self.clients:
            self.socket.sendto(json.dumps(result).encode(), self.clients.pop(text))

    def on_timeout(self):
        self.prepare()

    def on_refusal(self, sender, ballot):
        self.highest = max(self.highest, ballot)
        self.deadline = min(self.deadline, time.monotonic() + random.uniform(0, BACKOFF_S))

    def prepare(self):
        self.ballot = None
        if self.pending:
            self.ballot = self.highest = (self.highest // 10 + 1) * 10 + self.number
            self.promises = {}
            self.voters = set()
            self.set_timer()
            self.broadcast("acceptor", "prepare", instance=len(self.log), ballot=self.ballot)

    def on_promise(self, sender, instance, ballot, vote):
        if ballot != self.ballot or len(self.promises) >= MAJORITY:
            return
        self.promises[sender] = vote
        if len(self.promises) == MAJORITY:
            votes = [vote for vote in self.promises.values() if vote]
            value = max(votes)[1] if votes else self.pending[0]
            self.broadcast("acceptor", "accept", instance=instance, ballot=self.ballot, value=value)

    def on_vote(self, sender, instance, ballot, value):
        if ballot != self.ballot:
            return
        self.voters.add(sender)
        if len(self.voters) == MAJORITY:
            self.broadcast("learner", "chosen", instance=instance, values=[value])
            self.log.append(value)
            self.answer(value, self.execute(value))
            self.pending = [other for other in self.pending if other != value]
            self.prepare()

    def on_query(self, sender, instance):
        if values := self.log[instance : instance + 50]:
            self.send("learner", sender, "chosen", instance=instance, values=values)


class Learner(Agent):
    def __init__(self, role, number):
        super().__init__(role, number)
        self.log = []

    def on_chosen(self, sender, instance, values):
        for position, value in enumerate(values, instance):
            if position == len(self.log):
                self.log.append(value)
                print(f"learned {position} {value}")

    def on_timeout(self):
        self.broadcast("proposer", "query", instance=len(self.log))


if __name__ == "__main__":
    role, number = sys.argv[1:]
    {"acceptor": Acceptor, "proposer": Proposer, "learner": Learner}[role](role, int(number)).run()
