"""CallCodec: a client's side of a call. It encodes the arguments, and decodes the result or the exception."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from types import FunctionType
from typing import Any

from paxos_impl.errors import CommandFailed, NotExecuted
from paxos_impl.library.arguments import (
    pack_described,
    pack_for_apply,
)
from paxos_impl.library.calls import problem_with_call
from paxos_impl.library.failures import error_of, uncompared_result
from paxos_impl.library.methods import Method, commands_of, method_of, no_such_command
from paxos_impl.library.readers import ResultBuilder
from paxos_impl.library.stores import class_of
from paxos_impl.library.values import unpack
from paxos_impl.state_machine import StateMachine, has_typed_commands

Operation = str | Callable[..., Any]
"""The name of a command, or its method, such as ``Ledger.deposit``."""


class CallCodec:
    def __init__(self, machine: Callable[[], StateMachine] | None = None) -> None:
        """Without ``machine``, only calls that name a method are typed. Raises SetupError."""
        self._class = StateMachine if machine is None else class_of(machine)
        self.machine = None if machine is None else self._class
        self._commands = commands_of(self._class) if has_typed_commands(self._class) else {}
        self._pack_untyped = pack_described if has_typed_commands(self._class) else pack_for_apply
        self._known: dict[Operation, tuple[str, Method]] = {}

    def encode(
        self, operation: Operation, args: Sequence[Any], kwargs: Mapping[str, Any] | None = None
    ) -> tuple[str, bytes]:
        """The name of the command, and its arguments. Raises NotExecuted."""
        name: Any = operation
        try:
            if type(operation) is str and not self._commands:
                arguments = self._pack_untyped(args, kwargs)
            elif type(operation) in (str, FunctionType) and operation in self._known:
                name, method = self._known[operation]
                arguments = method.encode_arguments(args, kwargs or {})
            else:
                name, arguments = self._encode_typed(operation, args, kwargs or {})
            problem = problem_with_call(name, arguments)
            if problem is None:
                name.encode()  # a lone surrogate would fail only in the network
                return name, arguments
        except Exception as error:
            problem = str(error) if type(error) is ValueError else f"its arguments cannot be encoded: {error}"
        raise NotExecuted(f"the command was not executed: {problem}")

    def decode(self, operation: Operation, result: list[Any]) -> Any:
        """What the command returned, or its ``CallError``."""
        try:
            method = self._known[operation][1] if operation in self._known else None
            encoded = result[0]
            if encoded is None and (encoded := uncompared_result(result)) is None:
                return error_of(result, self._module_of(method))
            decoded = unpack(encoded)
            if method is None or type(decoded) is method.result.exact:
                return decoded
            return method.result.convert(decoded, ResultBuilder)
        except Exception as error:
            name = getattr(operation, "__name__", operation)
            return CommandFailed(f"{name!r} was executed, but its result cannot be decoded: {error}")

    def _encode_typed(self, operation: Operation, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Any, bytes]:
        name: Any = operation.__name__ if inspect.isfunction(operation) else operation
        if self._commands and name not in self._commands:
            raise ValueError(no_such_command(self._class.__name__, name, self._commands))
        if method := self._method(operation):
            self._known[operation] = (name, method)
            return name, method.encode_arguments(args, kwargs)
        return name, self._pack_untyped(args, kwargs)

    def _method(self, operation: Operation) -> Method | None:
        if isinstance(operation, str):
            return self._commands.get(operation)
        if inspect.isfunction(operation) and has_typed_commands(self._class):
            return self._commands.get(operation.__name__) or method_of(operation)
        return None

    def _module_of(self, method: Method | None) -> str | None:
        return None if method is None else method.function.__module__
