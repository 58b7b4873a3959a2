"""LibPaxos3's sample acceptors, learners and proposer, with the default options. Only the proposer restarts."""

import socket
import struct
from pathlib import Path
from typing import ClassVar

from harness import Consensus

SAMPLES = Path(__file__).resolve().parents[3] / "build/libpaxos/sample"
PORT = 8800
CLIENT_VALUE = 8
MSGPACK_PAIR = 0x92
MSGPACK_BYTES = 0xC4


class LibPaxos(Consensus):
    roles: ClassVar = {"acceptor": 3, "learner": 2, "proposer": 1}
    client_roles = ("proposer",)
    restarts = ("proposer",)
    learned = r"\[(?P<value>\d+)\] \d+ bytes"

    def files(self, node, cluster):
        peers = [*cluster.with_role("acceptor"), *cluster.with_role("proposer")]
        lines = [f"{peer.role} {peer.ordinal - 1} {peer.address} {PORT}\n" for peer in peers]
        return {"paxos.conf": "".join(lines)}

    def command(self, node, cluster):
        if node.role == "learner":
            return [SAMPLES / "learner", "paxos.conf"]
        return [SAMPLES / node.role, node.ordinal - 1, "paxos.conf"]

    def submit(self, value, node, cluster):
        text = value.encode() + b"\0"
        # The learner expects the sample client's header: an id, a timeval and a size.
        payload = struct.pack("@illN", 0, 0, 0, len(text)) + text
        with socket.create_connection((node.address, PORT), timeout=2) as connection:
            connection.sendall(bytes([MSGPACK_PAIR, CLIENT_VALUE, MSGPACK_BYTES, len(payload)]) + payload)
