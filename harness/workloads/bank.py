"""Clients transfer money between accounts and read all balances at once. The total must never change."""

from typing import ClassVar

from harness.workloads.workload import Request, Workload

ACCOUNTS = (0, 1, 2, 3, 4)
MAX_AMOUNT = 5


class Bank(Workload):
    name = "bank"
    about = "transfers between five accounts (0 to 4), and reads of all balances"
    needs = ("transfer", "balances")
    model = "bank"
    mix: ClassVar[dict[str, float]] = {"balances": 0.5, "transfer": 0.5}
    stateless_clients = True

    def next(self, client: int) -> Request:
        if self.function() == "balances":
            return Request("balances", recorded="read")
        source = self.choose(*ACCOUNTS)
        target = self.choose(*(account for account in ACCOUNTS if account != source))
        return Request("transfer", None, (source, target, self.choose(*range(1, MAX_AMOUNT + 1))))

    def last(self, client: int) -> list[Request]:
        return [Request("balances", recorded="read")]
