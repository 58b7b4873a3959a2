"""Runs the Raft on TCP. A node sends lines of JSON on one connection to each peer, and connects again if that breaks."""

import json
import socket
import time
from selectors import EVENT_READ, EVENT_WRITE

from host import Host
from raft import Replica
from raft_store import Store

CONNECT_TIMEOUT_S = 1


class Incoming:
    def __init__(self, host, connection):
        self.host = host
        self.connection = connection
        self.buffer = b""
        host.selector.register(connection, EVENT_READ, self.read)

    def read(self):
        try:
            data = self.connection.recv(65536)
        except OSError:
            data = b""
        if not data:
            self.host.selector.unregister(self.connection)
            self.connection.close()
        *lines, self.buffer = (self.buffer + data).split(b"\n")
        for line in lines:
            self.host.deliver(*json.loads(line))


class Outgoing:
    def __init__(self, selector, address):
        self.selector = selector
        self.address = address
        self.connection = None
        self.connect_by = None
        self.buffer = b""

    def send(self, data):
        if self.connect_by and time.monotonic() > self.connect_by:
            self.close()
        if not self.connection:
            self.connection = socket.socket()
            self.connection.setblocking(False)
            self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.connection.connect_ex(self.address)
            self.connect_by = time.monotonic() + CONNECT_TIMEOUT_S
        self.buffer += data
        self.flush()

    def flush(self):
        if not self.connection:
            return
        try:
            self.buffer = self.buffer[self.connection.send(self.buffer) :]
            self.connect_by = None
        except BlockingIOError:
            pass
        except OSError:
            self.close()
            return
        self.wake_when_writable(bool(self.buffer))

    def wake_when_writable(self, wanted):
        registered = self.connection.fileno() in self.selector.get_map()
        if wanted and not registered:
            self.selector.register(self.connection, EVENT_WRITE, self.flush)
        elif registered and not wanted:
            self.selector.unregister(self.connection)

    def close(self):
        self.wake_when_writable(False)
        self.connection.close()
        self.connection = None
        self.connect_by = None
        self.buffer = b""


class TcpHost(Host):
    def listen(self):
        self.outgoing = {node: Outgoing(self.selector, address) for node, address in self.addresses.items()}
        listener = socket.create_server(self.addresses[self.me])
        self.selector.register(listener, EVENT_READ, lambda: Incoming(self, listener.accept()[0]))

    def send(self, node, message):
        self.outgoing[node].send(json.dumps([self.me, message]).encode() + b"\n")


if __name__ == "__main__":
    host = TcpHost(Replica, Store)
    host.listen()
    host.run()
