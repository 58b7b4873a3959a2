"""A correct Paxos in several styles that logs each situation that it meets: counting_paxos.py NAME WORD...

The words choose the style: `leader`, `separate`, `tcp`, `thrifty`, `sends_first`, and one of the ``ENCODINGS``.
A line `met KIND INSTANCE DETAIL` is the truth for a count.
"""

import json
import os
import random
import select
import socket
import sys
import time
import zlib
from collections import defaultdict
from pathlib import Path

REPLICAS = ("n1", "n2", "n3")
ACCEPTORS = ("acceptor1", "acceptor2", "acceptor3")
PROPOSERS = ("proposer1", "proposer2")
NAMES = (*REPLICAS, *ACCEPTORS, *PROPOSERS)
ENCODINGS = ("text", "padded", "scrambled")
PADDING = "-" * 150
"""It puts the value beyond the usual preview of a message."""
ALL = -1
TICK_S = 0.1
PATIENCE_S = 0.25


def encode(message, style):
    data = json.dumps([PADDING, *message] if "padded" in style else message).encode()
    if "scrambled" in style:
        key = zlib.crc32(data) % 128
        data = bytes([128 + key, *(128 + (byte + key) % 128 for byte in data)])
    return data + b"\n"


def decode(data, style):
    if "scrambled" in style:
        data = bytes((byte - data[0]) % 128 for byte in data[1:])
    return json.loads(data)["padded" in style :]


def address(name):
    return "127.0.0.1", 7000 + NAMES.index(name)


class Datagrams:
    def __init__(self, name):
        self.sock = socket.socket(type=socket.SOCK_DGRAM)
        self.sock.bind(address(name))

    def send(self, name, data):
        self.sock.sendto(data, address(name))

    def receive(self, timeout_s):
        return [self.sock.recv(65536)[:-1]] if select.select([self.sock], [], [], timeout_s)[0] else []


class Streams:
    def __init__(self, name):
        self.listener = socket.create_server(address(name))
        self.links, self.unread = {}, {}

    def send(self, name, data):
        try:
            if name not in self.links:
                self.links[name] = socket.create_connection(address(name), timeout=0.02)
            self.links[name].sendall(data)
        except OSError:
            self.links.pop(name, None)

    def receive(self, timeout_s):
        messages = []
        for sock in select.select([self.listener, *self.unread], [], [], timeout_s)[0]:
            if sock is self.listener:
                self.unread[sock.accept()[0]] = b""
            elif data := self.read(sock):
                *lines, self.unread[sock] = (self.unread[sock] + data).split(b"\n")
                messages += lines
            else:
                del self.unread[sock]
        return messages

    @staticmethod
    def read(sock):
        try:
            return sock.recv(65536)
        except OSError:
            return b""


def say(*words):
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


class Acceptor:
    def __init__(self, agent):
        self.agent = agent
        self.promised, self.votes = defaultdict(int), {}
        self.log = Path("log").open("a+")  # noqa: SIM115
        self.log.seek(0)
        for line in self.log:
            if line.startswith("[") and line.endswith("]\n"):
                self.apply(*json.loads(line), is_recovered=True)
        os.fsync(os.open(".", os.O_RDONLY))
        self.promised_now = set()

    def apply(self, instance, ballot, value, *, is_recovered):
        self.promised[self.agent.scope(instance)] = ballot
        if value:
            self.votes[instance] = (ballot, value, is_recovered)

    def store(self, *step):
        self.log.write(f"\n{json.dumps(step)}\n")
        self.log.flush()
        os.fsync(self.log.fileno())
        self.apply(*step, is_recovered=False)

    def prepare(self, sender, instance, ballot):
        scope = self.agent.scope(instance)
        if ballot <= self.promised[scope]:
            self.agent.send(sender, "outbid", self.promised[scope])
            return
        self.store(instance, ballot, "")
        self.promised_now.add(scope)
        say("promised", scope, ballot)
        votes = [
            [one, *vote] for one, vote in self.votes.items() if one == instance or (scope == ALL and one > instance)
        ]
        self.agent.send(sender, "promise", ballot, votes)

    def accept(self, sender, instance, ballot, value):
        scope = self.agent.scope(instance)
        if ballot < self.promised[scope]:
            kind = "lower" if scope in self.promised_now else "lower-after-restart"
            say("met", kind, instance, f"{scope}/{ballot}/{self.promised[scope]}")
            self.agent.send(sender, "outbid", self.promised[scope])
            return
        self.store(instance, ballot, value)
        say("accepted", instance, ballot, value)
        self.agent.send(sender, "vote", instance, ballot, value)


