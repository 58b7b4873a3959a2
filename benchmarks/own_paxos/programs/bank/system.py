"""A bank on Raft, over TCP, with a specification of its accounts."""

import sys
from contextlib import closing
from pathlib import Path

from client import Client

from harness import Consensus, Specification, earlier, key, operation, unique


class Account(Specification):
    def __init__(self):
        self.money = 0

    @operation(account=key(), amount=range(1, 100), weight=4)
    def add(self, account, amount):
        self.money += amount
        return self.money

    @operation(account=key(), expected=earlier("add"), new=unique())
    def cas(self, account, expected, new: int):
        matches = self.money == expected
        if matches:
            self.money = new
        return matches

    @operation(account=key())
    def drain(self, account):
        money, self.money = self.money, 0
        return money

    @operation(account=key(), weight=3)
    def balance(self, account):
        return self.money


class RaftBank(Consensus):
    nodes = 3
    restarts = True
    workload = Account
    learned = r"applied (?P<instance>\d+) (?P<value>.*)"
    skips_instances = True
    operation_timeout_s = 6

    def command(self, node, cluster):
        addresses = [one.address for one in cluster.nodes]
        return [sys.executable, Path(__file__).with_name("server.py"), node.ordinal - 1, node.folder, *addresses]

    def connect(self, node, cluster):
        return Client([one.address for one in cluster.nodes], node.ordinal - 1)

    def digest(self, node, cluster):
        with closing(Client([node.address])) as client:
            return client.exchange({"op": ["digest"]})["result"]
