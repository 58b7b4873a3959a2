"""What the readers of all protocols have in common."""

from collections.abc import Iterator
from typing import NamedTuple


class Command(NamedTuple):
    verb: str
    subject: str = ""
    """The table, key or path, with its values."""


UNREADABLE = Command("request")


class Reader:
    """By itself, it reads an unknown protocol."""

    def feed(self, data: bytes) -> Iterator[Command]:
        """Take the client's next bytes. Raises ValueError if they break the protocol."""
        yield UNREADABLE

    def is_reply(self, data: bytes) -> bool:
        """Take the server's next bytes. Returns False for a go-ahead, or whatever else precedes the request's effect."""
        return True
