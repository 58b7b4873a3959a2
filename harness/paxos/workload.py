"""The standard workload: reads, writes, compare-and-sets, deletes and appends over a few keys.

Every written value is unique and every delete has an identity, so each read identifies the write that it saw. Appends
use their own keys, and move to a new list before one grows long, because a read returns the whole list. Without
``lists_apart``, all kinds of operation share all keys and lists keep growing. Multi-key operations (``MULTI_KEY``)
always use their own keys. A local read may be stale, but never older than what its client saw before.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable
from itertools import accumulate
from typing import Any

import msgspec

from harness.workloads.bank import Bank
from harness.workloads.counter import CountingOnes
from harness.workloads.guarded import GUARDED, GuardedCommands
from harness.workloads.multi_op import as_command
from harness.workloads.queue import ShortFirstInFirstOut, ShortQueueing
from harness.workloads.transactions import Appends, RegisterTransactions
from harness.workloads.unique_ids import UniqueIds
from harness.workloads.workload import Request, Workload
from nemesis.plan import Workload as Load
from paxos_impl.extensions.epochs import IN_EPOCH

READS = ("read", "local-read")
EXPECTS_NONE_SHARE = 0.1
"""The share of compare-and-sets that expect a never-written key, which a deleted key must not match."""
LIST_READ_SHARE = 0.2
"""The share of reads that read a list, if there are both lists and other keys."""
MAX_LIST_LENGTH = 256
"""The number of values that one generator appends to a list."""
MAX_READ_BACK = 100_000
"""The most keys to read back, since more would not fit into the end of a run.

Every write is still checked against the log.
"""

MIXES: dict[str, dict[str, float]] = {
    "register": {"read": 0.5, "write": 0.25, "cas": 0.25},
    "plain-register": {"read": 0.5, "write": 0.5},
    "set": {"append": 0.7, "read": 0.3},
    "append": {"txn": 1.0},
    "txn-register": {"txn-register": 1.0},
    "bank": {"bank": 1.0},
    "counter": {"counter": 1.0},
    "unique-ids": {"unique-ids": 1.0},
    "queue": {"queue": 1.0},
    "fifo-queue": {"fifo-queue": 1.0},
}
"""Generic workload -> the mix that implements it on the built-in Paxos. A set is stored as a list."""
MULTI_KEY: dict[str, type[Workload]] = {
    "txn": Appends,
    "txn-register": RegisterTransactions,
    "bank": Bank,
    "counter": CountingOnes,
    "unique-ids": UniqueIds,
    "queue": ShortQueueing,
    "fifo-queue": ShortFirstInFirstOut,
}
"""Operations (by their ``f``) that use several keys at once, or update a key in a special way."""


class Intent(msgspec.Struct, frozen=True):
    """An operation for a client to invoke."""

    f: str
    key: str
    value: Any = None
    expected: Any = None


class MixedWorkload:
    """``draw``: floats in [0, 1); ``writer``: prefix that makes this generator's values differ from all others'."""

    def __init__(self, workload: Load, draw: Callable[[], float], writer: str) -> None:
        total = sum(workload.mix.values())
        self._functions = list(workload.mix)
        self._cumulative_shares = list(accumulate(share / total for share in workload.mix.values()))
        """A random number selects the first function whose entry is above it."""
        self._has_list_keys = "append" in workload.mix and workload.lists_apart
        self._only_lists = self._has_list_keys and workload.mix.keys() <= {"append", *READS}
        self._keys = workload.keys
        self._value_bytes = workload.value_bytes
        self._epoch_bound_share = workload.bound
        self._draw = draw
        self._writer = writer
        self._count = 0
        self._seen: dict[str, Any] = {}
        self._multi_key: dict[str, Workload] = {
            f: MULTI_KEY[f](draw, f"{writer}{f[0]}") for f in workload.mix if f in MULTI_KEY and workload.mix[f] > 0
        }
        self._guarded = GuardedCommands(draw)
        self._appended: Counter[int] = Counter()
        """List number -> values that this generator has appended."""

    def next(self) -> Intent:
        at = self._draw()
        index = bisect_right(self._cumulative_shares, at)
        f = self._functions[min(index, len(self._functions) - 1)]  # rounding may leave the last share below 1
        if f in self._multi_key:
            return self._maybe_bind_to_epoch(_multi_key_intent(self._multi_key[f].next(0)))
        if f == GUARDED:
            guard, lists = self._guarded.next()
            return self._maybe_bind_to_epoch(Intent("multi", "", lists, guard))
        number = int(self._draw() * self._keys)
        if (f == "append" and self._has_list_keys) or (f in READS and self._reads_a_list()):
            key = _list_key(number, self._appended[number] // MAX_LIST_LENGTH)
            if f in READS:
                return Intent(f, key)
            self._appended[number] += 1
            return Intent(f, key, self._unique())
        key = f"key{number}"
        if f in READS:
            return Intent(f, key)
        if f == "cas":
            expects_none = self._draw() < EXPECTS_NONE_SHARE
            return Intent(f, key, self._unique(), None if expects_none else self._seen.get(key))
        return Intent(f, key, self._unique())

    def _maybe_bind_to_epoch(self, intent: Intent) -> Intent:
        """Possibly bind the operation to its client's latest epoch."""
        if not self._epoch_bound_share or self._draw() >= self._epoch_bound_share:
            return intent
        return msgspec.structs.replace(intent, expected=[[IN_EPOCH, "", None], *intent.expected])

    def _reads_a_list(self) -> bool:
        prefers_list = self._draw() < LIST_READ_SHARE
        return (prefers_list and self._has_list_keys) or self._only_lists

    def reads(self) -> list[Intent]:
        """Return one read of every key, up to ``MAX_READ_BACK`` of each kind."""
        numbers = range(min(self._keys, MAX_READ_BACK))
        lists = [
            _list_key(number, generation)
            for number in numbers
            for generation in range(self._appended[number] // MAX_LIST_LENGTH + 1)
        ]
        keys = (*(f"key{number}" for number in numbers), *lists)
        requests = [request for workload in self._multi_key.values() for request in workload.last(0)]
        return [*(Intent("read", key) for key in keys), *map(_multi_key_intent, requests)]

    def saw(self, key: str, value: Any) -> None:
        """Remember the key's value, for the next compare-and-set to expect."""
        self._seen[key] = value

    def _unique(self) -> str:
        self._count += 1
        return f"{self._writer}{self._count}".ljust(self._value_bytes, ".")


def _multi_key_intent(request: Request | None) -> Intent:
    assert request is not None
    guard, lists = as_command(request)
    return Intent("multi", "", lists, guard)


def _list_key(number: int, generation: int) -> str:
    """Return a list's key. The format avoids collisions with the keys that transactions use, such as ``list0.1``."""
    return f"list{number}-{generation}" if generation else f"list{number}"
