"""Watches default factories as they run, because each replica makes its own default for a missing field."""

import os
import random
import sys
import time
import traceback
import uuid
from collections.abc import Callable, Iterable
from datetime import date, datetime
from types import FrameType
from typing import Any

import msgspec

from paxos_impl.library.values import post_init_of

CONSTANT_FACTORIES = (msgspec.NODEFAULT, list, dict, frozendict, set, frozenset, tuple)
_SOURCES = (datetime.now, datetime.utcnow, datetime.today, date.today, os.urandom, os.getpid)
_SOURCE_MODULES = (time, getattr(uuid, "_uuid", None) or uuid)


def with_equal_defaults(build: Callable[[], Any], factories: dict[str, Any], records: Iterable[Any] = ()) -> Any:
    """Call ``build``, which uses these fields' factories. Raises ValueError if one reads a clock or a random source."""
    if not factories:
        return build()
    varies = any(_is_source(getattr(factory, "func", factory)) for factory in factories.values())

    def on_event(frame: FrameType, event: str, function: Any) -> None:
        nonlocal varies
        if event == "c_call" and _is_source(function):
            exempt = {getattr(post_init_of(kind), "__code__", None) for kind in records}  # these make no default
            varies |= exempt.isdisjoint(caller.f_code for caller, _ in traceback.walk_stack(frame))

    profiler: Any = sys.getprofile()
    sys.setprofile(on_event)
    try:
        value = build()
    finally:
        sys.setprofile(profiler if callable(profiler) else None)  # cProfile's cannot be installed from Python
    if varies:
        raise ValueError(f"each replica would make another default; supply {' and '.join(factories)}")
    return value


def _is_source(function: Any) -> bool:
    owner = getattr(function, "__self__", None)
    return function in _SOURCES or isinstance(owner, random.Random) or any(owner is one for one in _SOURCE_MODULES)
