"""Lets ``multiprocessing`` pass a client to another process, where it has connections and sessions of its own.

``pickle`` alone still refuses a client, so that no secret ends up in a file.
"""

from multiprocessing.reduction import ForkingPickler
from typing import Any

from paxos_impl.errors import SetupError


def passable[ClientClass: type](client_class: ClientClass) -> ClientClass:
    ForkingPickler.register(client_class, _reduce)
    return client_class


def _reduce(client: Any) -> tuple[Any, ...]:
    pool = client._pool
    if pool.is_closed:
        raise SetupError("cannot pass a client to another process, because it is closed")
    return type(client), (pool.open_network, pool.timeout_ns / 1e9, client._codec.machine)
