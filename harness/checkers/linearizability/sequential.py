"""The base class of sequential models: how an object behaves when operations run one at a time."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import Any, ClassVar

from harness.checkers.linearizability.history import History, Op, show_value
from harness.checkers.linearizability.result import Result
from harness.workloads.consistency import LINEARIZABLE

State = Hashable


class Illegal:
    """Why a state cannot answer as recorded."""

    __slots__ = ("why",)

    def __init__(self, why: str) -> None:
        self.why = why


class Model:
    """Base of all models: ``init``, the first state, and ``step``."""

    name: ClassVar[str] = ""
    about: ClassVar[str] = ""
    keyed: ClassVar[bool] = False
    queries: ClassVar[frozenset[str]] = frozenset({"read"})
    overwrites: ClassVar[frozenset[str]] = frozenset()
    functions: ClassVar[frozenset[str]] = frozenset()
    """What it knows; empty: anything."""
    takes_any_first: ClassVar[bool] = False
    """Whether ``init`` may be UNKNOWN: the first answers then tell what it was."""
    asks_who: ClassVar[bool] = True
    """Whether ``step`` may look at ``op.process``; if not, equal questions of several clients are one to the search."""
    init: State = None
    consistency: str = LINEARIZABLE
    """The level that a register or a set must satisfy."""

    def __init__(self, init: Any = None) -> None:
        if init is not None:
            self.init = init

    def step(self, state: Any, op: Op) -> Any:
        raise NotImplementedError

    def judge(self, history: History) -> Result | None:
        """The model's own check of a whole history; None: the search tells, by ``step``."""
        return None

    def prepare(self, ops: list[Op]) -> list[Op]:
        """The operations as ``step`` knows them."""
        return ops

    def is_query(self, op: Op) -> bool:
        """Whether this operation, with the answer it got, never changes the state."""
        return op.f in self.queries

    def describe(self, state: Any) -> str:
        """A state for readers."""
        return show_value(state)

    def dead_ends(self, ops: Sequence[Op]) -> Callable[[Any], bool] | None:
        """Which states no legal order of all these operations can pass through, as far as is easily told."""
        return None

    def hopeless(self, state: Any, op: Op) -> bool:
        return False