class Proposer:
    def __init__(self, agent):
        self.agent = agent
        self.pending, self.learned, self.open = [], {}, {}
        self.voters = defaultdict(set)
        self.ballot = self.highest = self.first = self.deadline = 0
        self.reports, self.leader, self.leads = {}, None, False
        self.wait()

    def wait(self):
        self.deadline = time.monotonic() + PATIENCE_S * random.uniform(1, 2)

    def next_instance(self):
        return min(set(range(len(self.learned) + 1)) - self.learned.keys())

    def tick(self):
        if self.leads:
            self.agent.send_all(self.agent.rivals, "beat", self.ballot)
            for instance, value in list(self.open.items()):
                self.agent.send_all(self.agent.acceptors, "accept", instance, self.ballot, value)
        elif time.monotonic() > self.deadline and (self.pending or self.agent.has_leader):
            self.begin_ballot()

    def begin_ballot(self):
        self.wait()
        with Path("round").open("a") as rounds:  # a restarted proposer must not use a ballot again
            number = max(self.highest // 10, rounds.tell()) + 1
            rounds.write("." * (number - rounds.tell()))
            rounds.flush()
            os.fsync(rounds.fileno())
        os.fsync(directory := os.open(".", os.O_RDONLY))
        os.close(directory)
        self.ballot = 10 * number + NAMES.index(self.agent.name)
        self.first, self.reports, self.open = self.next_instance(), {}, {}
        self.agent.send_all(self.agent.acceptors, "prepare", self.first, self.ballot)

    def submit(self, sender, value):
        if self.leads:
            self.propose(max([*self.open, *self.learned], default=-1) + 1, value)
        elif not self.agent.has_leader:
            self.pending.append(value)
            if len(self.pending) == 1:
                self.begin_ballot()
        elif self.leader and not sender:
            self.agent.send(self.leader, "submit", value)

    def beat(self, sender, ballot):
        if ballot < self.highest:
            self.agent.send(sender, "outbid", self.highest)
            return
        self.outbid(sender, ballot)
        self.leader = sender
        self.wait()

    def outbid(self, sender, ballot):
        self.highest = max(self.highest, ballot)
        if ballot > self.ballot and self.leads:
            self.leads = False
            self.wait()

    def promise(self, sender, ballot, votes):
        if ballot != self.ballot or len(self.reports) == 2:
            return
        self.reports[sender] = votes
        if len(self.reports) < 2:
            return
        found = defaultdict(list)
        for instance, *vote in (vote for votes in self.reports.values() for vote in votes):
            found[instance].append(vote)
        self.leads = self.agent.has_leader
        default = "NOOP" if self.leads or not self.pending else self.pending[0]
        for instance in range(self.first, max([self.first, *found]) + 1):
            self.note_reports(instance, found[instance])
            self.propose(instance, max(found[instance], default=(0, default))[1])

    def note_reports(self, instance, votes):
        if votes:
            say("met", "report", instance, instance)
        if len({value for _, value, _ in votes}) > 1:
            say("met", "different-reports", instance, instance)
        if any(is_recovered for _, _, is_recovered in votes):
            say("met", "report-after-restart", instance, instance)

    def propose(self, instance, value):
        self.open[instance] = value
        targets = list(self.reports) if "thrifty" in self.agent.style else self.agent.acceptors
        self.agent.send_all(targets, "accept", instance, self.ballot, value)

    def vote(self, sender, instance, ballot, value):
        voters = self.voters[instance, ballot]
        voters.add(sender)
        if len(voters) == 1:
            say("met", "vote-short", instance, instance)
            return
        for absent in {*self.agent.acceptors, *self.agent.rivals} - voters - {self.agent.name}:
            say("met", f"without-{absent}", instance, instance)
        self.agent.send_all([self.agent.name, *self.agent.rivals], "chosen", instance, value)

    def chosen(self, sender, instance, value):
        if instance in self.learned:
            return
        self.learned[instance] = value
        self.open.pop(instance, None)
        say("learned", instance, value)
        self.pending = [other for other in self.pending if other != value]
        if self.pending and instance == self.first:
            self.begin_ballot()


class Agent:
    def __init__(self, name, *style):
        self.name, self.style = name, style
        self.has_leader = "leader" in style
        self.acceptors = ACCEPTORS if "separate" in style else REPLICAS
        self.rivals = [other for other in (PROPOSERS if "separate" in style else REPLICAS) if other != name]
        self.network = (Streams if "tcp" in style else Datagrams)(name)
        self.acceptor = Acceptor(self) if name in self.acceptors else None
        self.proposer = None if name in ACCEPTORS else Proposer(self)

    def scope(self, instance):
        return ALL if self.has_leader else instance

    def send(self, name, kind, *fields):
        if name == self.name:
            self.handle(kind, name, *fields)
        else:
            self.network.send(name, encode([kind, self.name, *fields], self.style))

    def send_all(self, names, *message):
        for name in sorted(names, key=lambda name: (name == self.name) == ("sends_first" in self.style)):
            self.send(name, *message)

    def handle(self, kind, *fields):
        getattr(self.acceptor if kind in ("prepare", "accept") else self.proposer, kind)(*fields)

    def run(self):
        due = 0
        while True:
            if self.proposer and time.monotonic() >= due:
                due = time.monotonic() + TICK_S
                self.proposer.tick()
            for data in self.network.receive(max(0.002, due - time.monotonic()) if self.proposer else None):
                self.handle(*decode(data, self.style))


if __name__ == "__main__":
    Agent(*sys.argv[1:]).run()
