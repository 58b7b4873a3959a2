"""A few values for a slot, which differ in as little as possible. A letter is a command, and "" is the no-op."""

from paxos_impl.messages import Command
from paxos_impl.state.sessions import PLACES_IN_VALUE
from tests.paxos_impl.agreement.one_node import CLIENT

BATCHES = ("", "a", "b", "ab", "ac", "ba", "cb")
_CLIENT_AND_SEQ = {"a": (0, 1), "b": (1, 1), "c": (0, 2)}
OPENS = tuple(Command(CLIENT + client, 0, 0, "open", "") for client in range(2))
"""If this is chosen in slot 1, the commands have sessions."""


def command(client, seq, f, value=None):
    return Command(CLIENT + client, seq, PLACES_IN_VALUE + client, f, "key", value)


def batch(letters):
    """Each call returns new objects, as decoding a message does."""
    return tuple(command(*_CLIENT_AND_SEQ[letter], "append", letter) for letter in letters)
