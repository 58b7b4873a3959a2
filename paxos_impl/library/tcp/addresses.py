"""TCP addresses, as users write them."""

import socket
from collections.abc import Iterable
from typing import Any, NamedTuple

from paxos_impl.errors import SetupError

Resolved = tuple[int, Any]
"""An address family, and an address that a socket of that family can use."""


class Address(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def resolve(self, numeric_only: bool = False) -> list[Resolved]:
        """Raises OSError. Unless ``numeric_only``, this may block for seconds."""
        flags = socket.AI_NUMERICHOST if numeric_only else 0
        found = socket.getaddrinfo(self.host, self.port, type=socket.SOCK_STREAM, flags=flags)
        return [(family, address) for family, _, _, _, address in found]


def parse_address(text: str) -> Address:
    """Raises SetupError."""
    host, _, port = str(text).strip().rpartition(":")
    has_brackets = host.startswith("[") and host.endswith("]")
    if has_brackets:
        host = host[1:-1]
    is_port = port.isascii() and port.isdigit() and len(port) <= 5 and 0 < int(port) < 65536
    if not is_port or not _is_host(host) or (":" in host and not has_brackets):
        raise SetupError(f"{text!r} is not an address; write HOST:PORT, such as 127.0.0.1:7001 or [::1]:7001")
    return Address(host.lower(), int(port))


def _is_host(host: str) -> bool:
    try:
        host.encode("idna")
    except UnicodeError:
        return False
    return bool(host) and host.isprintable() and not set(host) & set(" /[],")


def parse_addresses(texts: str | Iterable[str]) -> list[Address]:
    """Parse a list, or a string with commas or spaces between the addresses. Raises SetupError."""
    if isinstance(texts, str):
        texts = texts.replace(",", " ").split()
    if not isinstance(texts, Iterable):
        raise SetupError(f"{texts!r} is not a list of addresses; write HOST:PORT,HOST:PORT")
    addresses = [parse_address(text) for text in texts]
    if not addresses:
        raise SetupError("the list of addresses is empty")
    for address in addresses:
        if addresses.count(address) > 1:
            raise SetupError(f"{address} is listed twice; each node needs its own address")
    return addresses
