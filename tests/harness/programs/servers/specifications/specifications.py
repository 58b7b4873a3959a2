"""Specifications of different shapes. Each also serves as its own correct service."""

from collections import defaultdict
from dataclasses import dataclass
from decimal import Decimal

from harness import Specification, earlier, key, operation, unique


class NotFound(Exception): ...


class Hotel(Specification):
    def __init__(self):
        self.beds = set()

    @operation(room=key(), guest=unique())
    def book(self, room, guest):
        if len(self.beds) == 2:
            return False
        self.beds.add(guest)
        return True

    @operation(room=key(), guest=earlier("book", "guest"))
    def cancel(self, room, guest):
        was_booked = guest in self.beds
        self.beds.discard(guest)
        return was_booked

    @operation(room=key())
    def guests(self, room):
        return self.beds


class Queue(Specification):
    """The order of two concurrent calls shows only much later."""

    def __init__(self):
        self.items = []

    @operation(item=unique())
    def put(self, item):
        self.items.append(item)

    @operation
    def take(self):
        return self.items.pop(0) if self.items else None


@dataclass
class Job:
    payload: str
    worker: str | None = None
    is_done: bool = False


class Jobs(Specification):
    """It has only annotations, its state keeps growing, and it depends on the order of a dict."""

    def __init__(self):
        self.jobs = {}
        self.open = {}

    @operation
    def submit(self, payload: str):
        number = len(self.jobs) + 1
        self.jobs[number] = self.open[number] = Job(payload)
        return number

    @operation
    def claim(self, worker: str):
        if not self.open:
            return None
        number = next(iter(self.open))
        self.open.pop(number).worker = worker
        return {"id": number, "payload": self.jobs[number].payload}

    @operation(raises=NotFound)
    def finish(self, id: int):
        if id not in self.jobs or self.jobs[id].worker is None or self.jobs[id].is_done:
            raise NotFound
        self.jobs[id].is_done = True

    @operation
    def waiting(self):
        return len(self.open)


class Bank(Specification):
    def __init__(self):
        self.balances = defaultdict(lambda: Decimal(0))

    @operation(account=["ann", "bob"])
    def deposit(self, account, amount: Decimal):
        self.balances[account] += amount

    @operation(source=["ann", "bob"], target=["ann", "bob"], amount=range(1, 30))
    def transfer(self, source, target, amount):
        if self.balances[source] < amount:
            return False
        self.balances[source] -= amount
        self.balances[target] += amount
        return True

    @operation(account=["ann", "bob"])
    def balance(self, account):
        return self.balances[account]


class Tickets(Specification):
    """The service chooses ids, and which ticket comes next."""

    def __init__(self):
        self.open = {}

    @operation(title=unique())
    def create(self, title):
        number = self.new_id()
        self.open[number] = title
        return {"id": number}

    @operation(number=earlier("create", "id"), raises=NotFound)
    def delete(self, number):
        if number not in self.open:
            raise NotFound
        del self.open[number]

    @operation
    def solve_one(self):
        return self.open.pop(self.any_of(self.open)) if self.open else None

    @operation
    def all(self):
        return self.open


class Orders(Specification):
    """Each order is checked alone."""

    def __init__(self):
        self.items = None

    @operation
    def create(self):
        self.items = []
        return self.new_id()

    @operation(order=key(earlier("create")), item=unique())
    def append(self, order, item):
        self.items.append(item)

    @operation(order=key(earlier("create")))
    def read(self, order):
        return self.items
