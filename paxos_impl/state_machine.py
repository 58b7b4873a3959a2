"""StateMachine: the class that you implement to replicate your own state."""

from abc import ABC, abstractmethod
from typing import Any


class StateMachine(ABC):
    """Your state, and the commands that change it. Every replica has one instance, made without arguments.

    Arguments, results and snapshots must be encodable as MessagePack: None, booleans, numbers, strings, bytes, lists
    and dictionaries. A tuple or a set arrives as a list.
    """

    @abstractmethod
    def apply(self, operation: str, *args: Any) -> Any:
        """Execute ``client.call(operation, *args)``, and return its result.

        Every replica calls this with the same commands in the same order, and must get the same results. So do not
        use the time, random numbers, files, or the order of a set. An exception goes to the client, and undoes nothing.
        """

    @abstractmethod
    def snapshot(self) -> Any:
        """Return the whole state. It is encoded at once, so it need not be a copy."""

    @abstractmethod
    def restore(self, snapshot: Any) -> None:
        """Replace the whole state by one that ``snapshot`` returned, perhaps on another replica."""
