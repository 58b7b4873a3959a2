"""The roster: the address of every node that a cluster has ever had, by number.

The *founders* come first. The leader appends each node that joins, and nodes pass the roster on in their greetings. It
only says where a node is: the log says who is a member (``members.py``).
"""

from collections.abc import Sequence

import msgspec

from paxos_impl.errors import SetupError
from paxos_impl.library.identity import Identity

ROSTER_BYTES_MAX = 2500
"""A longer roster does not fit into a greeting."""


class Roster(msgspec.Struct, frozen=True):
    founders: int
    addresses: list[str]
    has_served: bool = False
    """For a newcomer: whether its number was in use before, so that it counts as a node that has lost its data.

    Such a node cannot be part of the majority that admits it.
    """


def fits_greeting(addresses: Sequence[str]) -> bool:
    return len(msgspec.msgpack.encode(addresses)) <= ROSTER_BYTES_MAX


def position_of(own: str, addresses: list[str]) -> int:
    """Raises SetupError."""
    if own not in addresses:
        raise SetupError(
            f"the node's address {own} must be among the addresses ({', '.join(addresses)}); "
            "to add a node to a running cluster, start it with --join"
        )
    return addresses.index(own)


def roster_of_joined(identity: Identity, given: list[str]) -> Roster:
    """A node may have joined through any addresses in any order, so only a whole list with a new one moves the nodes."""
    stored = identity.addresses
    founders = len(identity.agents)
    kept = [address for address in given if address in stored]
    is_whole = founders <= len(given) <= len(stored) and all(given.index(one) == stored.index(one) for one in kept)
    has_new = bool(kept) if identity.aliases is None else not set(given) <= {*stored, *identity.aliases}
    return roster_at_restart(identity, given) if is_whole and has_new else Roster(founders, stored)


def roster_at_restart(identity: Identity, given: list[str]) -> Roster:
    """Combine the stored roster with the addresses that the operator gives now.

    Some of the known addresses, such as those of today's members, change nothing. Any other list moves the nodes.
    """
    stored = identity.addresses
    founders = len(identity.agents)
    if set(given) < set(stored):
        return Roster(founders, stored)
    if not founders <= len(given) <= max(founders, len(stored)):
        return Roster(len(given), given)  # another cluster's list, for which the directory will be refused
    return Roster(founders, given + stored[len(given) :])
