"""Bank accounts: transfers move money, and every read of all balances must show the same total.

Rules
* linearizability/total-changed: the balances of every read add up to the same total.
* linearizability/missing-account: every read has a balance for each account.
* linearizability/negative-balance: a bank that forbids overdrafts shows none.
"""

from typing import Any, NamedTuple

from harness.checkers.linearizability import shapes
from harness.checkers.linearizability.history import UNKNOWN, History, Op, show_value
from harness.checkers.linearizability.models.fields import field, is_map, number, without_colon
from harness.checkers.linearizability.models.invariant import InvariantModel, RuleViolation
from harness.checkers.linearizability.sequential import Illegal, Model

FUNCTIONS = frozenset({"read", "transfer"})
_RELATIVE_ROUNDING = 1e-12
"""Floats may be off by this share of all the money: thousands of roundings, but less than a cent in a billion."""
_ABSOLUTE_ROUNDING = 1e-9
"""They may always be off by this much, since rounding errors remain when the balances return to zero."""


def balances(result: Any) -> dict[str, Any] | None:
    """Account -> balance, from a map or a list; None if the result has no balances."""
    if not isinstance(result, tuple):
        return None
    if is_map(result):
        return {without_colon(account): number(balance) for account, balance in result}
    return {str(account): number(balance) for account, balance in enumerate(result)}


def _initial_balances(init: Any) -> dict[str, Any]:
    """Like ``balances``, but also accepts a dict. Histories hold a map as a tuple of pairs."""
    if isinstance(init, dict):
        init = tuple(init.items())
    return balances(init) or {}


def transfer(op: Op) -> tuple[str, str, Any]:
    """(source, target, amount) from a map or a list of three."""
    if isinstance(op.value, tuple) and len(op.value) == 3 and not is_map(op.value):
        source, target, amount = op.value
    else:
        source = field(op.value, "from", "source")
        target = field(op.value, "to", "target")
        amount = field(op.value, "amount")
    if source is None or target is None or not shapes.is_number(number(amount)):
        raise ValueError(
            f"operation {op.index}: a transfer needs from, to and amount (a number), found {show_value(op.value)}"
        )
    return without_colon(source), without_colon(target), number(amount)


def _same_amount(found: Any, expected: Any, by_account: dict[str, Any]) -> bool:
    """Whole numbers must be equal. Others may differ by the rounding errors of balances like ``by_account``."""
    if found == expected:
        return True
    if not isinstance(found, (int, float)) or not isinstance(expected, (int, float)):
        return False
    if found % 1 == 0 and expected % 1 == 0:
        return False
    money = sum(abs(balance) for balance in by_account.values() if isinstance(balance, (int, float)))
    return abs(found - expected) < max(_ABSOLUTE_ROUNDING, _RELATIVE_ROUNDING * money)


def _unreadable(op: Op) -> str:
    if op.f == "read" and not balances(op.result):
        return "a read must return the balances"
    return ""


class Bank(InvariantModel):
    """Checks only the total, which fits snapshot isolation and above: a read may be stale, but must be consistent."""

    name = "bank"
    about = "transfer {from to amount}, read (all balances): the total is constant; --init sets it"
    functions = FUNCTIONS
    allows_negative = True

    def __init__(self, init: Any = None) -> None:
        """``init``: the total, or the initial balances."""
        self.init = init
        if isinstance(init, (dict, tuple)):
            self.init = sum(_initial_balances(init).values())

    def unreadable(self, op: Op) -> str:
        return _unreadable(op)

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        for op in history.ops:
            if op.f == "transfer":
                transfer(op)  # raises if it is malformed
        answers = ((op, balances(op.result)) for op in history.ops if op.f == "read")
        reads = [(op, held) for op, held in answers if held is not None]
        accounts = {account for _, by_account in reads for account in by_account}
        total = self.init
        first_read = []
        for op, by_account in reads:
            for account in sorted(accounts):
                balance = by_account.get(account)
                if not isinstance(balance, (int, float)):
                    raise RuleViolation("missing-account", f"account {account} has no balance", op)
                if balance < 0 and not self.allows_negative:
                    raise RuleViolation("negative-balance", f"account {account} holds {balance}", op)
            read_total = sum(by_account.values())
            if total is None:
                total = read_total
                first_read = [op]
            if not _same_amount(read_total, total, by_account):
                why = f"the balances sum to {read_total}, but the total is {total}"
                raise RuleViolation("total-changed", why, op, *first_read)
        return (f"the total is {total} in all {len(reads)} reads", {}) if reads else None


class SolventBank(Bank):
    name = "solvent-bank"
    about = "like bank, and no balance is ever negative"
    allows_negative = False


class _Ledger(NamedTuple):
    """The state of ``CurrentBank``."""

    known: bool
    """Whether ``init`` or a read has revealed the balances."""
    amounts: frozenset[tuple[str, Any]]
    """Each account with its balance or, while that is unknown, its net transfers. An absent account has 0."""


class CurrentBank(Model):
    """Linearizable: each read shows every completed transfer. The initial balances are inferred from the reads."""

    name = "current-bank"
    about = "like bank, but linearizable: a read shows all completed transfers"
    uses_process = False
    functions = FUNCTIONS
    allows_unknown_init = True

    def __init__(self, init: Any = None) -> None:
        """``init``: the total, or the initial balances. 0 means that every account starts empty."""
        self._total = init if isinstance(init, (int, float)) and init != 0 else None
        if init is None or init is UNKNOWN or self._total is not None:
            self.init = _Ledger(known=False, amounts=frozenset())
        else:
            self.init = _Ledger(known=True, amounts=frozenset(_initial_balances(init).items()))

    def unreadable(self, op: Op) -> str:
        return _unreadable(op)

    def is_query(self, op: Op) -> bool:
        return False  # the first read reveals the initial balances

    def describe(self, state: Any) -> str:
        known, amounts = state
        text = ", ".join(f"{account}: {balance}" for account, balance in sorted(amounts))
        return f"{{{text}}}" if known else f"unknown initial balances, changed by: {{{text}}}"

    def step(self, state: Any, op: Op) -> Any:
        known, amounts = state
        held = dict(amounts)
        if op.f == "transfer":
            source, target, amount = transfer(op)
            held[source] = held.get(source, 0) - amount
            held[target] = held.get(target, 0) + amount
            return _Ledger(known, frozenset(held.items()))
        read = balances(op.result)
        if read is None:
            return state
        if not known:
            return self._first_read(read)
        if all(_same_amount(read.get(account, 0), held.get(account, 0), held) for account in {*held, *read}):
            return state
        return Illegal(f"cannot read {show_value(op.result)} where the accounts hold {self.describe(state)}")

    def _first_read(self, read: dict[str, Any]) -> _Ledger | Illegal:
        """Any balances are possible that have the right total."""
        if self._total is not None:
            read_total = sum(balance for balance in read.values() if isinstance(balance, (int, float)))
            if not _same_amount(read_total, self._total, read):
                return Illegal(f"the balances sum to {read_total}, but the total is {self._total}")
        return _Ledger(known=True, amounts=frozenset(read.items()))
