"""Recognizes the usual mistakes in a user's model, and words them with their place and advice."""

import ast
import dis
import inspect
import linecache
import sys
import textwrap
import traceback
from types import FrameType
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.linearizability.history import UNKNOWN, History, Op, show
from harness.checkers.linearizability.own.reachable_code import ReachableCode
from harness.checkers.linearizability.own.states import State
from harness.checkers.linearizability.own.trial import Refusal, overrides, try_step
from harness.checkers.linearizability.sequential import BUNDLED, RECORDED, Illegal, Model
from harness.errors import UserError
from harness.systems.own_code.introspection import loads_constant, signature

CONTRACT = 'return the next state, or Illegal("why") to reject the operation'
HANDLE_UNKNOWN = "an operation without an answer has the result UNKNOWN: if op.pending, accept any result"
DECLARE_CONVENTION = (
    "Set one of these in the model's class:\n"
    f'  convention = "{RECORDED}"  for names and values as they were recorded, with True and False\n'
    f'  convention = "{BUNDLED}"   for the standard names and frozen values of the bundled models'
)
_MEANT_AS_INIT = ("initial", "initial_state", "init_state", "start", "state", "Init")


def place_of(model: Model, line: int = 0) -> str:
    """Such as ``hotel.py, line 12: Room``. By default the line is that of ``step``, or else of another method."""
    class_ = type(model)
    members = [class_.step] if overrides(model, "step") else list(vars(class_).values())
    codes = [member.__code__ for member in members if inspect.isfunction(member)]
    if not codes:
        return class_.__name__
    return f"{codes[0].co_filename}, line {line or codes[0].co_firstlineno}: {class_.__name__}"


def check_definition(model: Model) -> None:
    """Raises UserError."""
    place = place_of(model)
    if not overrides(model, "step") and not overrides(model, "check_history"):
        raise UserError(f"{place} has no method step(self, state, op); add it, and {CONTRACT}")
    try:
        signature(model.step).bind("state", "op")
    except TypeError:
        raise UserError(f"{place}.step must take (self, state, op); op has f, key, value and result") from None
    if line := _discarded_rejection(model):
        raise UserError(f"{place_of(model, line)} creates an Illegal and discards it; put `return` before it")
    if inspect.ismethod(model.init) or any(model.init is type_ for type_ in (dict, list, set, frozenset, tuple)):
        raise UserError(f"{place}.init must be the initial state itself, such as init = {{}}, not a method or a class")
    if model.convention not in ("", RECORDED, BUNDLED):
        raise UserError(f"{place}.convention is {model.convention!r}. {DECLARE_CONVENTION}")


def _misnamed_init(model: Model) -> str:
    """A hint if the initial state seems to have another name, or ""."""
    members = vars(type(model))
    if model.init is not None or "init" in members:
        return ""
    names = [name for name in _MEANT_AS_INIT if name in members and not callable(members[name])]
    return f"the initial state is called init, not {names[0]}" if names else ""


def _discarded_rejection(model: Model) -> int:
    """The line of a statement that is only ``Illegal(…)``; 0 if the model's methods have none."""
    for method in filter(inspect.isfunction, vars(type(model)).values()):
        try:
            lines, first_line = inspect.getsourcelines(method)
            tree = ast.parse(textwrap.dedent("".join(lines)))
        except OSError, SyntaxError:
            continue
        for node in ast.walk(tree):
            match node:
                case ast.Expr(ast.Call(ast.Name("Illegal") | ast.Attribute(attr="Illegal"))):
                    return first_line + node.lineno - 1
    return 0


def why_vacuous(model: Model, code: ReachableCode) -> str:
    """A message if no history could fail, or ""."""
    if code.can_reject or code.raises or overrides(model, "check_history"):
        return ""
    return f"{place_of(model)}.step never returns Illegal, so it accepts every history; {CONTRACT}"


def describe_exception(model: Model, error: Exception, state: Any, op: Op) -> UserError:
    _, *frames = traceback.extract_tb(error.__traceback__)
    places = [f"{frame.filename}, line {frame.lineno}" for frame in frames if frame.filename == frames[0].filename]
    place = places[-1] if places else place_of(model)
    advice = f"step must not raise: {CONTRACT}"
    if isinstance(state, type):
        advice = f"the state is a class; did you mean {state.__name__}()?"
    elif state is None and _misnamed_init(model):
        advice = _misnamed_init(model)
    elif op.result is UNKNOWN:
        advice = HANDLE_UNKNOWN
    return UserError(f"{place}: {type(error).__name__}: {error} (at {show(op)}, in the state {state!r:.80}); {advice}")


