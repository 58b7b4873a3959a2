"""What the two real hosts share. They are started with the node's number, and the addresses of all nodes."""

import os
import random
import selectors
import sys
import time

from files import Files
from journal import Journal
from machine import Machine

PORT = 7000
TICK_S = 0.05
CLIENT = 0


class Host:
    def __init__(self, replica_class, store_class):
        self.me = int(sys.argv[1])
        self.addresses = {node: (address, PORT) for node, address in enumerate(sys.argv[2:], 1)}
        self.random = random.Random()
        self.selector = selectors.DefaultSelector()
        store = store_class(Journal(Files()))
        self.replica = replica_class(self.me, list(self.addresses), store, Machine(self.trace), self)

    def trace(self, line):
        os.write(1, f"{line}\n".encode())

    def deliver(self, sender, message):
        if sender == CLIENT:
            self.replica.submit(message)
        else:
            self.replica.receive(sender, *message)

    def run(self):
        self.replica.start()
        tick_at = time.monotonic() + TICK_S
        while True:
            for key, _ in self.selector.select(tick_at - time.monotonic()):
                key.data()
            if time.monotonic() >= tick_at:
                tick_at = time.monotonic() + TICK_S
                self.replica.tick()
