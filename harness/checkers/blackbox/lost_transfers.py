"""Find transfers that a bank lost or applied twice. Its total does not show them.

From the first read to a final one, the balances must change by all acknowledged transfers in between, plus some subset
of the *uncertain* ones: those with an unknown outcome, and those that the first or the final read may not reflect.
"""

import re
from collections import Counter
from collections.abc import Sequence
from itertools import combinations
from operator import add
from typing import Any, NamedTuple

from harness.checkers.calls import Call
from harness.checkers.linearizability.history import freeze
from harness.checkers.linearizability.models.bank import balances
from harness.record.results import Coverage, Violation

UNIT = "acknowledged transfers"
MAX_ENUMERATED = 14
"""With more uncertain transfers, only the bounds for single accounts and pairs of accounts are checked."""
_NO_FUNDS = re.compile(r"fund|balance|overdra|insufficient|negative|enough|money|constraint", re.IGNORECASE)
Balances = dict[str, Any]


class Transfer(NamedTuple):
    source: str
    target: str
    amount: int
    call: Call

    def effect(self, *accounts: str) -> int:
        """The change of these accounts' sum."""
        received = self.amount if self.target in accounts else 0
        paid = self.amount if self.source in accounts else 0
        return received - paid


class Read(NamedTuple):
    held: Balances
    call: Call


def find_lost(calls: Sequence[Call], final: Sequence[Call]) -> tuple[list[Violation], Coverage]:
    """Return the violation, if there is one, and how many transfers could be checked.

    ``final``: the successful operations since the final reads began.
    """
    attempts = [call for call in calls if call.f == "transfer" and call.type != "fail" and call.result is not False]
    total = sum(call.type == "ok" for call in attempts)
    if not all(isinstance(call.value, list | tuple) and len(call.value) == 3 for call in attempts):
        return [], Coverage(0, total, UNIT, why="a transfer's arguments must be source, target and amount")
    reads = _reads(calls)
    final_reads = _reads(final)
    if not final_reads:
        return [], Coverage(0, total, UNIT, why="no final read returned the balances")
    transfers = [_transfer(call) for call in attempts]
    first = reads[0]
    end_ns = final_reads[0].call.call_ns
    if any(not {transfer.source, transfer.target} <= first.held.keys() for transfer in transfers):
        return [], Coverage(0, total, UNIT, why="balances() must name the accounts as transfer() gets them")

    certain = [transfer for transfer in transfers if _is_between(transfer.call, first.call.ret_ns or 0, end_ns)]
    certain_indexes = {transfer.call.index for transfer in certain}
    uncertain = [transfer for transfer in transfers if transfer.call.index not in certain_indexes]
    expected = {name: held + sum(transfer.effect(name) for transfer in certain) for name, held in first.held.items()}
    coverage = Coverage(len(certain), total, UNIT)

    final_reads, uncertain = _before_transfers_resume(final_reads, uncertain)
    distinct = {repr(read.held): read for read in final_reads}.values()
    mismatches = [_mismatch(read.held, expected, uncertain) for read in distinct]
    if not all(mismatches):  # nothing is lost if any one read fits; the others may be stale
        return [], coverage
    if _may_skip_silently(calls, reads, transfers):
        advice = "if the bank skips a transfer for lack of funds, return False or raise Refused('no funds')"
        return [], Coverage(0, total, UNIT, why=f"{mismatches[-1]}; {advice}")
    last = list(distinct)[-1].call
    violation = Violation("durability/lost-transfer", mismatches[-1], last.ret_ns or 0, operations=(last.as_dict(),))
    return [violation], coverage


