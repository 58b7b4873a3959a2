"""Find transactions that were acknowledged but are missing from every read after the final power loss.

The workloads' own models miss these: an empty database is serializable, and a bank that forgets whole transfers keeps its
total.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from harness.checkers.case import Call
from harness.checkers.linearizability.history import freeze
from harness.checkers.linearizability.models.bank import balances
from harness.record.results import Violation


def find_lost(calls: Sequence[Call], final: Sequence[Call]) -> Iterator[Violation]:
    """``final``: the successful operations after the power cut."""
    yield from _lost_writes(calls, final)
    yield from _lost_transfers(calls, final)


def _steps(call: Call) -> Iterator[tuple[Any, Any, Any]]:
    steps = call.result if call.f == "txn" and call.type == "ok" and isinstance(call.result, list | tuple) else ()
    return (freeze(step) for step in steps if isinstance(step, list | tuple) and len(step) == 3)


def _lost_writes(calls: Sequence[Call], final: Sequence[Call]) -> Iterator[Violation]:
    """Find lost appends and writes. Weak isolation may reorder writes, so a register counts as lost only if it is empty."""
    seen: dict[Any, set[Any]] = {}
    reader: dict[Any, Call] = {}
    for call in final:
        for f, key, value in _steps(call):
            if f == "r":
                seen.setdefault(key, set()).update(value if isinstance(value, tuple) else {value} - {None})
                reader[key] = call
    for call in calls:
        for f, key, value in _steps(call) if call.ret_ns is not None and call.ret_ns < final[0].call_ns else ():
            if key in seen and ((f == "append" and value not in seen[key]) or (f == "w" and not seen[key])):
                text = f"{value!r} was written to {key}, but no final read returned it"
                operations = (call.as_dict(), reader[key].as_dict())
                yield Violation("durability/lost-write", text, call.ret_ns or 0, operations=operations)
                break


def _lost_transfers(calls: Sequence[Call], final: Sequence[Call]) -> Iterator[Violation]:
    """From the first read to a final one, each balance must change by the transfers between them."""
    transfers = [call for call in calls if call.f == "transfer" and call.type != "fail"]
    reads = [call for call in calls if call.f == "read" and call.type == "ok"] if transfers else []
    seen = {call.index: found for call in reads if (found := balances(freeze(call.result)))}
    last = [call for call in final if call.index in seen]
    if not last or any(len(call.value) != 3 for call in transfers):
        return
    first = next(call for call in reads if call.index in seen)
    lowest = min(balance for found in seen.values() for balance in found.values())
    changed = any(found != seen[first.index] for found in seen.values())
    if changed and 0 <= lowest < 2 * max(call.value[2] for call in transfers):
        return  # the system may have skipped transfers for lack of funds
    applied = (call for call in transfers if call.type == "ok" and call.result is not False)
    begin_ns, end_ns = first.ret_ns or 0, last[0].call_ns
    certain = {call.index for call in applied if begin_ns < call.call_ns < end_ns and (call.ret_ns or 0) < end_ns}
    for account, before in seen[first.index].items() if certain else ():
        moved = [
            (call.value[2] * ((str(call.value[1]) == account) - (str(call.value[0]) == account)), call.index in certain)
            for call in transfers
        ]
        low = before + sum(amount for amount, is_certain in moved if is_certain or amount < 0)
        high = before + sum(amount for amount, is_certain in moved if is_certain or amount > 0)
        if not any(low <= seen[call.index].get(account, low) <= high for call in last):
            text = (
                f"account {account} holds {seen[last[-1].index][account]} in the final read, but the transfers since the "
                f"first read leave it with {low if low == high else f'{low} to {high}'}"
            )
            yield Violation("durability/lost-transfer", text, last[-1].ret_ns or 0, operations=(last[-1].as_dict(),))
            return
