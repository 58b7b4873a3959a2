"""Tests a booking service with its own operations. Put your service in its place.

torture run --system hotel.py --faults none         check the setup
torture simulate --system hotel.py                  search for bugs
torture simulate --system "hotel.py lazy-cancel"    the same service with a bug; also: race, replay
"""

import json
import socket
import sys

from harness import Between, Specification, System, earlier, key, operation, unique
from harness.examples import hotel_server as server


class Room(Specification):  # what a single correct copy of the service would do
    def __init__(self):
        self.beds = set()

    @operation(room=key(), guest=unique())  # each room gets its own Room, and each guest a new name
    def book(self, room, guest):
        if len(self.beds) == 2:
            return False
        self.beds.add(guest)
        return True

    @operation(room=key(), guest=earlier("book", "guest"))  # a guest who has tried to book this room
    def cancel(self, room, guest):
        was_booked = guest in self.beds
        self.beds.discard(guest)
        return was_booked

    @operation(room=key())
    def guests(self, room):
        return self.beds  # a set matches a list in any order


class Hotel(System):
    nodes = 1
    workload = Room
    settings = {"checkpoint_every": Between(5, 200, default=10_000)}  # the search varies it

    def command(self, node, cluster):  # stay in the foreground, listen on node.address, keep files in node.folder
        return [sys.executable, server.__file__, node.address, node.folder, self.setting("checkpoint_every")]

    def connect(self, node, cluster):
        return Client(node.address)


class Client:
    # It has one method for each operation, which returns what the service answered.
    # Raise harness.Refused if a call definitely did not happen. Any other exception means that it may have.

    def __init__(self, address):
        self.lines = socket.create_connection((address, server.PORT), timeout=5).makefile("rw")

    def book(self, room, guest):
        return self.ask("book", room, guest)

    def cancel(self, room, guest):
        return self.ask("cancel", room, guest)

    def guests(self, room):
        return self.ask("guests", room)

    def close(self):
        self.lines.close()

    def ask(self, *request):
        print(json.dumps(request), file=self.lines, flush=True)
        return json.loads(self.lines.readline())
