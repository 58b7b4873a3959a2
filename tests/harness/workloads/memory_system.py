"""A system in one process that does everything right: what every workload needs, and nothing lost."""

import sys
from collections import defaultdict
from typing import Any

from tests.harness.workloads.versioned_store import VersionedStore


class MemorySystem(VersionedStore):
    def __init__(self) -> None:
        super().__init__()
        self.registers: dict[str, Any] = {}
        self.lists: defaultdict[str, list[Any]] = defaultdict(list)
        self.sets: defaultdict[str, set[Any]] = defaultdict(set)
        self.numbers: defaultdict[str, int] = defaultdict(int)
        self.accounts = dict.fromkeys(range(5), 100)
        self.holder: dict[str, bool] = {}
        self.fences = iter(range(1, sys.maxsize))
        self.identities = iter(range(sys.maxsize))

    def read(self, key: str) -> Any:
        return self.registers.get(key)

    def write(self, key: str, value: Any) -> None:
        self.registers[key] = value

    def cas(self, key: str, expected: Any, new: Any) -> Any:
        found = self.registers.get(key)
        if found != expected:
            return False, found
        self.registers[key] = new
        return True

    def add(self, key: str, value: Any) -> None:
        self.sets[key].add(value)

    def members(self, key: str) -> list[Any]:
        return list(self.sets[key])

    def increment(self, key: str, by: int) -> None:
        self.numbers[key] += by

    def count(self, key: str) -> int:
        return self.numbers[key]

    def enqueue(self, queue: str, value: Any) -> None:
        self.lists[queue].append(value)

    def dequeue(self, queue: str) -> Any:
        return self.lists[queue].pop(0) if self.lists[queue] else None

    def transfer(self, source: int, target: int, amount: int) -> None:
        self.accounts[source] -= amount
        self.accounts[target] += amount

    def balances(self) -> dict[int, int]:
        return dict(self.accounts)

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        done = []
        for f, key, value in steps:
            if f == "append":
                self.lists[key].append(value)
            elif f == "w":
                self.registers[key] = value
            found = list(self.lists[key]) if key in self.lists else self.registers.get(key)
            done.append([f, key, found if f == "r" else value])
        return done

    def acquire(self, lock: str) -> int:
        assert not self.holder.get(lock), "the workload would wait for ever"
        self.holder[lock] = True
        return next(self.fences)

    def renew(self, lock: str) -> None:
        assert self.holder[lock]

    def release(self, lock: str) -> None:
        self.holder[lock] = False

    def send(self, topic: str, value: Any) -> int:
        self.lists[topic].append(value)
        return len(self.lists[topic]) - 1

    def poll(self, topic: str, offset: int) -> list[list[Any]]:
        return [[at, value] for at, value in enumerate(self.lists[topic])][offset : offset + 10]

    def echo(self, value: Any) -> Any:
        return value

    def generate(self) -> int:
        return next(self.identities)
