"""The base class of sequential models: how an object behaves when operations run one at a time."""

from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, ClassVar, TypeIs

from harness.checkers.consistency_levels import LINEARIZABLE
from harness.checkers.linearizability.history import History, Op, show_value
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.shapes import Shape
lazy from harness.programs.servers.specifications.checking.model import SpecifiedModel

State = Hashable
RECORDED = "recorded"
BUNDLED = "bundled"


class Illegal:
    """Why a state cannot give the recorded result."""

    __slots__ = ("why",)

    def __init__(self, why: str) -> None:
        self.why = why


class Model:
    """The base of all models: ``init`` is the initial state, and ``step`` the transition."""

    name: ClassVar[str] = ""
    about: ClassVar[str] = ""
    keyed: ClassVar[bool] = False
    """Whether each key is a separate object that is checked alone."""
    queries: ClassVar[frozenset[str]] = frozenset({"read"})
    """Functions that never change the state. The search linearizes them as soon as their result is legal."""
    overwrites: ClassVar[frozenset[str]] = frozenset()
    """Functions, such as a write, that are legal in every state and whose effect does not depend on it."""
    functions: ClassVar[frozenset[str]] = frozenset()
    """The supported functions; empty means any."""
    _is_specified: ClassVar[bool] = False
    arguments: ClassVar[Mapping[str, Shape]] = {}
    """Function -> the type of its argument. A history file with another type is refused."""
    results: ClassVar[Mapping[str, Shape]] = {}
    """Function -> the type of its result. In a history file, another type is a violation."""
    initial: ClassVar[Shape | None] = None
    """The type of an initial value that the user gives."""
    allows_unknown_init: ClassVar[bool] = False
    """Whether ``init`` may be UNKNOWN, so that the first results reveal it."""
    uses_process: ClassVar[bool] = True
    """Whether ``step`` may use ``op.process``.

    If not, the search treats equal operations of different clients as one.
    """
    convention: ClassVar[str] = ""
    """How a user's model gets operations: as ``"recorded"``, or as the ``"bundled"`` models do.

    By default as recorded, but the harness asks if the verdict depends on a result that reads like a status.
    """
    init: Any = None
    consistency: str = LINEARIZABLE
    """The level that a register or a set must satisfy."""

    def __init__(self, init: Any = None) -> None:
        if init is not None:
            self.init = init

    def step(self, state: Any, op: Op) -> Any:
        raise NotImplementedError

    def check_history(self, history: History) -> Result | None:
        """Check a whole history without the search, if the model has a faster or different test.

        None defers to the search.
        """
        return None

    def prepare(self, ops: list[Op]) -> list[Op]:
        """Convert the operations to the form that ``step`` expects."""
        return ops

    def unreadable(self, op: Op) -> str:
        """Why the model must skip the result of this completed operation, or "". Such a history cannot pass."""
        return ""

    def is_query(self, op: Op) -> bool:
        """Whether this operation, with its result, never changes the state."""
        return op.f in self.queries

    def distinguishing_details(self, op: Op) -> Hashable:
        """Further details that ``step`` can see. The search treats equal operations as one unless these differ."""
        return None

    def describe(self, state: Any) -> str:
        return show_value(state)

    def dead_ends(self, ops: Sequence[Op]) -> Callable[[Any], bool] | None:
        """A cheap predicate for states through which no legal order of ``ops`` can pass."""
        return None

    def hopeless(self, state: Any, op: Op) -> bool:
        """An optimization: whether no further operations can lead from ``state`` to one in which ``op`` is legal."""
        return False


def is_specified_model(model: Model) -> TypeIs[SpecifiedModel]:
    """Whether it is the model of a specification. Unlike ``isinstance``, this does not import their code."""
    return model._is_specified
