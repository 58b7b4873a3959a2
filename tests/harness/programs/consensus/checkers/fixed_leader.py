"""A fixed leader that sends a lost proposal again only after a while, and its system file."""

import socket
import sys
import time


def address(ordinal):
    return "127.0.0.1", 7000 + ordinal


def serve(ordinal, retry_s):
    sock = socket.socket(type=socket.SOCK_DGRAM)
    sock.bind(address(ordinal))
    values, sent_s = [], {}
    while True:
        data, sender = sock.recvfrom(99)
        kind, *fields = data.decode().split()
        if kind == "submit":
            sent_s[len(values)] = None
            values += fields
        elif kind == "store":
            sock.sendto(f"stored {fields[0]}".encode(), sender)
        elif kind == "stored" and sent_s.pop(slot := int(fields[0]), None):
            for learner in (1, 2, 3):
                sock.sendto(f"learned {slot} {values[slot]}".encode(), address(learner))
        elif kind == "learned":
            print(data.decode(), flush=True)
        for slot in [slot for slot, at_s in sent_s.items() if at_s is None or time.monotonic() > at_s + retry_s]:
            sent_s[slot] = time.monotonic()
            sock.sendto(f"store {slot}".encode(), address(2))


if __name__ == "__main__":
    serve(int(sys.argv[1]), float(sys.argv[2]))
else:
    from typing import ClassVar

    from harness import Consensus

    class FixedLeader(Consensus):
        nodes = 3
        recovery_s = 5
        settings: ClassVar = {"retry_s": ("3", "inf")}
        learned = r"learned (?P<instance>\d+) (?P<value>.*)"
        no_op = "NOOP"

        def command(self, node, cluster):
            return [sys.executable, "-S", __file__, node.ordinal, self.setting("retry_s")]

        def submit(self, value, node, cluster):
            with socket.socket(type=socket.SOCK_DGRAM) as sock:
                sock.sendto(f"submit {value}".encode(), address(1))
