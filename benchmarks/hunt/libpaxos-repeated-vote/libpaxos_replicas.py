"""Three of LibPaxos3's sample replicas, with the default options. None of them restarts."""

import socket
import struct
from pathlib import Path

from harness import Consensus

REPLICA = Path(__file__).resolve().parents[3] / "build/libpaxos/sample/replica"
PORT = 8800
CLIENT_VALUE = 8
MSGPACK_PAIR = 0x92
MSGPACK_BYTES = 0xC4


class LibPaxos(Consensus):
    nodes = 3
    learned = r"\[(?P<value>\d+)\] \d+ bytes"

    def files(self, node, cluster):
        lines = [f"replica {peer.ordinal - 1} {peer.address} {PORT}\n" for peer in cluster.nodes]
        return {"paxos.conf": "".join(lines)}

    def command(self, node, cluster):
        return [REPLICA, node.ordinal - 1, "paxos.conf", "--verbose"]

    def submit(self, value, node, cluster):
        text = value.encode() + b"\0"
        # The replica expects the sample client's header: an id, a timeval and a size.
        payload = struct.pack("@illN", 0, 0, 0, len(text)) + text
        with socket.create_connection((node.address, PORT), timeout=2) as connection:
            connection.sendall(bytes([MSGPACK_PAIR, CLIENT_VALUE, MSGPACK_BYTES, len(payload)]) + payload)
