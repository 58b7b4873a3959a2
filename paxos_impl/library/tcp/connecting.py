"""Makes the clients of nodes on TCP."""

from collections.abc import Callable, Iterable
from functools import partial
from ssl import SSLContext

from paxos_impl.library.clients.blocking import Client
from paxos_impl.library.clients.pool import TIMEOUT_S
from paxos_impl.library.tcp.address_book import AddressBook
from paxos_impl.library.tcp.client_network import DEFAULT_CLUSTER, TcpClientNetwork
from paxos_impl.library.tcp.credentials import credentials_of
from paxos_impl.state_machine import StateMachine
lazy from paxos_impl.library.clients.asynchronous import AsyncClient


def connect(
    addresses: str | Iterable[str],
    *,
    cluster: str = DEFAULT_CLUSTER,
    ssl: SSLContext | None = None,
    secret: str | None = None,
    timeout_s: float = TIMEOUT_S,
    machine: Callable[[], StateMachine] | None = None,
) -> Client:
    """Return a client of the nodes at these addresses, each ``HOST:PORT``. It learns the other nodes from them.

    It connects when it needs to. ``timeout_s`` limits each of its commands. With ``machine``, your class, commands that
    you call by name have typed results too. Raises SetupError.

    Without ``ssl``, it needs the nodes' ``secret``: by default ``$PAXOS_SECRET``, or else ``~/.paxos_impl/secret``.
    """
    book = AddressBook(addresses, cluster, credentials_of(ssl, secret))
    book.wait_briefly_for_names()
    return Client(partial(TcpClientNetwork, book), timeout_s, machine)


def connect_async(
    addresses: str | Iterable[str],
    *,
    cluster: str = DEFAULT_CLUSTER,
    ssl: SSLContext | None = None,
    secret: str | None = None,
    timeout_s: float = TIMEOUT_S,
    machine: Callable[[], StateMachine] | None = None,
) -> AsyncClient:
    """Like ``connect``, for asyncio. It returns at once, so you do not await it."""
    book = AddressBook(addresses, cluster, credentials_of(ssl, secret))
    return AsyncClient(partial(TcpClientNetwork, book), timeout_s, machine)
