"""Finds the clients' values in their calls and in the printed log.

The harness writes values such as ``1000017`` and ``v0017``, which no other call uses. An entry of the log holds such a
value if it has it as a word. All other entries, such as reads and changes of members, hold none.
"""

import re
from collections.abc import Iterator

from msgspec.structs import replace

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.workloads.register import PADDING

_VALUE = re.compile(rf"(?<!\w)(\d{{7}}|[A-Za-z][\w-]*?\d{{4,}}){PADDING}*(?!\w)")
_PLAIN_WRITES = ("write", "append", "add", "enqueue", "send")
"""The operations of the bundled workloads that always store their value."""


def values_in(text: str) -> list[str]:
    """Without the padding of large values."""
    return _VALUE.findall(text)


def is_value(text: str) -> bool:
    return _VALUE.fullmatch(text) is not None


def first_uses(case: Case) -> Iterator[tuple[str, Call]]:
    """Each value of a change, with the first call that has sent it. Side loads count too.

    If that request was repeated at other nodes, the call has the best outcome of all attempts.
    """
    seen: set[str] = set()
    firsts: dict[str, Call] = {}
    for call in case.call_of.values():
        seen.update(values_in(call.key))
        for value in _values_of(call.value):
            if value not in seen and not case.is_read(call):
                firsts[value] = call
            elif (first := firsts.get(value)) and _is_better_attempt(call, first):
                firsts[value] = replace(call, call_ns=first.call_ns)
            seen.add(value)
    yield from firsts.items()


def _is_better_attempt(call: Call, first: Call) -> bool:
    is_same_request = (call.f, call.key, call.value) == (first.f, first.key, first.value)
    return is_same_request and first.type != "ok" and call.type != "fail"


def _values_of(argument: object) -> Iterator[str]:
    if isinstance(argument, str):
        if match := _VALUE.fullmatch(argument):
            yield match[1]
    elif isinstance(argument, dict | list | tuple):
        for part in argument.values() if isinstance(argument, dict) else argument:
            yield from _values_of(part)


def is_plain_write(call: Call) -> bool:
    return call.f in _PLAIN_WRITES


def must_be_stored(call: Call) -> bool:
    return call.type == "ok" and (is_plain_write(call) or bool(call.applied))
