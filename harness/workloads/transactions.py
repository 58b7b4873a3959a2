"""Transactions append unique numbers to lists and read them. A list's order reveals the order of the transactions."""

from typing import Any, ClassVar

from harness.workloads.answers import as_rows, wrong_type
from harness.workloads.workload import Request, ResumableWorkload

WRITE_ONCE_SHARE = 0.15
MAX_WRITE_ONCE_KEYS = 500
KEYS_PER_FINAL_READ = 5


def _transaction(steps: list[Any]) -> Request:
    return Request("txn", arguments=(steps,))


class _Transactions(ResumableWorkload):
    """A transaction is a list of steps, such as ``[["append", "list0.0", "7"], ["r", "list3.0", None]]``.

    Settings: there are ``keys`` *slots*, each with one key in use. A slot *rotates* to a fresh key after ``writes``
    writes (0: never). A transaction has at most ``steps`` steps.
    """

    needs = ("txn",)
    model = "multi-register"
    stateless_clients = reads_may_lag = True
    _write_function: ClassVar[str]
    """The function of the steps that write."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._write_counts: dict[str, int] = {}
        self._rotations = [0] * self.settings["keys"]
        """How often each key slot has been rotated."""
        self._acknowledged: dict[str, list[Any]] = {}
        """Key -> the values that acknowledged transactions wrote to it."""

    def next(self, client: int) -> Request:
        length = self.choose(*range(1, self.settings["steps"] + 1))
        return _transaction([self._step() for _ in range(length)])

    def recall(self, function: str, key: str, value: Any) -> Request:
        for step_function, written, _ in value:
            if step_function != "r":
                self._recall_write(written)
        return _transaction(value)

    def _recall_write(self, key: str) -> None:
        self._write_counts[key] = self._write_counts.get(key, 0) + 1
        for slot, rotations in enumerate(self._rotations):
            if key == self._key(slot, rotations) and self._write_counts[key] == self.settings["writes"]:
                self._rotations[slot] += 1

    def convert(self, request: Request, answer: Any) -> Any:
        steps = as_rows(answer, "the result of txn", "function", "key", "value")
        if not steps and any(f == "r" for f, _, _ in request.value):
            raise wrong_type("the result of txn", "its steps with the reads filled in", answer)
        return steps or request.value

    def answered(self, client: int, request: Request, answer: Any) -> None:
        for f, key, value in request.value:
            if f != "r":
                self._acknowledged.setdefault(key, []).append(value)

    def is_behind(self, request: Request, answer: Any) -> bool:
        return any(self._lacks(found, self._acknowledged[key]) for _, key, found in answer if key in self._acknowledged)

    def _lacks(self, found: Any, written: list[Any]) -> bool:
        return found is None or (self._write_function == "append" and not set(written) <= set(found))

    def _key(self, slot: int, rotations: int) -> str:
        raise NotImplementedError

    def _step(self) -> list[Any]:
        slot = self.choose(*range(len(self._rotations)))
        key = self._key(slot, self._rotations[slot])
        if self.draw() < 0.5:
            return ["r", key, None]
        self._write_counts[key] = self._write_counts.get(key, 0) + 1
        if self._write_counts[key] == self.settings["writes"]:
            self._rotations[slot] += 1
        return [self._write_function, key, self.unique()]


class Appends(_Transactions):
    """Every read returns a whole list, so lists must stay bounded."""

    name = "append"
    about = "transactions of up to four appends to lists and reads of them"
    settings: ClassVar[dict[str, int]] = {"keys": 5, "steps": 4, "writes": 64}
    _write_function = "append"

    def _key(self, slot: int, rotations: int) -> str:
        return f"list{slot}.{rotations}"

    def last(self, client: int) -> list[Request]:
        return [
            _transaction([["r", self._key(slot, number), None]])
            for slot, latest in enumerate(self._rotations)
            for number in range(latest + 1)
        ]


class RegisterTransactions(_Transactions):
    """Registers reveal less about the order of transactions than lists do."""

    name = "txn-register"
    about = "transactions of up to four writes to registers and reads of them"
    settings: ClassVar[dict[str, int]] = {"keys": 5, "steps": 4, "writes": 0}
    _write_function = "w"

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._write_once_keys: list[str] = []

    def _key(self, slot: int, rotations: int) -> str:
        return f"x{slot}.{rotations}" if rotations else f"x{slot}"

    def _step(self) -> list[Any]:
        """Some keys are written only once.

        Under weak isolation, any other lost write looks as if it was overwritten.
        """
        keys = self._write_once_keys
        if len(keys) < MAX_WRITE_ONCE_KEYS and self.draw() < WRITE_ONCE_SHARE:
            unused_slot = len(self._rotations) + len(keys)
            keys.append(self._key(unused_slot, rotations=0))
            return ["w", keys[-1], self.unique()]
        return super()._step()

    def _recall_write(self, key: str) -> None:
        if key == self._key(len(self._rotations) + len(self._write_once_keys), rotations=0):
            self._write_once_keys.append(key)
        else:
            super()._recall_write(key)

    def last(self, client: int) -> list[Request]:
        live = [self._key(slot, count) for slot, count in enumerate(self._rotations)]
        retired = [key for key in (*self._write_counts, *self._write_once_keys) if key not in live]
        groups = [retired[at : at + KEYS_PER_FINAL_READ] for at in range(0, len(retired), KEYS_PER_FINAL_READ)]
        return [_transaction([["r", key, None] for key in keys]) for keys in (live, *groups)]
