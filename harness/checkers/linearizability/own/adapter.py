"""A user's model as the engines see it: it gets plain values and its own copy of the state, and its steps are audited."""

from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from typing import Any

from msgspec.structs import replace

from harness.checkers.linearizability.history import UNKNOWN, History, Op, show
from harness.checkers.linearizability.own import mistakes
from harness.checkers.linearizability.own.reachable_code import ReachableCode
from harness.checkers.linearizability.own.states import COPY_FIRST, State
from harness.checkers.linearizability.own.trial import overrides
from harness.checkers.linearizability.own.values import for_engines, for_model
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.sequential import BUNDLED, Illegal, Model
from harness.errors import UserError
from harness.workloads.equality.states import fingerprint

AUDITED_AT_FIRST = 100
AUDIT_INTERVAL = 100
"""An audit costs several steps, so after the first steps of a function only one in so many gets one."""
BUNDLED_MODELS = (
    "harness.checkers.",
    "harness.foreign.histories.",
    "harness.programs.servers.specifications.checking.",
)
"""The packages that have the models of the harness."""


def is_bundled(model: Model) -> bool:
    """Whether its ``functions`` are certain. A user's subclass may handle more than it lists."""
    return type(model).__module__.startswith(BUNDLED_MODELS)


def is_own(model: Model) -> bool:
    """Whether it is a user's model. A subclass of a bundled model keeps the conventions of that model."""
    bundled_bases = [base for base in type(model).__mro__ if base.__module__.startswith(BUNDLED_MODELS)]
    return bundled_bases == [Model]


def adapter_for(model: Model, history: History) -> Adapter:
    """Raises UserError."""
    mistakes.check_definition(model)
    adapter = _PruningAdapter if overrides(model, "hopeless") else Adapter
    return adapter(model, history)


class Adapter(Model):
    def __init__(self, model: Model, history: History) -> None:
        for name in Model.__annotations__:
            setattr(self, name, getattr(model, name))
        self.model = model
        self._code = ReachableCode(model)
        self.init = _kept(model.init)
        self._doubts = mistakes.doubts(model, self._code, history)
        self._occasions: Counter[Any] = Counter()
        self._first_steps: dict[str, tuple[State, Op, Any]] = {}

    def step(self, state: Any, op: Op) -> Any:
        before = _as_state(state)
        is_audited = self._is_due(op.f)
        content = before.content() if is_audited or before.shares_objects else None
        returned = self._call(before, op)
        if content is not None and before.content() != content:
            raise self._mistake(op, "changed an object in the old state", COPY_FIRST)
        if is_audited:
            self._audit(before, op, returned)
        if isinstance(returned, Illegal):
            self._code.can_reject = True
            return returned
        form = mistakes.verdict_form(returned)
        is_usual = self._code.can_reject and form == mistakes.verdict_form(before.value)
        if form and not is_usual and self._is_due((op.f, form)):
            _, earlier, _ = self._first_steps.get(op.f, (before, op, returned))
            earlier_result = self._plain(earlier).result
            mistakes.check_returned(self.model, self._code, before, self._plain(op), returned, earlier_result)
        if self.init is not UNKNOWN and self.is_query(op) and _differ(returned, before.value):
            advice = f"return the state unchanged, or set queries to a set without {op.f!r}"
            raise self._mistake(op, f"changed the state to {returned!r:.60} in a query", advice)
        return _kept(returned)

    def qualify(self, result: Result) -> Result:
        """Add what is known about the model to its verdict."""
        if result.legal is False:
            return replace(result, because=result.because + self._doubts)
        if why := mistakes.why_vacuous(self.model, self._code):
            return replace(result, legal=None, sentence=why)
        return result

    def _plain(self, op: Op) -> Op:
        return for_model(self.model, op)

    def _is_due(self, occasion: Any) -> bool:
        self._occasions[occasion] += 1
        count = self._occasions[occasion]
        return count <= AUDITED_AT_FIRST or count % AUDIT_INTERVAL == 0

    def _call(self, state: State, op: Op, *, reverse_dicts: bool = False) -> Any:
        value = state.copy(reverse_dicts=reverse_dicts)
        try:
            return self.model.step(value, self._plain(op))
        except MemoryError:
            raise
        except Exception as error:
            raise mistakes.describe_exception(self.model, error, state.value, op) from error

    def _audit(self, state: State, op: Op, returned: Any) -> None:
        """Raise UserError if a step depends on anything but its state and its operation.

        The search relies on that, because it tries many orders and merges equal states.
        """
        if mistakes.verdict_form(returned) == "invalid":
            return
        for earlier_state, earlier_op, expected in [(state, op, returned), *self._first_steps.values()]:
            if _differ(self._call(earlier_state, earlier_op), expected):
                advice = "keep all that changes in the state, not in self or a global, and use no clock or randomness"
                raise self._mistake(earlier_op, "gave two different answers in the same state", advice)
        self._first_steps.setdefault(op.f, (state, op, returned))
        if state.is_copied and _differ(self._call(state, op, reverse_dicts=True), returned):
            raise self._mistake(op, "depends on the order of a dict", "sort its keys, or use an OrderedDict")

    def _mistake(self, op: Op, what: str, advice: str) -> UserError:
        return UserError(f"{mistakes.place_of(self.model)}.step {what}, at {show(op)}; {advice}")

    def check_history(self, history: History) -> Result | None:
        if not overrides(self.model, "check_history"):
            return None
        ops = list(map(self._plain, history.ops))
        failed = list(map(self._plain, history.failed))
        return self.model.check_history(replace(history, ops=ops, failed=failed))

    def prepare(self, ops: list[Op]) -> list[Op]:
        if not overrides(self.model, "prepare"):
            return ops
        self._first_steps.clear()  # the model may have stored something for these operations
        prepared = self.model.prepare(list(map(self._plain, ops)))
        return prepared if self.convention == BUNDLED else list(map(for_engines, prepared))

    def unreadable(self, op: Op) -> str:
        return self.model.unreadable(self._plain(op))

    def is_query(self, op: Op) -> bool:
        if overrides(self.model, "is_query"):
            return self.model.is_query(self._plain(op))
        return op.f in self.queries

    def distinguishing_details(self, op: Op) -> Hashable:
        """Frozen, ``{}`` equals ``[]``, and ``1`` equals ``1.0``."""
        return fingerprint((op.value, op.result)), self.model.distinguishing_details(op)

    def describe(self, state: Any) -> str:
        return self.model.describe(_as_state(state).copy())

    def dead_ends(self, ops: Sequence[Op]) -> Callable[[Any], bool] | None:
        if not overrides(self.model, "dead_ends"):
            return None
        is_dead = self.model.dead_ends(list(map(self._plain, ops)))
        if is_dead is None:
            return None
        return lambda state: is_dead(_as_state(state).value)


class _PruningAdapter(Adapter):
    """The search calls ``hopeless`` only if the class defines it."""

    def hopeless(self, state: Any, op: Op) -> bool:
        return self.model.hopeless(_as_state(state).value, self._plain(op))


def _kept(value: Any) -> Any:
    """Wrap the value in a ``State``. ``UNKNOWN`` stays as it is, because the engines must recognize it."""
    return value if value is UNKNOWN else State(value)


def _as_state(kept: Any) -> State:
    return State(kept) if kept is UNKNOWN else kept


def _differ(one: Any, other: Any) -> bool:
    """Whether two outcomes of a step differ."""
    if isinstance(one, Illegal) or isinstance(other, Illegal):
        return isinstance(one, Illegal) != isinstance(other, Illegal)
    if one is other or (one == other) is True:
        return False
    return State(one).content() != State(other).content()
