"""Tests a ticket shop, an HTTP service on SQLite (``tickets_server.py``), with its own operations.

torture simulate --system tickets.py                    the correct shop
torture simulate --system tickets.py --set bug=race     it counts the free seats outside the transaction
torture simulate --system tickets.py --set bug=no-sync  it runs SQLite with synchronous=OFF
torture simulate --system tickets.py --set bug=retry    its client repeats a POST without an idempotency key
"""

import http.client
import json
import sys
import uuid

from harness import Specification, System, earlier, key, operation, unique
from harness.examples import tickets_server


class SoldOut(Exception):
    pass


class NotFound(Exception):
    pass


class Concert(Specification):
    def __init__(self):
        self.tickets = {}

    @operation(concert=key(), buyer=unique(), raises=SoldOut)
    def buy(self, concert, buyer):
        if len(self.tickets) == 3:
            raise SoldOut
        ticket = self.new_id()
        self.tickets[ticket] = buyer
        return ticket

    @operation(concert=key(), ticket=earlier("buy"), raises=NotFound)
    def refund(self, concert, ticket):
        if ticket not in self.tickets:
            raise NotFound
        del self.tickets[ticket]

    @operation(concert=key())
    def buyers(self, concert):
        return sorted(self.tickets.values())


class Client:
    def __init__(self, address, sends_keys):
        self.sends_keys = sends_keys
        self.connection = http.client.HTTPConnection(address, tickets_server.PORT, timeout=5)
        self.connection.connect()  # if this fails, the harness knows that nothing was sent

    def buy(self, concert, buyer):
        headers = {"Idempotency-Key": str(uuid.uuid4())} if self.sends_keys else {}
        request = ("POST", f"/concerts/{concert}/tickets", json.dumps({"buyer": buyer}), headers)
        try:
            return self.send(*request)["id"]
        except ConnectionError:
            self.connection.close()
            return self.send(*request)["id"]

    def refund(self, concert, ticket):
        self.send("DELETE", f"/concerts/{concert}/tickets/{ticket}")

    def buyers(self, concert):
        return sorted(ticket["buyer"] for ticket in self.send("GET", f"/concerts/{concert}/tickets"))

    def close(self):
        self.connection.close()

    def send(self, *request):
        self.connection.request(*request)
        response = self.connection.getresponse()
        body = response.read()
        if response.status == 404:
            raise NotFound
        if response.status == 409:
            raise SoldOut
        if response.status >= 400:
            raise OSError(f"HTTP {response.status}: {body.decode()}")  # it may have happened, or not
        return json.loads(body)


class Tickets(System):
    nodes = 1
    workload = Concert
    settings = {"bug": ("none", "race", "no-sync", "retry")}  # noqa: RUF012

    def command(self, node, cluster):
        return [sys.executable, tickets_server.__file__, node.address, str(node.folder), self.setting("bug")]

    def connect(self, node, cluster):
        return Client(node.address, sends_keys=self.setting("bug") != "retry")