def verdict_form(value: Any) -> str:
    """The way in which other checkers' models would give a verdict with this value, or ""."""
    if value is None:
        return "none"
    if type(value) is bool:
        return "flag"
    if type(value) is tuple and len(value) == 2 and bool in map(type, value):
        return "pair"
    is_never_state = value is Illegal or value is NotImplemented or isinstance(value, BaseException)
    return "invalid" if is_never_state or inspect.isgenerator(value) or inspect.iscoroutine(value) else ""


class _Return(NamedTuple):
    line: int = 0
    is_constant: bool = False
    is_implicit: bool = False


def check_returned(model: Model, code: ReachableCode, state: State, op: Op, returned: Any, earlier_result: Any) -> None:
    """Raise UserError if a value with a ``verdict_form`` is not meant as a state. None and flags can be states too.

    ``earlier_result``: that of another operation of this function.
    """
    form = verdict_form(returned)
    statement = _find_return(model, state, op)
    if form == "invalid":
        is_mistake = True
    elif not code.can_reject:
        is_mistake = statement.is_constant or form != verdict_form(state.value)
    elif form == verdict_form(model.init):
        is_mistake = False
    else:
        is_mistake = _is_no_state(model, op, returned, statement) or _is_verdict(
            model, state, op, returned, earlier_result
        )
    if is_mistake:
        what = "ended without returning a state" if statement.is_implicit else f"returned {returned!r:.60}"
        raise UserError(f"{place_of(model, statement.line)}.step {what} for {show(op)}; {CONTRACT}")


def _is_no_state(model: Model, op: Op, returned: Any, statement: _Return) -> bool:
    if statement.is_implicit or (statement.is_constant and returned is False and model.init is not None):
        return True
    return try_step(model, State(returned), op) is Refusal.RAISED


def _is_verdict(model: Model, state: State, op: Op, returned: Any, earlier_result: Any) -> bool:
    """Whether ``returned`` is meant as a verdict rather than a state.

    A verdict is negative if the operation gets a nonsensical result, and changes if it gets a plausible one.
    """
    with_nonsense = try_step(model, state, replace(op, result=object()))
    if isinstance(with_nonsense, Refusal) or verdict_form(with_nonsense.value) != verdict_form(returned):
        return False
    parts = with_nonsense.value if verdict_form(returned) == "pair" else [with_nonsense.value]
    if any(part is True or type(part) is object for part in parts):
        return False
    # Nonsense counts as true, so another outcome for a false result proves nothing.
    plausible = [result for result in (UNKNOWN, op.result, earlier_result, state.value) if result]
    outcomes = (try_step(model, state, replace(op, result=result)) for result in plausible)
    return any(isinstance(outcome, State) and outcome != with_nonsense for outcome in outcomes)


def _find_return(model: Model, state: State, op: Op) -> _Return:
    """Run the step again, to see which statement ends it."""
    code = getattr(model.step, "__code__", None)
    positions = []

    def on_event(frame: FrameType, event: str, _: Any) -> None:
        if event == "return" and frame.f_code is code:
            positions.append((frame.f_lineno, frame.f_lasti))

    if code is None or sys.getprofile() is not None:
        return _Return()
    before = state.copy()
    sys.setprofile(on_event)
    try:
        returned = model.step(before, op)
    finally:
        sys.setprofile(None)
    if not positions:
        return _Return()
    line, offset = positions[-1]
    *_, source, last = (step for step in dis.get_instructions(code) if step.offset <= offset)
    is_constant = loads_constant(source, returned)
    is_spelled_out = any("None" in _text(code.co_filename, step) for step in (source, last))
    return _Return(line, is_constant, is_implicit=is_constant and returned is None and not is_spelled_out)


def _text(file: str, instruction: dis.Instruction) -> str:
    """The instruction's line. Without the source, a ``return None`` must be assumed."""
    line = instruction.positions and instruction.positions.lineno
    linecache.checkcache(file)
    return linecache.getline(file, line or 0) or "return None"


def doubts(model: Model, code: ReachableCode, history: History) -> tuple[str, ...]:
    """Omissions in the model that may be the real cause of a violation."""
    found = []
    if hint := _misnamed_init(model):
        found.append(hint)
    if not model.keyed and "key" not in code.names and len({op.key for op in history.ops} - {None}) > 1:
        found.append("the model ignores op.key; if each key is a separate object, set keyed = True")
    with_results = {op.f for op in history.ops if op.result not in (None, UNKNOWN)}
    lacks_result = any(op.pending and op.f in with_results and op.f not in model.queries for op in history.ops)
    if lacks_result and "result" in code.names and code.names.isdisjoint({"UNKNOWN", "pending"}):
        found.append(f"the model may be wrong, since {HANDLE_UNKNOWN}")
    return tuple(found)
