"""Clients transfer money between accounts and read all balances at once. The total must never change."""

from typing import Any, ClassVar

from harness.workloads.answers import as_integer, wrong_type
from harness.workloads.workload import Request, Workload

ACCOUNTS = (0, 1, 2, 3, 4)
MAX_AMOUNT = 5


class Bank(Workload):
    name = "bank"
    about = "transfers between five accounts (0 to 4), and reads of all balances"
    needs = ("transfer", "balances")
    model = "bank"
    mix: ClassVar[dict[str, float]] = {"balances": 0.5, "transfer": 0.5}
    stateless_clients = reads_may_lag = True

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._expected: dict[str, Any] = {}
        """The balances of the first read, plus the transfers that were acknowledged since."""

    def next(self, client: int) -> Request:
        if self.function() == "balances":
            return Request("balances", recorded="read")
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
            self._expected = self._expected or _by_account(answer)
        elif self._expected and answer is not False:
            source, target, amount = request.arguments
            self._expected[str(source)] = self._expected.get(str(source), 0) - amount
            self._expected[str(target)] = self._expected.get(str(target), 0) + amount

    def is_behind(self, request: Request, answer: Any) -> bool:
        return _by_account(answer) != self._expected

    def last(self, client: int) -> list[Request]:
        return [Request("balances", recorded="read")]


def _balance(value: Any) -> Any:
    return as_integer(value, "a balance") if isinstance(value, str) else value


def _by_account(answer: Any) -> dict[str, Any]:
    pairs = answer.items() if isinstance(answer, dict) else enumerate(answer)
    return {str(account): balance for account, balance in pairs if isinstance(balance, int | float)}
