"""A Paxos whose layout and transport can be chosen: stepping_paxos.py LAYOUT TRANSPORT MISTAKE NAME

With the transport `queues`, one main() forks all agents and makes the values.
"""

import json
import multiprocessing
import os
import queue
import random
import select
import socket
import sys
import time

LAYOUTS = {
    "separate": {
        "acceptor": ["acceptor1", "acceptor2", "acceptor3"],
        "learner": ["learner1", "learner2"],
        "proposer": ["proposer1", "proposer2"],
    },
    "together": dict.fromkeys(("acceptor", "learner", "proposer"), ("n1", "n2", "n3")),
}
NAMES = sorted({name for layout in LAYOUTS.values() for names in layout.values() for name in names})
RETRY_S = 0.15


def address(transport, name):
    if transport == "unix":
        return socket.AF_UNIX, f"\0stepping-paxos-{name}"
    return socket.AF_INET, ("127.0.0.1", 7000 + NAMES.index(name))


def connect(transport, name):
    family, where = address(transport, name)
    sock = socket.socket(family, socket.SOCK_DGRAM if transport == "udp" else socket.SOCK_STREAM)
    sock.connect(where)
    return sock


def encoded(message):
    return json.dumps(message).encode() + b"\n"


class Datagrams:
    def __init__(self, transport, name, peers):
        self.sock = socket.socket(type=socket.SOCK_DGRAM)
        self.sock.bind(address(transport, name)[1])

    def send(self, name, message):
        self.sock.sendto(encoded(message), address("udp", name)[1])

    def receive(self, timeout_s):
        is_ready, _, _ = select.select([self.sock], [], [], timeout_s)
        return [json.loads(self.sock.recv(9999))] if is_ready else []


class Streams:
    def __init__(self, transport, name, peers):
        family, where = address(transport, name)
        self.listener = socket.socket(family)
        self.listener.bind(where)
        self.listener.listen(64)
        time.sleep(0.1)
        self.links = {peer: connect(transport, peer) for peer in peers}
        self.unread = {}

    def send(self, name, message):
        self.links[name].sendall(encoded(message))

    def receive(self, timeout_s):
        ready, _, _ = select.select([self.listener, *self.unread], [], [], timeout_s)
        messages = []
        for sock in ready:
            if sock is self.listener:
                self.unread[sock.accept()[0]] = b""
            elif data := sock.recv(65536):
                *lines, self.unread[sock] = (self.unread[sock] + data).split(b"\n")
                messages += map(json.loads, lines)
            else:
                del self.unread[sock]
        return messages


class Queues:
    def __init__(self, inboxes, name):
        self.inboxes = inboxes
        self.inbox = inboxes[name]

    def send(self, name, message):
        self.inboxes[name].put(message)

    def receive(self, timeout_s):
        try:
            return [self.inbox.get(timeout=timeout_s)]
        except queue.Empty:
            return []


class Agent:
    """A proposer finds out each instance for itself, so a rival always comes."""

    def __init__(self, name, roles, mistake, network):
        self.name, self.roles, self.mistake, self.network = name, roles, mistake, network
        self.promised, self.votes, self.tallies = {}, {}, {}
        self.pending, self.instance, self.round, self.ballot, self.deadline = [], 0, 0, None, 0

    def run(self):
        while True:
            timeout_s = max(0.001, self.deadline - time.monotonic()) if self.pending else None
            for kind, *fields in self.network.receive(timeout_s):
                getattr(self, kind)(*fields)
            if self.pending and time.monotonic() >= self.deadline:
                self.begin_ballot()

    def say(self, *words):
        os.write(1, " ".join(map(str, (self.name, *words))).encode() + b"\n")

    def send(self, names, *message):
        for name in names:
            self.network.send(name, message)

    def value(self, value):
        self.pending.append(value)

    def begin_ballot(self):
        self.round += 1
        self.ballot, self.reports = self.round * 100 + NAMES.index(self.name), {}
        self.deadline = time.monotonic() + RETRY_S * random.uniform(1, 2)
        self.send(self.roles["acceptor"], "prepare", self.name, self.instance, self.ballot)

    def prepare(self, sender, instance, ballot):
        if ballot <= self.promised.get(instance, 0):
            self.send([sender], "refusal", self.promised[instance])
            return
        self.promised[instance] = ballot
        self.say("promised", instance, ballot)
        self.send([sender], "promise", self.name, instance, ballot, self.votes.get(instance))

    def refusal(self, ballot):
        self.round = max(self.round, ballot // 100)

    def promise(self, sender, instance, ballot, vote):
        if (instance, ballot) != (self.instance, self.ballot) or len(self.reports) == 2:
            return
        self.reports[sender] = vote
        if len(self.reports) == 2:
            pick = min if self.mistake == "lowest" else max
            _, value = pick(filter(None, self.reports.values()), default=(0, self.pending[0]))
            self.send(self.roles["acceptor"], "accept", self.name, instance, ballot, value)

    def accept(self, sender, instance, ballot, value):
        if ballot >= self.promised.get(instance, 0):
            self.promised[instance], self.votes[instance] = ballot, [ballot, value]
            self.say("accepted", instance, ballot, value)
            self.send(sorted({sender, *self.roles["learner"]}), "vote", self.name, instance, ballot, value)

    def vote(self, sender, instance, ballot, value):
        voters = self.tallies.setdefault((instance, ballot), set())
        voters.add(sender)
        if len(voters) != 2:
            return
        if self.name in self.roles["learner"]:
            self.say("learned", instance, value)
        if (instance, ballot) == (self.instance, self.ballot):
            self.pending = [other for other in self.pending if other != value]
            self.instance, self.ballot, self.deadline = instance + 1, None, 0


def fork_all(roles, names, mistake):
    context = multiprocessing.get_context("fork")
    inboxes = {name: context.Queue() for name in names}
    for name in names:
        context.Process(target=Agent(name, roles, mistake, Queues(inboxes, name)).run, daemon=True).start()
    for number in range(1000):
        for name in roles["proposer"]:
            print("submitting", f"{name}-{number}", flush=True)
            inboxes[name].put(["value", f"{name}-{number}"])
        time.sleep(0.4)


def main(layout, transport, mistake, name):
    roles = LAYOUTS[layout]
    names = sorted({name for names in roles.values() for name in names})
    if transport == "queues":
        fork_all(roles, names, mistake)
    else:
        network = (Datagrams if transport == "udp" else Streams)(transport, name, names)
        Agent(name, roles, mistake, network).run()


if __name__ == "__main__":
    main(*sys.argv[1:])
