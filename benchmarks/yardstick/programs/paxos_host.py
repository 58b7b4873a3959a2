"""Runs the Multi-Paxos on UDP."""

import json
import socket
from contextlib import suppress
from selectors import EVENT_READ

from host import Host
from paxos import Replica
from paxos_store import Store


class UdpHost(Host):
    def listen(self):
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind(self.addresses[self.me])
        self.selector.register(self.socket, EVENT_READ, self.read)

    def read(self):
        self.deliver(*json.loads(self.socket.recv(65536)))

    def send(self, node, message):
        with suppress(OSError):
            self.socket.sendto(json.dumps([self.me, message]).encode(), self.addresses[node])


if __name__ == "__main__":
    host = UdpHost(Replica, Store)
    host.listen()
    host.run()
