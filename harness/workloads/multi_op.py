"""Encodes workload requests as MultiOps, the guarded transactions of the built-in Paxos
(``paxos_impl/multi_op.py``)."""

from typing import Any

from harness.workloads.bank import ACCOUNTS
from harness.workloads.workload import Request

OVERDRAFT_LIMIT = 20
"""The guard of a transfer rejects it if it would overdraw the source account by more than this."""


QUEUES = {"queue": "unordered-queue", "fifo-queue": "fifo-queue"}
"""Key -> model. A queue is an append-only list, stored with its counts of taken and remaining items."""
COUNTER = "counter"
LAST_ID = "last-id"


def as_command(request: Request) -> tuple[list[Any], list[Any]]:
    """The guard and both operation lists for a workload's request."""
    if request.f == "txn":
        names = {"r": "read", "w": "write"}
        return [], [[[names.get(f, f), key, value] for f, key, value in request.arguments[0]], []]
    if request.f == "balances":
        return [], [[["read", _name(account), None] for account in ACCOUNTS], []]
    if request.f == "count":
        return [], [[["read", COUNTER, None]], []]
    if request.f == "increment":
        return [], [[["add", COUNTER, request.arguments[0]]], []]
    if request.f == "generate":
        return [], [[["add", LAST_ID, 1], ["read", LAST_ID, None]], []]
    if request.f in ("enqueue", "dequeue"):
        queue = request.key
        taken = f"{request.key}-taken"
        left = f"{request.key}-left"
        if request.f == "enqueue":
            return [], [[["append", queue, request.arguments[0]], ["add", left, 1]], []]
        take = [["read", queue, None], ["add", taken, 1], ["add", left, -1]]
        return [["at-least", left, 1]], [take, [["delete", queue, None], ["delete", taken, None]]]
    source, target, amount = request.arguments
    move = [["add", _name(source), -amount], ["add", _name(target), amount]]
    return [["at-least", _name(source), amount - OVERDRAFT_LIMIT]], [move, [["read", _name(source), None]]]


def _name(account: int) -> str:
    return f"account{account}"


def as_operation(asked: Any, answer: Any) -> tuple[str, str, Any, Any]:
    """Decode a MultiOp and its answer into (model, function, argument, result or None) for the workload's checker."""
    _, (then, otherwise) = asked
    answers = None if answer is None else answer[1]
    key = then[0][1]
    if key == COUNTER:
        if then[0][0] == "add":
            return "counter", "add", then[0][2], None
        return "counter", "read", None, None if answers is None else answers[0] or 0
    if key == LAST_ID:
        return "unique-ids", "generate", None, None if answers is None else answers[1]
    if key in QUEUES:
        f, _, value = then[0]
        if f == "append":
            return QUEUES[key], "enqueue", value, None
        taken = None
        if answers is not None and answer[0]:  # the guard held, so the queue was not empty
            elements, dequeued = answers[:2]
            taken = elements[dequeued - 1]
        return QUEUES[key], "dequeue", None, taken
    if all(key.startswith("account") for _, key, _ in then):
        if otherwise:
            (_, source, _), (_, target, amount) = then[:2]
            return "bank", "transfer", {"from": source, "to": target, "amount": amount}, None
        balances = None if answers is None else [balance or 0 for balance in answers]
        return "bank", "read", None, balances
    steps = [["r" if f == "read" else f, key, value] for f, key, value in then]
    if answers is None:
        return "multi-register", "txn", steps, None
    found = [[f, key, got if f == "r" else value] for (f, key, value), got in zip(steps, answers, strict=True)]
    return "multi-register", "txn", steps, found