def _before_transfers_resume(final_reads: list[Read], uncertain: list[Transfer]) -> tuple[list[Read], list[Transfer]]:
    """Drop the verification that follows the final reads, because its transfers would only widen the bounds."""
    first = final_reads[0].call
    starts_ns = (transfer.call.call_ns for transfer in uncertain)
    resumed_ns = min((start_ns for start_ns in starts_ns if start_ns > first.call_ns), default=None)
    if resumed_ns is not None and (first.ret_ns or 0) < resumed_ns:
        final_reads = [read for read in final_reads if (read.call.ret_ns or 0) < resumed_ns]
        uncertain = [transfer for transfer in uncertain if transfer.call.call_ns < resumed_ns]
    return final_reads, uncertain


def _transfer(call: Call) -> Transfer:
    source, target, amount = call.value
    return Transfer(str(source), str(target), amount, call)


def _reads(calls: Sequence[Call]) -> list[Read]:
    """The reads that returned balances. The bank model reports the others."""
    reads = []
    for call in calls:
        if call.f == "read" and call.type == "ok":
            held = balances(freeze(call.result))
            if held and all(isinstance(balance, int | float) for balance in held.values()):
                reads.append(Read(held, call))
    return reads


def _is_between(call: Call, begin_ns: int, end_ns: int) -> bool:
    return call.ret_ns is not None and begin_ns < call.call_ns and call.ret_ns < end_ns


def _mismatch(found: Balances, expected: Balances, uncertain: list[Transfer]) -> str:
    """Why no subset of the uncertain transfers leads from the expected balances to those found; "" if one may."""
    for accounts in (*combinations(expected, 1), *combinations(expected, 2)):
        effects = [transfer.effect(*accounts) for transfer in uncertain]
        base = sum(expected[account] for account in accounts)
        low = base + sum(effect for effect in effects if effect < 0)
        high = base + sum(effect for effect in effects if effect > 0)
        held = sum(found.get(account, 0) for account in accounts)
        if not low <= held <= high:
            who = f"account {accounts[0]} holds" if len(accounts) == 1 else f"accounts {' and '.join(accounts)} hold"
            bounds = low if low == high else f"{low} to {high}"
            return f"{who} {held} in the final read, but the transfers since the first read leave {bounds}"
    if len(uncertain) > MAX_ENUMERATED:
        return ""
    possible = {tuple(expected.values())}
    for transfer in uncertain:
        effects = [transfer.effect(account) for account in expected]
        possible |= {tuple(map(add, state, effects)) for state in possible}
    if tuple(found.get(account, 0) for account in expected) in possible:
        return ""
    return (
        f"the final balances are {found}, but the acknowledged transfers lead to {expected}, and no subset of the "
        f"{len(uncertain)} others explains the difference"
    )


def _may_skip_silently(calls: Sequence[Call], reads: list[Read], transfers: list[Transfer]) -> bool:
    """Whether the bank may acknowledge transfers that it skips for lack of funds, which would look like lost ones.

    That is plausible only if it never reported a lack of funds, never showed an overdraft, and could have run out.
    """
    for call in calls:
        if call.f == "transfer" and (call.result is False or _NO_FUNDS.search(call.error or "")):
            return False
    lowest = min(min(read.held.values()) for read in reads)
    largest_amount = max((transfer.amount for transfer in transfers), default=0)
    allows_overdrafts = lowest < 0
    came_close_to_zero = lowest < 2 * largest_amount
    never_moved_money = all(read.held == reads[0].held for read in reads)
    if allows_overdrafts or never_moved_money or not came_close_to_zero:
        return False
    # The worst case for each account: it pays as early, and is paid as late, as possible.
    first_ns = reads[0].call.ret_ns or 0
    changes = [(transfer.call.call_ns, transfer.source, -transfer.amount) for transfer in transfers]
    changes += [
        (transfer.call.ret_ns, transfer.target, transfer.amount)
        for transfer in transfers
        if transfer.call.ret_ns and transfer.call.call_ns > first_ns
    ]
    held = Counter(reads[0].held)
    for _, account, change in sorted(changes):
        held[account] += change
        if held[account] < 0:
            return True
    return False
