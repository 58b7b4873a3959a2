"""Written against the manual of release 836d97cc, where it also passes. Never update it."""

from decimal import Decimal

from paxos_impl import Cluster, CommandFailed, StateMachine, read_only


class Overdrawn(Exception): ...


class Account(StateMachine):
    total: Decimal = Decimal(0)

    def book(self, amount: Decimal) -> Decimal:
        if self.total + amount < 0:
            raise Overdrawn(str(amount))
        self.total += amount
        return self.total

    @read_only
    def balance(self) -> Decimal:
        return self.total


if __name__ == "__main__":
    with Cluster(Account, nodes=3, directory="data") as cluster:
        client = cluster.client()
        assert client.call(Account.book, Decimal("19.99")) == Decimal("19.99")
        refusal = None
        try:
            client.call(Account.book, Decimal(-20))
        except Overdrawn as error:
            refusal = error
        assert isinstance(refusal, CommandFailed)
        assert client.call(Account.balance) == Decimal("19.99")
