"""Course-style Paxos over UDP: python acceptor.py ID, proposer.py ID, learner.py ID, client.py ID < values.

BUG=name switches on one classic mistake; MULTICAST=1 uses one IP multicast group for each role.
"""

import json
import os
import socket

BUGS = [
    "ignore_accepted",
    "pick_lowest",
    "pick_last",
    "accept_always",
    "accept_no_raise",
    "dup_promise",
    "stale_promise",
    "cross_ballot",
    "same_ballot",
    "minority",
    "promise_not_saved",
    "vote_not_saved",
    "ballot_reused",
    "no_fsync",
]
BUG = os.environ.get("BUG", "none")
assert BUG in [*BUGS, "none"], BUG
MULTICAST = os.environ.get("MULTICAST") == "1"

COUNT = {"acceptor": 3, "proposer": 2, "learner": 2}
PORT = {"acceptor": 5000, "proposer": 6000, "learner": 7000}
GROUP = "239.0.0.1"
MAJORITY = COUNT["acceptor"] // 2 + 1


def address(role, id):
    return (os.environ.get(f"{role}{id}", "127.0.0.1"), PORT[role] + id)


class Network:
    def __init__(self, role, id):
        self.id = id
        self.out = self.sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        if role == "client":
            return
        if MULTICAST:
            self.out = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self.sock.bind((GROUP, PORT[role]))
            self.sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP) + bytes(4))
        else:
            self.sock.bind(address(role, id))

    def send(self, role, to=None, **message):
        """Sends to one member of a role, or to all of them."""
        data = json.dumps({**message, "sender": self.id, "to": to}).encode()
        if MULTICAST:
            self.out.sendto(data, (GROUP, PORT[role]))
        else:
            for id in [to] if to else range(1, COUNT[role] + 1):
                self.out.sendto(data, address(role, id))

    def receive(self, timeout=None):
        self.sock.settimeout(timeout)
        try:
            message = json.loads(self.sock.recv(65536))
        except TimeoutError:
            return None
        return message if message["to"] in (None, self.id) else None


class Journal:
    """Stable storage: one JSON record a line."""

    def __init__(self, path):
        self.records = []
        self.file = open(path, "a+b")
        self.file.seek(0)
        for line in self.file:
            try:
                self.records.append(json.loads(line))
            except ValueError:
                pass  # torn by a crash, so never acknowledged
        self.file.write(b"\n")
        self.file.flush()
        os.fsync(self.file.fileno())
        directory = os.open(".", os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)

    def append(self, *record):
        self.file.write(json.dumps(record).encode() + b"\n")
        self.file.flush()
        if BUG != "no_fsync":
            os.fsync(self.file.fileno())
