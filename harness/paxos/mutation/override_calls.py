"""Counts the calls of a planted bug's code, to distinguish a bug that survived from one that was never reached.

Each overridden function or property is wrapped while a trial runs. Calls are not counted while the simulator tries a
restart on a copy of a disk (``trial_restarts.py``), because that restart is not part of the run.
"""

import contextlib
import functools
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from types import FunctionType
from typing import Any, NamedTuple

import msgspec

from harness.paxos.mutation.pure_rules import pure_rule
from harness.text.plurals import plural
from paxos_impl.mutants.registry import Mutant
from paxos_impl.parts import CORRECT
lazy from harness.paxos.backends.simulated.trial_restarts import TrialRestarts


class MethodCalls(msgspec.Struct, frozen=True):
    method: str
    calls: int
    schedules: int
    """The method was called in this many simulated runs, out of ``of``."""
    of: int
    otherwise: int | None = None
    """Calls in which the correct method would have returned something else.

    None if it has side effects (``pure_rules``).
    """


class _Override(NamedTuple):
    owner: type
    name: str
    original: Any
    """The function or property, before it is wrapped."""


class CallCounter:
    """Counts the calls in one trial.

    ``rules`` maps a method's name to the correct method, for comparing results.
    Calls are ignored while ``aside()`` is true.
    """

    def __init__(self, methods: Iterable[str], rules: dict[str, Callable[..., Any]], aside: Callable[[], bool]) -> None:
        self._calls = dict.fromkeys(methods, 0)
        self._calls_before_run = dict(self._calls)
        self._schedules = dict(self._calls)
        self._rules = rules
        self._ignoring = aside
        self._differences = dict.fromkeys(rules, 0)
        self._runs = 0

    def wrap(self, method: str, function: Callable[..., Any]) -> Callable[..., Any]:
        calls = self._calls
        differences = self._differences
        ignoring = self._ignoring
        rule = self._rules.get(method)

        @functools.wraps(function)
        def counted(*args: Any, **options: Any) -> Any:
            if ignoring():
                return function(*args, **options)
            calls[method] += 1
            answer = function(*args, **options)
            if rule is not None and _differs(answer, rule, args, options):
                differences[method] += 1
            return answer

        return counted

    def end_schedule(self) -> None:
        self._runs += 1
        for method, calls in self._calls.items():
            if calls > self._calls_before_run[method]:
                self._schedules[method] += 1
        self._calls_before_run.update(self._calls)

    def result(self) -> tuple[MethodCalls, ...]:
        return tuple(
            MethodCalls(method, calls, self._schedules[method], self._runs, self._differences.get(method))
            for method, calls in self._calls.items()
        )


def _differs(answer: Any, rule: Callable[..., Any], args: Any, options: Any) -> bool:
    try:
        expected = rule(*args, **options)
    except Exception:
        return True
    if isinstance(expected, bool):
        answer = bool(answer)
    return bool(answer != expected)


@contextlib.contextmanager
def counting(mutants: Sequence[Mutant]) -> Iterator[CallCounter]:
    """Replace the bugs' methods by counting wrappers, and restore them at the end."""
    methods = _methods(mutants)
    counter = CallCounter(methods, _rules(mutants), lambda: TrialRestarts.under_way)
    try:
        for method, (class_, name, original) in methods.items():
            # Unlike ``setattr``, this bypasses any metaclass.
            type.__setattr__(class_, name, _counted(original, functools.partial(counter.wrap, method)))
        yield counter
    finally:
        for class_, name, original in methods.values():
            type.__setattr__(class_, name, original)


def _rules(mutants: Sequence[Mutant]) -> dict[str, Callable[..., Any]]:
    """The correct methods to compare with. Empty if more than one class is planted, because the bugs could interact."""
    classes = [planted for mutant in mutants for planted in mutant.classes]
    if len(classes) != 1:
        return {}
    place, class_ = classes[0]
    rule = pure_rule(class_, getattr(CORRECT, place))
    return dict([rule]) if rule else {}


def _methods(mutants: Sequence[Mutant]) -> dict[str, _Override]:
    """The methods that the bugs override, by label. ``__init__`` counts only if nothing else does."""
    overrides: dict[tuple[type, str], Any] = {}
    for mutant in mutants:
        for place, class_ in mutant.classes:
            overrides |= _overridden(class_, correct=getattr(CORRECT, place))
    countable = [(owner, name) for (owner, name), value in overrides.items() if _can_count(value)]
    kept = [(owner, name) for owner, name in countable if not name.startswith("__")]
    if not kept:
        kept = [(owner, name) for owner, name in countable if name == "__init__"]
    name_counts = Counter(name for _, name in kept)
    methods = {}
    for owner, name in kept:
        label = name if name_counts[name] == 1 else f"{owner.__name__}.{name}"
        methods[label] = _Override(owner, name, overrides[owner, name])
    return methods


def _overridden(bug: type, correct: type) -> dict[tuple[type, str], Any]:
    """The attributes of ``correct`` that the bug's class overrides, itself or through a base class in its own file."""
    overrides = {}
    for owner in bug.__mro__[: bug.__mro__.index(correct)]:
        if owner.__module__ == bug.__module__:
            for name, value in vars(owner).items():
                if hasattr(correct, name):
                    overrides[owner, name] = value
    return overrides


def _can_count(attribute: Any) -> bool:
    kind = type(attribute)
    return kind in (FunctionType, staticmethod, classmethod) or (kind is property and attribute.fget is not None)


def _counted(attribute: Any, wrap: Callable[[Any], Any]) -> Any:
    """Wrap the function inside a method or property, and return an attribute of the same kind."""
    if type(attribute) is property:
        return property(wrap(attribute.fget), attribute.fset, attribute.fdel, attribute.__doc__)
    if type(attribute) in (staticmethod, classmethod):
        return type(attribute)(wrap(attribute.__func__))
    return wrap(attribute)


def total(many: Iterable[tuple[MethodCalls, ...]]) -> tuple[MethodCalls, ...]:
    """Add up the counts of several trials, method by method."""
    sums: dict[str, MethodCalls] = {}
    for new in chain.from_iterable(many):
        old = sums.get(new.method, MethodCalls(new.method, calls=0, schedules=0, of=0, otherwise=0))
        otherwise = None if old.otherwise is None or new.otherwise is None else old.otherwise + new.otherwise
        calls = old.calls + new.calls
        schedules = old.schedules + new.schedules
        sums[new.method] = MethodCalls(new.method, calls, schedules, old.of + new.of, otherwise)
    return tuple(sums.values())


def sentence(calls: Sequence[MethodCalls]) -> str:
    """Describe how often the methods of an undetected bug were called; empty if nothing was counted."""
    if not calls:
        return ""
    parts = []
    for counted in calls:
        if not counted.calls:
            continue
        times = plural(counted.calls, "once", f"{counted.calls} times")
        if counted.otherwise is not None:
            times += f", {counted.otherwise or 'never'} with a different result than the correct code"
        parts.append(f"{counted.method} was called in {counted.schedules} of them ({times})")
    never = [counted.method for counted in calls if not counted.calls]
    if never:
        verb = plural(len(never), "was", "were")
        parts.append(
            f"{', '.join(never)} {verb} never called; check that the plans use the option and the deployment that "
            "this bug needs"
        )
    return f"{calls[0].of} schedules; {', '.join(parts)}"
