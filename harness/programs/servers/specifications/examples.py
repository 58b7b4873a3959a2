"""Draws values from Hypothesis strategies.

The plan stores them, so that it sends the same requests with every version of Hypothesis.
"""

import sys
import typing
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from decimal import Decimal
from functools import lru_cache
from types import UnionType
from typing import Any

lazy import hypothesis
lazy from hypothesis import strategies

from harness.errors import UserError
from harness.programs.servers.specifications.description import Description, Drawn, Operation, Parameter
from harness.workloads.specified.values import encode, init_arguments
lazy from harness.programs.servers.specifications.typed_examples import strategy_for_type

Examples = dict[str, list[Any]]
"""``operation.parameter`` -> encoded values."""
EXAMPLES_MAX = 24
SETS_OF_EXAMPLES = 16
"""Seeds share this many sets, so that a campaign does not spend its time in Hypothesis."""
OWN_PACKAGES = ("harness", "nemesis", "paxos_impl", "reports")


def example_name(operation: Operation, parameter: Parameter) -> str:
    return f"{operation.name}.{parameter.name}"


def examples_for(description: Description, seed: int, stored: Examples | None = None) -> Examples:
    """The stored examples, and new ones for the parameters that have none. Raises UserError."""
    examples = dict(stored or {})
    for operation in description.operations.values():
        for parameter in operation.parameters:
            name = example_name(operation, parameter)
            if isinstance(parameter.source, Drawn) and not examples.get(name):
                examples[name] = _draw(description, operation.name, parameter.name, seed % SETS_OF_EXAMPLES)
    return examples


@lru_cache(maxsize=1024)
def _draw(description: Description, operation_name: str, parameter_name: str, seed: int) -> list[Any]:
    operation = description.operations[operation_name]
    parameter = next(one for one in operation.parameters if one.name == parameter_name)
    assert isinstance(parameter.source, Drawn)
    found: dict[str, Any] = {}

    def collect(value: Any) -> None:
        encoded = encode(value)
        found[repr(encoded)] = encoded

    settings = hypothesis.settings(
        max_examples=EXAMPLES_MAX,
        database=None,
        deadline=None,
        derandomize=False,
        phases=[hypothesis.Phase.generate],
        suppress_health_check=list(hypothesis.HealthCheck),
        verbosity=hypothesis.Verbosity.quiet,
    )
    try:
        with warnings.catch_warnings(), _without_constants_of_the_harness():
            warnings.simplefilter("ignore")
            strategy = parameter.source.strategy
            if strategy is None:
                strategy = (strategy_for_type if description.is_service else _strategy_for)(parameter.annotation)
            given: Callable[[Any], Callable[[Any], Any]] = hypothesis.given
            test: Callable[[], None] = settings(given(strategy)(collect))
            with_seed: Callable[[int], Callable[[Any], Any]] = hypothesis.seed
            with_seed(seed)(test)()
    except Exception as error:
        raise UserError(
            f"{operation.place}: no values for {parameter.name} ({type(error).__name__}: {error}); "
            f"write @operation({parameter.name}=...) with a list of plain values, or a strategy for them"
        ) from error
    return list(found.values())


@contextmanager
def _without_constants_of_the_harness() -> Iterator[None]:
    """Hypothesis parses every imported module outside site-packages for constants to draw, and has no setting for that.

    In a clone this includes the harness, which takes seconds of the time that a user's file has to load.
    """
    providers: Any = sys.modules.get("hypothesis.internal.conjecture.providers")
    is_local = getattr(providers, "is_local_module_file", None)
    if is_local is None:  # another version of Hypothesis
        yield
        return

    own_files = {
        getattr(module, "__file__", None)
        for name, module in list(sys.modules.items())
        if name.partition(".")[0] in OWN_PACKAGES
    }

    def is_users_file(path: str) -> bool:
        return path not in own_files and is_local(path)

    providers.is_local_module_file = is_users_file
    try:
        yield
    finally:
        providers.is_local_module_file = is_local


def _strategy_for(annotation: Any) -> Any:
    """Ordinary values of the type. Hypothesis would choose extreme ones, which test a parser rather than a protocol."""
    words = strategies.sampled_from("abcde")
    ordinary: dict[Any, Any] = {
        int: strategies.integers(0, 9),
        float: strategies.integers(0, 40).map(lambda quarters: quarters / 4),
        Decimal: strategies.integers(1, 2000).map(lambda cents: Decimal(cents).scaleb(-2)),
        str: words,
        bytes: words.map(str.encode),
    }
    if isinstance(annotation, type) and annotation in ordinary:
        return ordinary[annotation]
    origin = typing.get_origin(annotation) or annotation
    arguments = [one for one in typing.get_args(annotation) if one is not Ellipsis]
    if origin is typing.Annotated:
        return _strategy_for(arguments[0])
    if origin in (typing.Union, UnionType):
        return strategies.one_of(*map(_strategy_for, arguments))
    if origin is tuple and arguments and Ellipsis not in typing.get_args(annotation):
        return strategies.tuples(*map(_strategy_for, arguments))
    if origin in (list, tuple, set, frozenset):
        return strategies.lists(_strategy_for(arguments[0] if arguments else str), max_size=3).map(origin)
    if origin is dict:
        keys, values = map(_strategy_for, arguments or (str, int))
        return strategies.dictionaries(keys, values, max_size=3)
    if hasattr(annotation, "__dataclass_fields__") or hasattr(annotation, "__struct_fields__"):
        hints = init_arguments(annotation, typing.get_type_hints(annotation))
        return strategies.builds(annotation, **{name: _strategy_for(hint) for name, hint in hints.items()})
    return strategies.from_type(annotation)
