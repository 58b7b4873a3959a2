"""A list on the last node, to which the other one redirects. It mishandles some items, as its setting says."""

import json
import socket
import sys
from typing import ClassVar

from harness import Specification, System, operation, unique

SERVER = r"""
import json, os, socket, sys
me, leader, flaw = sys.argv[1:]
items = []

def apply(item):
    items.append(item)
    print("slot", len(items), "holds", item, flush=True)

def checkpoint():
    with open("state.new", "w") as file:
        json.dump(items, file)
    os.rename("state.new", "state")
    print("wrote a checkpoint", flush=True)

def acknowledge(client):
    client.sendall(b"{}")

def send_items(client):
    client.sendall(json.dumps({"items": items}).encode())

listener = socket.create_server((me, 7000))
while True:
    with listener.accept()[0] as client:
        request = client.recv(999).decode().split()
        if me != leader:
            client.sendall(json.dumps({"go": leader}).encode())
        elif request[:1] == ["add"]:
            if request[1] not in {"drop": ["item-2"], "scatter": ["item-2", "item-5", "item-9"]}.get(flaw, []):
                apply(request[1])
            if (flaw, request[1]) == ("repeat", "item-2"):
                checkpoint()
                apply(request[1])
            acknowledge(client)
        else:
            send_items(client)
"""


class Items(Specification):
    def __init__(self):
        self.items = []

    @operation(item=unique("item-"))
    def add(self, item):
        self.items.append(item)

    @operation
    def show(self):
        return self.items


class Client:
    def __init__(self, address):
        self.address = address

    def add(self, item):
        self._ask(self.address, f"add {item}")

    def show(self):
        return self._ask(self.address, "show")["items"]

    def _ask(self, address, request):
        with socket.create_connection((address, 7000), 2) as connection:
            connection.sendall(request.encode())
            reply = json.loads(connection.recv(9999))
        return self._ask(reply["go"], request) if "go" in reply else reply


class Redirecting(System):
    nodes = 2
    settings: ClassVar = {"flaw": ("repeat", "drop", "scatter")}
    agreement: ClassVar = {"slot": r"slot (?P<key>\d+) holds (?P<value>.*)"}

    def command(self, node, cluster):
        return [sys.executable, "-S", "-c", SERVER, node.address, cluster.nodes[-1].address, self.setting("flaw")]

    def connect(self, node, cluster):
        return Client(node.address)
