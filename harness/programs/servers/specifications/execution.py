"""Runs one operation on an instance of a specification."""

from typing import Any

from harness.errors import UserError
from harness.programs.servers.specifications.description import Description, Operation, methods_of, place_of_error
from harness.workloads.specified.calls import show_call
from harness.workloads.specified.declarations import CHOOSER, Chooser, Specification
from harness.workloads.specified.values import decode, plain, raised

REFUSED = "Refused"


class Crash(UserError):
    """The specification raised an exception that its operation does not declare."""


def error_name(operation: Operation, error: BaseException) -> str:
    """The name under which the error is an answer of this operation, or "" if it is not one.

    Classes match by name, so that the client may use a library's class. A class of Python itself must match exactly,
    because a broken reply raises subclasses of those, such as ``JSONDecodeError``.
    """
    for class_ in type(error).__mro__:
        for expected in operation.raises:
            may_be_subclass = expected.__module__ != "builtins"
            if class_.__name__ == expected.__name__ and (may_be_subclass or class_ is type(error)):
                return expected.__name__
    return ""


def execute(
    description: Description, instance: Any, operation: Operation, arguments: dict[str, Any], chooser: Chooser
) -> Any:
    """Change the instance, and return the result, which may be a part of its state. Raises Crash.

    ``arguments`` are encoded. An expected error is returned as ``values.raised``.
    """
    decoded = {name: decode(value, description.class_) for name, value in arguments.items()}
    can_choose = isinstance(instance, Specification)
    if can_choose:
        vars(instance)[CHOOSER] = chooser
    try:
        return operation.function(instance, **decoded)
    except Crash:
        raise
    except Exception as error:
        name = error_name(operation, error)
        if name or type(error).__name__ == REFUSED:
            return raised(name or REFUSED)
        raise _crash(description, instance, operation, arguments, error) from error
    finally:
        if can_choose:
            del vars(instance)[CHOOSER]


def _crash(
    description: Description, instance: Any, operation: Operation, arguments: dict[str, Any], error: Exception
) -> Crash:
    name = type(error).__name__
    place = place_of_error(error, description) or operation.place
    attributes = getattr(instance, "__dict__", {})
    hidden = [method for method, _ in methods_of(description.class_) if method in attributes]
    if hidden and isinstance(error, TypeError) and "not callable" in str(error):
        return Crash(f"{place}: the attribute self.{hidden[0]} hides the method {hidden[0]}; rename the attribute")
    return Crash(
        f"{place}: {description.name}.{show_call(operation.name, arguments)} raised {name}: {error}. "
        f"If that is an answer of the service, write @operation(raises={name}), and raise it in the client too; "
        "otherwise handle this case in the specification"
    )


def plain_result(operation: Operation, result: Any) -> Any:
    """A copy of the specification's result. Raises UserError."""
    try:
        return plain(result)
    except TypeError as error:
        raise UserError(f"{operation.place}: {error}; return plain values, such as lists and dicts") from error
