"""StateMachine: the class that you implement to replicate your own state."""

from abc import ABC
from collections.abc import Callable
from typing import Any, ClassVar, Self

from paxos_impl.errors import SetupError
lazy from paxos_impl.library.attributes import attributes_of
lazy from paxos_impl.library.methods import READ_ONLY_MARK, commands_of, no_such_command


class StateMachine(ABC):  # noqa: B024 (subclasses may have abstract methods)
    """Your state, and the commands that change it. Every replica has one instance, made without arguments.

    The state is the attributes that are annotated in the class body; each instance gets its own copy of their defaults.
    The commands are the public methods. Values are converted by their annotations::

        class Counter(StateMachine):
            total: int = 0

            def add(self, amount: int) -> int:
                self.total += amount
                return self.total

    Every replica executes the same commands in the same order, and must get the same results. So do not use the time,
    random numbers, files, or the order of a set. An exception goes to the client, and undoes nothing.
    """

    code_version: ClassVar[int] = 1
    """Raise it when you change what an existing command does, even if it only fills a new field."""
    former_names: ClassVar[tuple[str, ...]] = ()
    """The earlier names of a class that you have renamed."""
    transient_attributes: ClassVar[tuple[str, ...]] = ()
    """Attributes that are not part of the state, such as a cache or a logger."""
    cluster_version = 1
    """The ``code_version`` that the whole cluster has reached, as of the current command. The node sets it."""

    def __new__(cls, *args: Any, **kwargs: Any) -> Self:
        machine = super().__new__(cls)
        if has_typed_state(cls) or has_typed_commands(cls):
            attributes_of(cls).set_defaults(machine)
        return machine

    def apply(self, operation: str, *args: Any) -> Any:
        """Override this to dispatch ``client.call(operation, *args)`` yourself.

        Arguments and results are then plain MessagePack: None, booleans, numbers, strings, bytes, lists and
        dictionaries. A tuple or a set arrives as a list.
        """
        commands = commands_of(type(self))
        if operation not in commands:
            raise ValueError(no_such_command(type(self).__name__, operation, commands))
        return commands[operation].function(self, *args)

    def snapshot(self) -> Any:
        """Return the whole state: by default, the annotated attributes. It is encoded at once, so it need not be a copy."""
        return attributes_of(self.__class__).save(self)

    def restore(self, snapshot: Any) -> None:
        """Replace the whole state by one that ``snapshot`` returned, perhaps on another replica.

        It arrives as plain values. Extend this method to convert an older state, or to rebuild a cache.
        """
        attributes_of(self.__class__).restore(self, snapshot)


def read_only[Function: Callable[..., Any]](method: Function) -> Function:
    """Mark a method that changes nothing. The leader answers it without the log, and never from a stale state."""
    setattr(method, READ_ONLY_MARK, True)
    return method


def has_typed_commands(machine: type[StateMachine]) -> bool:
    return machine.apply is StateMachine.apply


def has_typed_state(machine: type[StateMachine]) -> bool:
    return machine.snapshot is StateMachine.snapshot


def check_declarations(machine: StateMachine) -> None:
    """Raise SetupError if a new machine's class lacks commands, or a way to save and restore its state."""
    kind = type(machine)
    name = kind.__name__
    if has_typed_commands(kind) and not commands_of(kind):
        raise SetupError(f"{name} has no commands; give it a public method, or apply")
    if has_typed_state(kind):
        attributes = attributes_of(kind)
        if not attributes.annotations and not has_typed_commands(kind):
            raise SetupError(f"{name} needs annotated attributes, or the methods snapshot and restore")
        attributes.check(machine)
    elif kind.restore is StateMachine.restore:
        raise SetupError(f"{name} has its own snapshot, so it needs its own restore too")
