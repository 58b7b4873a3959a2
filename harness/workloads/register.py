"""Reads, writes and compare-and-sets on registers. Every value is written once.

A key is written a few times and then *retires*: a fresh key takes its place. A lost write therefore stays visible until
somebody reads it, instead of being overwritten within milliseconds.
"""

import math
from typing import Any, ClassVar, NamedTuple

from msgspec.structs import replace

from harness.workloads.answers import as_swap, unless_false
from harness.workloads.workload import Request, ResumableWorkload

KEYS = ("r0", "r1", "r2", "r3", "r4")
"""The first keys of a run."""
WRITES_PER_KEY = (1, 2, 2, 3, 4, 4, 8, 24)
"""Each key's number of writes is picked from these. Few writes keep a lost write visible; many cause contention."""
KEYS_PER_GROWTH_STEP = 200
"""The writes per key grow each time this many keys have retired.

This limits the number of final reads in a long run.
"""
DELEGATED_READ_SHARE = 0.7
"""The share of reads that is delegated to dedicated readers, each of which is pinned to one node."""
PROBE_NEWEST_BELOW = 0.45
PROBE_RECENT_BELOW = 0.65
"""A pinned reader draws a number to choose between the newest key, a recent one and an old one."""
PADDING = "x"
"""With a letter, a large value stays one word, which the sites of log lines mask."""
MEAN_PROBE_AGE = 6
"""The mean age, in acknowledged writes, of the key that a pinned reader reads when it does not read the newest."""
DELETES_PER_WRITE = 0.08
"""With the extra ``delete``. That removes about a third of the keys; the others still show a lost write at the end."""
REUSED_SHARE = 0.2
"""How often a deleted key takes the place of a retired one. The other deleted keys still show a lost delete."""
FIRST_TRIAL_KEY = 900_000
"""Far above the numbers of the workload's own keys."""


def trial_key(number: int) -> str:
    """The key of a run's trial of a value size (``clients/size_trials.py``). They are numbered from 1."""
    return f"r{FIRST_TRIAL_KEY + number}"


def is_trial_key(key: str) -> bool:
    number = key.removeprefix("r")
    return number != key and number.isdecimal() and int(number) > FIRST_TRIAL_KEY


class _Write(NamedTuple):
    """When a write was sent and acknowledged. The clock is the number of values that ``unique`` has generated."""

    sent_at: int
    acknowledged_at: int


