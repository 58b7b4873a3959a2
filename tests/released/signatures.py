"""Decides whether a function still accepts the calls that a released signature allowed."""

import inspect
from inspect import Parameter

VARIADIC = {Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD}


def parse(listed: str) -> list[Parameter]:
    """The parameters of a listed signature such as ``(a,b=,*,c=)``. Nobody passes ``self`` by name."""
    source = listed.strip("()").replace("=", "=None")
    parameters = list(inspect.signature(eval(f"lambda {source}: None")).parameters.values())
    if parameters and parameters[0].name == "self":
        parameters[0] = parameters[0].replace(kind=Parameter.POSITIONAL_ONLY)
    return parameters


def names_of(parameters: list[Parameter], *kinds) -> list[str]:
    return [parameter.name for parameter in parameters if parameter.kind in kinds]


def bind(signature: inspect.Signature, positional: list[str], keywords: list[str]) -> dict[str, object]:
    """Each argument's value is its old name, so the result shows where it went. Raises TypeError."""
    return signature.bind(*positional, **{name: name for name in keywords}).arguments


def accepts_old_calls(function, listed: str) -> bool:
    """Whether every call that fits ``listed`` still works, and gives each argument to the same parameter."""
    old = parse(listed)
    now = inspect.signature(function)
    variadic_before = VARIADIC & {parameter.kind for parameter in old}
    variadic_now = VARIADIC & {parameter.kind for parameter in now.parameters.values()}
    if variadic_before - variadic_now:
        return False

    required = [parameter for parameter in old if parameter.default is Parameter.empty]
    either = Parameter.POSITIONAL_OR_KEYWORD
    try:
        # The shortest call, by name where possible; then the longest, by position where possible.
        bind(now, names_of(required, Parameter.POSITIONAL_ONLY), names_of(required, either, Parameter.KEYWORD_ONLY))
        received = bind(now, names_of(old, Parameter.POSITIONAL_ONLY, either), names_of(old, Parameter.KEYWORD_ONLY))
    except TypeError:
        return False

    is_wrapper = variadic_now == VARIADIC
    return is_wrapper or all(received.get(name) == name for name in names_of(old, either))
