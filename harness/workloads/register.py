"""Reads, writes and compare-and-sets on registers. Every value is written once.

A key is written a few times and then *retires*: a fresh key takes its place. A lost write therefore stays visible until
somebody reads it, instead of being overwritten within milliseconds.
"""

import math
from typing import Any, ClassVar

from msgspec.structs import replace

from harness.workloads.answers import as_swap
from harness.workloads.workload import Request, Workload

KEYS = ("r0", "r1", "r2", "r3", "r4")
"""The first keys of a run."""
WRITES_PER_KEY = (1, 2, 2, 3, 4, 4, 8, 24)
"""Each key's number of writes is picked from these. Few writes keep a lost write visible; many cause contention."""
KEYS_PER_GROWTH_STEP = 200
"""The writes per key grow each time this many keys have retired,
which limits the number of final reads in a long run."""
DELEGATED_READ_SHARE = 0.7
"""The share of reads that is delegated to dedicated readers, each of which is pinned to one node."""
MEAN_PROBE_AGE = 6
"""The mean age, in acknowledged writes, of the key that a pinned reader reads when it does not read the newest."""


class Registers(Workload):
    """Settings: ``keys`` is the number of keys in use at a time;
    a key retires after ``writes`` writes (0: a random number)."""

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
        self._live: dict[int, str] = {}
        """Key slot -> its current key."""
        self._writes_left: dict[str, int] = {}
        """Key -> its remaining writes, for every key used so far."""
        self._next_number = self.settings.get("keys", len(KEYS))
        self._slots = self._next_number
        self._acknowledged: list[str] = []
        """The key of each acknowledged change, in order."""
        self._sampled_keys: list[str] = []
        """The last written key at each ``probe`` call. These are spread evenly over time, even during a write surge."""
        self._values: dict[str, dict[Any, tuple[int, int]]] = {}
        """Key -> acknowledged value -> its serial number,
        and the number of values that existed when it was acknowledged."""

    def next(self, client: int) -> Request:
        slot = int(self.draw() * self._slots)
        function = self.function()
        key = self._live.get(slot) or self._open(slot, slot)
        if function == "read":
            return Request("read", key)
        self._writes_left[key] -= 1
        if self._writes_left[key] <= 0:
            self._open(slot, self._next_number)
            self._next_number += 1
        if function == "write":
            return Request("write", key, (self.unique(),))
        return Request("cas", key, (self._seen.get(key), self.unique()))

    def _open(self, slot: int, number: int) -> str:
        key = self._live[slot] = f"r{number}"
        retired = self._next_number - self._slots
        self._writes_left[key] = self.settings.get("writes") or self.choose(*WRITES_PER_KEY) * (
            1 + retired // KEYS_PER_GROWTH_STEP
        )
        return key

    def delegate_reads(self) -> float:
        delegated = DELEGATED_READ_SHARE * self.weights.get("read", 0.0)
        share = delegated / sum(self.weights.values())
        if delegated:
            self.weights["read"] -= delegated
        return share

    def probe(self, node: int) -> Request:
        """Read the last written key (to expose a stale node), a recent key, or an old key (to expose lost data)."""
        if not self._acknowledged:
            return Request("read", KEYS[0])
        if self._sampled_keys[-1:] != self._acknowledged[-1:]:
            self._sampled_keys.append(self._acknowledged[-1])
        kind = self.draw()
        if kind >= 0.65:
            return Request("read", self._sampled_keys[-int(len(self._sampled_keys) ** self.draw())])
        age = 0 if kind < 0.45 else -MEAN_PROBE_AGE * math.log(1 - self.draw())
        return Request("read", self._acknowledged[max(0, len(self._acknowledged) - 1 - int(age))])

    def answered(self, client: int, request: Request, answer: Any) -> None:
        """The next compare-and-set expects the value that was last seen or written."""
        may_name_found = request.f == "cas" and isinstance(answer, (list, tuple)) and answer
        swapped, *found = answer if may_name_found else [answer]
        if request.f == "read":
            self._seen[request.key] = answer
        elif request.f == "write" or swapped:
            self._seen[request.key] = request.arguments[-1]
            self._acknowledged.append(request.key)
            value = request.arguments[-1]
            if isinstance(value, str) and (serial := value.removeprefix(self.writer)).isdecimal():
                self._values.setdefault(request.key, {})[value] = int(serial), self._count
        elif found:
            self._seen[request.key] = found[0]

    def refused(self, client: int, request: Request) -> None:
        if request.f != "read" and request.key in self._writes_left:
            self._writes_left[request.key] += 1

    def is_behind(self, request: Request, answer: Any) -> bool:
        values = self._values.get(request.key, {})
        if not isinstance(answer, str) or answer not in values:
            return answer is None and bool(values)
        return values[answer][1] < max(serial for serial, _ in values.values())

    def with_key(self, request: Request, key: Any) -> Request:
        return replace(request, key=key)

    def convert(self, request: Request, answer: Any) -> Any:
        return as_swap(answer) if request.f == "cas" else answer

    def last(self, client: int) -> list[Request]:
        """Read every key, the newest first."""
        return [Request("read", key) for key in reversed(list(self._writes_left) or KEYS)]

    def is_complete(self, answers: list[Any]) -> bool:
        return not any(map(self.is_behind, self.last(0), answers))


class PlainRegisters(Registers):
    """For systems without compare-and-set."""

    name = "plain-register"
    about = "reads and writes; each key is written only a few times"
    needs = ("read", "write")
    model = "register"
    mix: ClassVar[dict[str, float]] = {"read": 0.5, "write": 0.5}
