"""Transactions append unique numbers to lists and read them. A list's order reveals the order of the transactions."""

from __future__ import annotations

from typing import Any, ClassVar

from harness.workloads.workload import Request, Workload


class _Transactions(Workload):
    """``keys``: in use at a time. ``steps``: the most per transaction. ``writes``: per key; 0 means no limit."""

    needs = ("txn",)
    model = "multi-register"
    stateless_clients = True

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._written: dict[str, int] = {}
        self._replaced = [0] * self.settings["keys"]
        """How often each key slot has been rotated."""

    def next(self, client: int) -> Request:
        most = self.settings["steps"]
        return Request("txn", None, ([self._step() for _ in range(self.choose(*range(1, most + 1)))],))

    def _step(self) -> list[Any]:
        raise NotImplementedError

    def _place(self) -> int:
        place: int = self.choose(*range(len(self._replaced)))
        return place

    def _write(self, f: str, place: int, key: str) -> list[Any]:
        self._written[key] = self._written.get(key, 0) + 1
        if self._written[key] == self.settings["writes"]:
            self._replaced[place] += 1
        return [f, key, self.unique()]


class Appends(_Transactions):
    """Every read returns a whole list, so lists must stay bounded."""

    name = "append"
    about = "transactions of up to four appends to lists and reads of them"
    settings: ClassVar[dict[str, int]] = {"keys": 5, "steps": 4, "writes": 64}

    def _step(self) -> list[Any]:
        place = self._place()
        key = f"list{place}.{self._replaced[place]}"
        return ["r", key, None] if self.draw() < 0.5 else self._write("append", place, key)

    def last(self, client: int) -> list[Request]:
        return [
            Request("txn", None, ([["r", f"list{place}.{number}", None]],))
            for place, latest in enumerate(self._replaced)
            for number in range(latest + 1)
        ]


class RegisterTransactions(_Transactions):
    """Registers reveal less about the order of transactions than lists do."""

    name = "txn-register"
    about = "transactions of up to four writes to registers and reads of them"
    settings: ClassVar[dict[str, int]] = {"keys": 5, "steps": 4, "writes": 0}

    def _step(self) -> list[Any]:
        place = self._place()
        key = self._key(place)
        return ["r", key, None] if self.draw() < 0.5 else self._write("w", place, key)

    def _key(self, place: int) -> str:
        before = self._replaced[place]
        return f"x{place}.{before}" if before else f"x{place}"

    def last(self, client: int) -> list[Request]:
        return [Request("txn", None, ([["r", self._key(place), None] for place in range(len(self._replaced))],))]
