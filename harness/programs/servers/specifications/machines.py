"""Reads a ``StateMachine`` of the library as its own specification: what one copy of it does is correct.

Importing this module loads the library, so it is imported only once a state machine has been found.
"""

import dataclasses
import functools
import inspect
from collections.abc import Callable
from typing import Any

from harness.errors import UserError
from harness.programs.servers.specifications.description import (
    Description,
    Operation,
    assemble,
    declared_sources,
    place_of,
    place_of_class,
    read_operation,
)
from harness.programs.servers.specifications.execution import Crash
from harness.programs.servers.specifications.workload import SpecifiedWorkload
from harness.workloads.specified.declarations import Specification
from harness.workloads.specified.values import raised
from harness.workloads.workload import Request
from paxos_impl import CommandFailed, SetupError, StateMachine
from paxos_impl.library.annotations import Annotation, hints_of
from paxos_impl.library.arguments import pack_arguments
from paxos_impl.library.methods import Method, command_functions, method_of
from paxos_impl.library.readers import StateBuilder
from paxos_impl.library.results import encode_typed
from paxos_impl.library.values import unpack
from paxos_impl.state_machine import check_declarations, has_typed_commands


class MachineWorkload(SpecifiedWorkload):
    """Every exception of a command is an answer."""

    def answer_of_error(self, request: Request, error: BaseException) -> Any:
        if not isinstance(error, CommandFailed):
            return None
        # Without a name, it is the library's complaint. One copy never gives that answer, so the check reports it.
        return raised(error.exception_name or f"CommandFailed ({error})")


class Refused(Exception):
    """The library's client would not send these arguments."""


def operation_names(machine: type[StateMachine]) -> dict[str, str]:
    """Command -> operation. One name differs, because the harness calls a client's ``close`` to disconnect."""
    return {name: "close_" if name == "close" else name for name in command_functions(machine)}


@functools.cache
def describe_machine(machine: type[StateMachine]) -> Description:
    """Raises UserError."""
    place = f"{place_of_class(machine)}: {machine.__name__}"
    if not has_typed_commands(machine):
        raise UserError(
            f"{place} has its own apply, so its commands are unknown; make them annotated methods, or derive a system "
            "from harness.systems.bundled.paxos_server.PaxosServer, with a workload and a MachineClient"
        )
    if issubclass(machine, Specification):
        raise UserError(f"{place} is its own specification already; do not derive it from Specification too")
    names = operation_names(machine)
    operations = []
    for name, function in command_functions(machine).items():
        keywords = declared_sources(machine, name) or {}
        if keywords.get("weight") != 0:
            operations.append(_read_command(names[name], function, keywords))
    description = assemble(machine, operations, create=functools.partial(_new_machine, machine))
    description.new_instance()  # no node could start if this fails
    return description


@functools.cache
def _check_once(machine: type[StateMachine]) -> None:
    """Inspecting the class takes far longer than creating an instance, and every key needs an instance."""
    check_declarations(machine())


def _new_machine(machine: type[StateMachine]) -> StateMachine:
    _check_once(machine)
    instance = machine()
    if machine.code_version != instance.cluster_version:
        instance.cluster_version = machine.code_version  # all nodes run the same code
    return instance


def _read_command(name: str, function: Callable[..., Any], keywords: dict[str, Any]) -> Operation:
    try:
        method = method_of(function)
    except SetupError as error:
        line, _, _ = place_of(function).rpartition(": ")
        raise UserError(f"{line}: {error}") from error
    signature = _generated_signature(method)
    call = _call_as_replica(method, signature, has_sources=not keywords.keys().isdisjoint(signature.parameters))
    try:
        operation = read_operation(name, call, keywords)
    except UserError as error:
        if keywords:
            raise
        raise UserError(f"{error}. To leave the command out, write @operation(weight=0)") from error
    return dataclasses.replace(operation, query=method.is_read_only or operation.query)


def _generated_signature(method: Method) -> inspect.Signature:
    """With evaluated annotations. A parameter loses its default, and so gets values, if its type says which."""
    hints = hints_of(method.function, method.name)
    signature = inspect.signature(method.function)
    parameters = []
    can_drop_default = True
    for parameter in signature.parameters.values():
        hint = hints.get(parameter.name, Any)
        parameter = parameter.replace(annotation=object if hint is Any else hint)
        if parameter.default is not parameter.empty:
            can_drop_default = can_drop_default and not Annotation(parameter.annotation, parameter.name).is_vague
            parameter = parameter.replace(default=parameter.empty if can_drop_default else parameter.default)
        parameters.append(parameter)
    return signature.replace(parameters=parameters)


def _call_as_replica(method: Method, signature: inspect.Signature, *, has_sources: bool) -> Callable[..., Any]:
    """The command, with its arguments and its result converted as they are on their way to a replica and back."""
    parameters = list(signature.parameters.values())[1:]
    positional = [one.name for one in parameters if one.kind is not one.KEYWORD_ONLY and one.default is one.empty]

    @functools.wraps(method.function)
    def call(machine: StateMachine, /, **arguments: Any) -> Any:
        given = [arguments.pop(name) for name in positional]
        try:
            args, kwargs = method.decode_arguments(pack_arguments(given, arguments))
        except (ValueError, TypeError) as error:
            if has_sources:
                raise Crash(f"{place_of(method.function)}: {error}; correct the values in @operation") from error
            raise Refused from error  # the annotation has a constraint, such as a minimum
        try:
            result = method.function(machine, *args, **kwargs)
        except (Exception, SystemExit) as error:
            return raised(type(error).__name__)
        return result if type(result) is method.result.exact else _as_received(method, result)

    vars(call)["__signature__"] = signature
    return call


def _as_received(method: Method, result: Any) -> Any:
    """Raises Crash if no client could receive the result."""
    try:
        if method.result.is_vague:
            return method.result.check_round_trip(result)
        return method.result.convert(unpack(encode_typed(result)), StateBuilder)
    except (ValueError, TypeError) as error:
        raise Crash(f"{place_of(method.function)} returns what no client can receive: {error}") from error