class Registers(ResumableWorkload):
    """Operations on registers.

    Settings: ``keys`` is the number of keys in use at a time; a key retires after ``writes`` writes (0: a random
    number).
    """

    name = "register"
    about = "reads, writes and compare-and-sets; each key is written only a few times"
    needs: ClassVar[tuple[str, ...]] = ("read", "write", "cas")
    model = "cas-register"
    settings: ClassVar[dict[str, int]] = {"keys": len(KEYS), "writes": 0}
    mix: ClassVar[dict[str, float]] = {"read": 0.5, "write": 0.3, "cas": 0.2}
    stateless_clients = final_reads_agree = True

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._seen: dict[str, Any] = {}
        """Key -> the value that was last seen or written, which the next compare-and-set expects."""
        self._live: dict[int, str] = {}
        """Key slot -> its current key."""
        self._writes_left: dict[str, int] = {}
        """Key -> its remaining writes, for every key used so far."""
        self._slots = self.settings.get("keys", len(KEYS))
        self._first_number = 0
        self._next_number = self._slots
        """The number of the next fresh key. Each slot's first key has the slot's number."""
        self._changed_keys: list[str] = []
        """The key of each acknowledged change, in order."""
        self._sampled_keys: list[str] = []
        """The last written key at each ``probe`` call. These are spread evenly over time, even during a write surge."""
        self._values: dict[str, dict[Any, _Write]] = {}
        """Key -> acknowledged value -> its write."""
        self._deleters: set[int] = set()
        """The clients whose next request is a delete. They have just written, so it is likely to be served."""
        self._deleted: list[str] = []
        """The deleted keys that have not been used again."""

    def next(self, client: int) -> Request:
        if client in self._deleters and not self.is_verifying:
            self._deleters.remove(client)
            if delete := self._next_delete():
                return delete
        slot = int(self.draw() * self._slots)
        function = self.function()
        key = self._live.get(slot) or self._start_key(slot, number=self._first_number + slot)
        if function == "read":
            return Request("read", key)
        self._writes_left[key] -= 1
        if self._writes_left[key] <= 0:
            self._retire_key(slot)
        if function == "write":
            return Request("write", key, (self.unique(),))
        return Request("cas", key, (self._seen.get(key), self.unique()))

    def _retire_key(self, slot: int) -> None:
        if self._deleted and self.draw() < REUSED_SHARE:
            key = self._deleted.pop(int(self.draw() * len(self._deleted)))
            self._seen.pop(key, None)
            self._start_key(slot, int(key.removeprefix("r")))
        else:
            self._start_key(slot, self._next_number)
            self._next_number += 1

    def _next_delete(self) -> Request | None:
        """Delete a retired key of any age, so that its value may be in the log, in a snapshot or in both."""
        in_use = set(self._live.values())
        retired = [key for key in self._values if key not in in_use]
        if not retired:
            return None
        age = int((len(retired) + 1) ** self.draw())  # log-uniform, from 1
        key = retired[-age]
        del self._values[key]
        return Request("delete", key)

    def unique(self) -> str:
        return super().unique().ljust(self.padded_bytes, PADDING)

    def _start_key(self, slot: int, number: int) -> str:
        key = self._live[slot] = f"r{number}"
        retired = self._next_number - self._slots
        growth = 1 + retired // KEYS_PER_GROWTH_STEP
        self._writes_left[key] = self.settings.get("writes") or growth * self.choose(*WRITES_PER_KEY)
        return key

    def delegate_reads(self) -> float:
        delegated = DELEGATED_READ_SHARE * self.weights.get("read", 0.0)
        share = delegated / sum(self.weights.values())
        if delegated:
            self.weights["read"] -= delegated
        return share

    def probe(self, node: int) -> Request:
        """Read the last written key (to expose a stale node), a recent key, or an old key (to expose lost data)."""
        if not self._changed_keys:
            return Request("read", KEYS[0])
        newest = self._changed_keys[-1]
        if not self._sampled_keys or self._sampled_keys[-1] != newest:
            self._sampled_keys.append(newest)
        choice = self.draw()
        if choice < PROBE_NEWEST_BELOW:
            return Request("read", newest)
        return Request("read", self._recent_key() if choice < PROBE_RECENT_BELOW else self._old_key())

    def _recent_key(self) -> str:
        age = int(-MEAN_PROBE_AGE * math.log(1 - self.draw()))  # exponentially distributed
        newest = len(self._changed_keys) - 1
        return self._changed_keys[max(0, newest - age)]

    def _old_key(self) -> str:
        age = int(len(self._sampled_keys) ** self.draw())  # log-uniform, from 1
        return self._sampled_keys[-age]

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f == "read":
            self._seen[request.key] = answer
        elif request.f == "write":
            self._record_write(request)
            if "delete" in self.extra_names and self.draw() < DELETES_PER_WRITE:
                self._deleters.add(client)
        elif request.f == "delete" and "delete" in self.extra_names:
            self._values.pop(request.key, None)
            if request.key in self._writes_left:
                self._deleted.append(request.key)
            self._changed_keys.append(request.key)
        else:
            # A compare-and-set returns whether it swapped, optionally followed by the value that it found.
            is_sequence = request.f == "cas" and isinstance(answer, list | tuple) and answer
            swapped, *found = answer if is_sequence else [answer]
            if swapped:
                self._record_write(request)
            elif found:
                self._seen[request.key] = found[0]

    def _record_write(self, request: Request) -> None:
        value = request.arguments[-1]
        self._seen[request.key] = value
        self._changed_keys.append(request.key)
        serial = value.removeprefix(self.writer).rstrip(PADDING) if isinstance(value, str) else ""
        if serial.isdecimal():  # a subclass may write values that do not come from ``unique``
            self._values.setdefault(request.key, {})[value] = _Write(sent_at=int(serial), acknowledged_at=self._count)

    def refused(self, client: int, request: Request) -> None:
        if request.f != "read" and request.key in self._writes_left:
            self._writes_left[request.key] += 1

    def is_behind(self, request: Request, answer: Any) -> bool:
        """Whether an acknowledged write was sent after the one that was read had been acknowledged."""
        writes = self._values.get(request.key, {})
        if answer is None:
            return bool(writes)
        if not isinstance(answer, str) or answer not in writes:
            return False
        return any(write.sent_at > writes[answer].acknowledged_at for write in writes.values())

    def with_key(self, request: Request, key: Any) -> Request:
        return replace(request, key=key)

    def convert(self, request: Request, answer: Any) -> Any:
        return as_swap(answer) if request.f == "cas" else unless_false(request.f, answer)

    def recall(self, function: str, key: str, value: Any) -> Request:
        self._writes_left.setdefault(key, 0)
        return Request(function, key, tuple(value)) if function == "cas" else super().recall(function, key, value)

    def skip_to(self, serial: int) -> None:
        super().skip_to(serial)
        self._next_number = serial + self._slots
        self._first_number = serial

    def last(self, client: int) -> list[Request]:
        """Read every key, the newest first."""
        return [Request("read", key) for key in reversed(list(self._writes_left) or KEYS)]

    def old_keys(self) -> list[Any]:
        """Keys without a value come first, and then the oldest."""
        has_own_requests = type(self).next is not Registers.next
        if has_own_requests or self.settings.get("writes") or not self.weights.get("write"):
            return []  # the user has limited what a key may get
        return sorted(self._writes_left, key=lambda key: key in self._values)

    def change_of(self, key: Any) -> Request:
        return Request("write", key, (self.unique(),))

    def reads_after(self, change: Request, answer: Any) -> list[Request]:
        return [Request("read", change.key)] if "read" in self.needs else []

    def is_complete(self, answers: list[Any]) -> bool:
        return not any(map(self.is_behind, self.last(0), answers, strict=False))


class PlainRegisters(Registers):
    """For systems without compare-and-set."""

    name = "plain-register"
    about = "reads and writes; each key is written only a few times"
    needs = ("read", "write")
    model = "register"
    mix: ClassVar[dict[str, float]] = {"read": 0.5, "write": 0.5}
