"""Run the generic workloads on the built-in Paxos, by encoding each request as a MultiOp and decoding it for checking.

A MultiOp (``paxos_impl/extensions/multi_op.py``) is an atomic if-then-else, made of plain lists. This one transfers 3::

    guard   [["at-least", "account0", -17]]                         tests: [test, key, operand]
    then    [["add", "account0", -3], ["add", "account1", 3]]       steps: [function, key, argument]
    else    [["read", "account0", None]]
    answer  [True, [-3, 3]]                                         whether the guard held, and each step's result

``add`` returns the new number. A key that was never written reads as None, and counts as 0.
"""

from typing import Any, NamedTuple

from harness.workloads.bank import ACCOUNTS
from harness.workloads.workload import Request

OVERDRAFT_LIMIT = 20
"""The guard of a transfer rejects it if it would overdraw the source account by more than this."""


QUEUES = {"queue": "unordered-queue", "fifo-queue": "fifo-queue"}
"""Key -> model. Queue Q is an append-only list, with the counters ``Q-taken`` and ``Q-left``."""
_ACCOUNT_PREFIX = "account"
COUNTER = "counter"
LAST_ID = "last-id"


_Command = tuple[list[Any], list[Any]]
"""(guard, [then, else])"""


class _Step(NamedTuple):
    f: str
    key: str
    argument: Any


class _Answer(NamedTuple):
    guard_held: bool
    results: list[Any]


class ModelOperation(NamedTuple):
    """An operation as the workload's model expects it."""

    model: str
    f: str
    argument: Any = None
    result: Any = None


def as_command(request: Request) -> _Command:
    match request.f:
        case "txn":
            functions = {"r": "read", "w": "write"}
            return _unguarded([[functions.get(f, f), key, value] for f, key, value in request.value])
        case "balances":
            return _unguarded([["read", _account_key(account), None] for account in ACCOUNTS])
        case "count":
            return _unguarded([["read", COUNTER, None]])
        case "increment":
            return _unguarded([["add", COUNTER, request.value]])
        case "generate":
            return _unguarded([["add", LAST_ID, 1], ["read", LAST_ID, None]])
        case "enqueue":
            return _unguarded([["append", request.key, request.value], ["add", f"{request.key}-left", 1]])
        case "dequeue":
            return _encode_dequeue(request.key)
        case _:
            return _encode_transfer(*request.arguments)


def _unguarded(steps: list[Any]) -> _Command:
    return [], [steps, []]


def _encode_dequeue(queue: str) -> _Command:
    """The store cannot pop, so read the whole list and count one more as taken. An empty queue is reset."""
    taken = f"{queue}-taken"
    left = f"{queue}-left"
    guard = [["at-least", left, 1]]
    take = [["read", queue, None], ["add", taken, 1], ["add", left, -1]]
    reset = [["delete", queue, None], ["delete", taken, None]]
    return guard, [take, reset]


def _encode_transfer(source: int, target: int, amount: int) -> _Command:
    guard = [["at-least", _account_key(source), amount - OVERDRAFT_LIMIT]]
    move = [["add", _account_key(source), -amount], ["add", _account_key(target), amount]]
    decline = [["read", _account_key(source), None]]
    return guard, [move, decline]


def _account_key(account: int) -> str:
    return f"{_ACCOUNT_PREFIX}{account}"


def as_operation(asked: Any, answer: Any) -> ModelOperation:
    """The inverse of ``as_command``: ``asked`` is the command, and ``answer`` is None unless it succeeded.

    Each workload has keys of its own, so they show which one sent the command.
    """
    _guard, (then, _else) = asked
    steps = [_Step(*step) for step in then]
    reply = None if answer is None else _Answer(*answer)
    first = steps[0]
    if first.key == COUNTER:
        return _decode_counter(first, reply)
    if first.key == LAST_ID:
        return _decode_id(reply)
    if first.key in QUEUES:
        return _decode_queue(first, reply)
    if all(step.key.startswith(_ACCOUNT_PREFIX) for step in steps):
        return _decode_bank(steps, reply)
    return _decode_transaction(steps, reply)


def _decode_counter(step: _Step, answer: _Answer | None) -> ModelOperation:
    if step.f == "add":
        return ModelOperation("counter", "add", step.argument)
    if answer is None:
        return ModelOperation("counter", "read")
    count, *_ = answer.results
    return ModelOperation("counter", "read", result=count or 0)


def _decode_id(answer: _Answer | None) -> ModelOperation:
    if answer is None:
        return ModelOperation("unique-ids", "generate")
    _sum, id_read, *_ = answer.results
    return ModelOperation("unique-ids", "generate", result=id_read)


def _decode_queue(first: _Step, answer: _Answer | None) -> ModelOperation:
    model = QUEUES[first.key]
    if first.f == "append":
        return ModelOperation(model, "enqueue", first.argument)
    if answer is None or not answer.guard_held:
        return ModelOperation(model, "dequeue")
    elements, taken, *_ = answer.results
    return ModelOperation(model, "dequeue", result=elements[taken - 1])  # the count includes this dequeue


def _decode_bank(steps: list[_Step], answer: _Answer | None) -> ModelOperation:
    if steps[0].f == "add":
        debit, credit = steps
        return ModelOperation("bank", "transfer", {"from": debit.key, "to": credit.key, "amount": credit.argument})
    if answer is None:
        return ModelOperation("bank", "read")
    return ModelOperation("bank", "read", result=[balance or 0 for balance in answer.results])


def _decode_transaction(steps: list[_Step], answer: _Answer | None) -> ModelOperation:
    """The result repeats the steps, with the values of the reads filled in."""
    requested = [["r" if step.f == "read" else step.f, step.key, step.argument] for step in steps]
    if answer is None:
        return ModelOperation("multi-register", "txn", requested)
    completed = [
        ["r", step.key, result] if step.f == "read" else list(step)
        for step, result in zip(steps, answer.results, strict=True)
    ]
    return ModelOperation("multi-register", "txn", requested, completed)
