"""The fault ``sever``: a connection to one machine breaks after a number of bytes, usually amid a message."""

from collections import Counter


class Severing:
    """Counts the bytes of each connection, until one of them exceeds the limit."""

    def __init__(self, after_bytes: int, *, is_silent: bool) -> None:
        self.is_silent = is_silent
        """Whether the receiver never learns of the break, unless it sends something."""
        self.has_fired = False
        self._after_bytes = after_bytes
        self._carried: Counter[object] = Counter()

    def room(self, connection: object) -> int:
        """How many more bytes the connection may carry."""
        return self._after_bytes - self._carried[connection]

    def count(self, connection: object, size: int) -> None:
        self._carried[connection] += size
