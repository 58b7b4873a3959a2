"""Transactions append unique numbers to lists and read them. A list's order reveals the order of the transactions."""

from typing import Any, ClassVar

from harness.workloads.workload import Request, Workload


class _Transactions(Workload):
    """Settings: ``keys`` in use at a time, the most ``steps`` per transaction, and ``writes`` per key (0: unlimited)."""

    needs = ("txn",)
    model = "multi-register"
    stateless_clients = True
    _write: ClassVar[str]
    """The function of the steps that write."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._written: dict[str, int] = {}
        self._rotations = [0] * self.settings["keys"]
        """How often each key slot has been rotated."""

    def next(self, client: int) -> Request:
        max_steps = self.settings["steps"]
        return Request("txn", None, ([self._step() for _ in range(self.choose(*range(1, max_steps + 1)))],))

    def _key(self, slot: int, rotations: int) -> str:
        raise NotImplementedError

    def _step(self) -> list[Any]:
        slot = self.choose(*range(len(self._rotations)))
        key = self._key(slot, self._rotations[slot])
        if self.draw() < 0.5:
            return ["r", key, None]
        self._written[key] = self._written.get(key, 0) + 1
        if self._written[key] == self.settings["writes"]:
            self._rotations[slot] += 1
        return [self._write, key, self.unique()]


class Appends(_Transactions):
    """Every read returns a whole list, so lists must stay bounded."""

    name = "append"
    about = "transactions of up to four appends to lists and reads of them"
    settings: ClassVar[dict[str, int]] = {"keys": 5, "steps": 4, "writes": 64}
    _write = "append"

    def _key(self, slot: int, rotations: int) -> str:
        return f"list{slot}.{rotations}"

    def last(self, client: int) -> list[Request]:
        return [
            Request("txn", None, ([["r", self._key(slot, number), None]],))
            for slot, latest in enumerate(self._rotations)
            for number in range(latest + 1)
        ]


class RegisterTransactions(_Transactions):
    """Registers reveal less about the order of transactions than lists do."""

    name = "txn-register"
    about = "transactions of up to four writes to registers and reads of them"
    settings: ClassVar[dict[str, int]] = {"keys": 5, "steps": 4, "writes": 0}
    _write = "w"

    def _key(self, slot: int, rotations: int) -> str:
        return f"x{slot}.{rotations}" if rotations else f"x{slot}"

    def last(self, client: int) -> list[Request]:
        return [
            Request("txn", None, ([["r", self._key(slot, count), None] for slot, count in enumerate(self._rotations)],))
        ]
