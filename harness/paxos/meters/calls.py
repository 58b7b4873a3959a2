"""Counts the calls of a function, such as a sync, by the function of ``paxos_impl`` that made them."""

import sys
from collections import Counter
from collections.abc import Callable
from functools import cache
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

ROOT = f"{Path(__file__).parents[3]}/"
SYSTEM = f"{ROOT}paxos_impl/"


@cache
def name_of(code: CodeType, file: str) -> str:
    """Such as ``Log.flush in paxos_impl/storage/log.py``. A comprehension or lambda has the name of its function."""
    function = code.co_qualname.partition(".<locals>")[0]
    return f"{function} in {file.removeprefix(ROOT)}"


def calling_function() -> str:
    """The innermost function of the system on the stack; empty if there is none."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        file = frame.f_code.co_filename
        if file.startswith(SYSTEM):
            return name_of(frame.f_code, file)
        frame = frame.f_back
    return ""


def count_calls(owner: object, name: str, counts: Counter[str], amount: Callable[..., int] | None = None) -> None:
    """Replace a function of a class or module for good, so use this only in a process of its own.

    Each call counts as 1, or as ``amount(result, *arguments)``.
    """
    original = getattr(owner, name)

    def counted(*arguments: Any, **options: Any) -> Any:
        result = original(*arguments, **options)
        if function := calling_function():
            counts[function] += 1 if amount is None else amount(result, *arguments)
        return result

    setattr(owner, name, counted)
