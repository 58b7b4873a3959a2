"""The result of checking a history with one of the engines."""

from typing import Any

import msgspec

from harness.checkers.linearizability.history import History, Op, show

SPECIFICATION = "specification"
"""The engine that checks a user's specification, and explains its own results."""
EXPECTED = "expected"
"""In the details of a violation: what the specification expected of its first operation, in words."""


class Result(msgspec.Struct):
    """``legal`` is None if the budget ran out or the requested engine does not apply; see ``sentence``."""

    legal: bool | None
    sentence: str
    engine: str
    rule: str = ""
    key: Any = None
    ops: tuple[Op, ...] = ()
    """At most six operations that force the violation."""
    because: tuple[str, ...] = ()
    in_flight: tuple[Op, ...] = ()
    states: tuple[str, ...] = ()
    """The states that were possible just before the violation."""
    certificate: list[Op] | None = None
    """If requested: a legal order, per key, of the operations that took effect."""
    mistake: str = ""
    """A hint that names the failure that was probably a timeout.

    Set if the history is legal when failures count as unknown.
    """
    stats: dict[str, Any] = {}
    anomaly: str = ""
    """The violation's title, if the engine names it."""
    details: dict[str, Any] = {}
    """These are added to the violation's."""

    @staticmethod
    def linearizable(history: History, engine: str) -> Result:
        return Result(True, f"{len(history.ops)} operations have a legal order ({engine})", engine)

    @staticmethod
    def violation(engine: str, rule: str, key: Any, why: str, ops: tuple[Op, ...]) -> Result:
        where = "" if key is None else f"{key}: "
        return Result(
            legal=False,
            sentence=f"{where}{why} ({show(ops[0])})",
            engine=engine,
            rule=rule,
            key=key,
            ops=ops,
            because=(why,),
        )
