"""Clients transfer money between accounts and read all balances at once. The total must never change.

Transfers with an unknown outcome can explain almost any balance. So the run ends with an *audit*: with the load paused,
it makes every possible transfer in turn, and reads the balances after each.
"""

from collections.abc import Iterator
from itertools import permutations
from typing import Any, ClassVar

from harness.workloads.answers import as_integer, wrong_type
from harness.workloads.workload import Request, ResumableWorkload

ACCOUNTS = (0, 1, 2, 3, 4)
MAX_AMOUNT = 5
SETTLING_S = 5.0
"""A transfer with an unknown outcome is expected to take effect, if ever, within this time after the bank works again."""
OPENING_TRANSFERS = 15
"""These show that the bank works again, before the audit waits for ``SETTLING_S``."""
REREAD_S = (0.2, 0.6)
"""The pauses before the audit reads again, while the balances do not show its transfer."""
REREADS = 3
"""The reads after each such pause. They go to one node after the other."""
MAX_REREAD_S = 12.0
"""The limit on all of those pauses together."""
MAX_REPEATS = 6
"""How many transfers that did not show are made again, to tell a defect from a coincidence."""
READ = Request("balances", recorded="read")
Transfer = tuple[int, int, int]
"""Source, target and amount."""


class Bank(ResumableWorkload):
    name = "bank"
    about = "transfers between five accounts (0 to 4), and reads of all balances"
    needs = ("transfer", "balances")
    model = "bank"
    mix: ClassVar[dict[str, float]] = {"balances": 0.5, "transfer": 0.5}
    stateless_clients = reads_may_lag = has_finale = True

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._expected: dict[str, Any] = {}
        """The balances of the first read, plus the transfers that were acknowledged since."""
        self._balances: dict[str, Any] = {}
        """The result of the latest read."""
        self._acknowledged = 0
        self._unanswered = 0
        """The transfers of the load that are in flight or have an unknown outcome."""
        self._reread_s = 0.0

    def next(self, client: int) -> Request:
        if self.function() == "balances":
            return READ
        self._unanswered += 1
        source = self.choose(*ACCOUNTS)
        target = self.choose(*(account for account in ACCOUNTS if account != source))
        return Request("transfer", None, (source, target, self.choose(*range(1, MAX_AMOUNT + 1))))

    def convert(self, request: Request, answer: Any) -> Any:
        if request.f != "balances":
            return answer
        if not isinstance(answer, dict | list | tuple):
            raise wrong_type("the result of balances", "{account: balance}", answer)
        if isinstance(answer, dict):
            return {account: _balance(balance) for account, balance in answer.items()}
        return [_balance(balance) for balance in answer]

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f == "balances":
            self._balances = _by_account(answer)
            self._expected = self._expected or dict(self._balances)
            return
        self._unanswered -= 1
        if self._expected and answer is not False:
            self._acknowledged += 1
            self._expected = _after(request.arguments, self._expected)

    def refused(self, client: int, request: Request) -> None:
        if request.f == "transfer":
            self._unanswered -= 1

    def finale(self) -> Iterator[Request | float]:
        if not (self.weights.get("transfer") and self.weights.get("balances")):
            return
        yield REREAD_S[0]  # for the answers to the load's last requests
        if self._unanswered:
            yield from self._audit(self._all_transfers()[:OPENING_TRANSFERS])
            yield SETTLING_S
        yield from self._audit(self._all_transfers())

    def _all_transfers(self) -> list[Transfer]:
        """In random order, because the loss of two opposite transfers in a row would not show."""
        amounts = range(1, MAX_AMOUNT + 1)
        transfers = [(source, target, amount) for source, target in permutations(ACCOUNTS, 2) for amount in amounts]
        return sorted(transfers, key=lambda _: self.draw())

    def _audit(self, transfers: list[Transfer]) -> Iterator[Request | float]:
        repeats = 0
        yield READ
        while transfers:
            transfer = next(filter(self._is_affordable, transfers), transfers[0])
            transfers.remove(transfer)
            expected = _after(transfer, self._balances)
            acknowledged_before = self._acknowledged
            yield Request("transfer", None, transfer)
            if self._acknowledged == acknowledged_before:
                continue
            yield from self._read_until(expected)
            if self._balances != expected and repeats < MAX_REPEATS:
                repeats += 1
                transfers.insert(len(transfers) // 2, transfer)

    def _is_affordable(self, transfer: Transfer) -> bool:
        source, _, amount = transfer
        return bool(self._balances.get(str(source), 0) >= amount)

    def _read_until(self, expected: dict[str, Any]) -> Iterator[Request | float]:
        yield READ
        for pause_s in REREAD_S:
            if self._balances == expected or self._reread_s > MAX_REREAD_S:
                return
            self._reread_s += pause_s
            yield pause_s
            yield from [READ] * REREADS

    def is_behind(self, request: Request, answer: Any) -> bool:
        return _by_account(answer) != self._expected

    def recall(self, function: str, key: str, value: Any) -> Request:
        if function == READ.function:
            return READ
        self._unanswered += 1
        return Request(function, None, tuple(value))

    def last(self, client: int) -> list[Request]:
        return [READ]


def _after(transfer: tuple[Any, ...], balances: dict[str, Any]) -> dict[str, Any]:
    source, target, amount = transfer
    changed = dict(balances)
    changed[str(source)] = changed.get(str(source), 0) - amount
    changed[str(target)] = changed.get(str(target), 0) + amount
    return changed


def _balance(value: Any) -> Any:
    return as_integer(value, "a balance") if isinstance(value, str) else value


def _by_account(answer: Any) -> dict[str, Any]:
    pairs = answer.items() if isinstance(answer, dict) else enumerate(answer)
    return {str(account): balance for account, balance in pairs if isinstance(balance, int | float)}
