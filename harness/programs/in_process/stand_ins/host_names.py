"""Name resolution for ``_socket``. It knows localhost and the cluster, as a node's /etc/hosts does under the tracer."""

import socket
from functools import lru_cache
from typing import Any

from harness.backends.host_names import hosts_lines
from harness.programs.in_process.core.calls import query
from harness.programs.in_process.core.threads import cpu, leave
from harness.programs.virtual.network.links import MAPPED

_LOOPBACK = {socket.AF_INET: "127.0.0.1", socket.AF_INET6: "::1"}
_WILDCARD = {socket.AF_INET: "0.0.0.0", socket.AF_INET6: "::"}
_KINDS = ((socket.SOCK_STREAM, socket.IPPROTO_TCP), (socket.SOCK_DGRAM, socket.IPPROTO_UDP), (socket.SOCK_RAW, 0))


@lru_cache(1024)
def _numeric(host: str) -> str:
    """The address in its usual form; "" if it is a name."""
    try:
        if ":" in host:
            return socket.inet_ntop(socket.AF_INET6, socket.inet_pton(socket.AF_INET6, host)).removeprefix(MAPPED)
        return socket.inet_ntoa(socket.inet_aton(host))
    except OSError:
        return ""


def _hosts() -> list[list[str]]:
    """Each address with its names."""
    machine = cpu.thread.machine
    if machine.network.localhost is not None:
        machine.network.localhost.resolvers.add(machine)
    machines = [(one.address, one.name, one.hostnames) for one in machine.network.machines.values()]
    return [["127.0.0.1", "localhost"], ["::1", "localhost", "ip6-localhost"], *map(str.split, hosts_lines(machines))]


def _addresses(host: str | bytes, family: int) -> list[str]:
    name = host.decode() if isinstance(host, bytes) else host
    number = _numeric(name)
    found = [number] if number else [address for address, *names in _hosts() if name.lower() in names]
    if not found:
        raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
    if family == socket.AF_INET6:
        return [address for address in found if ":" in address] or found
    found = [address for address in found if ":" not in address or family != socket.AF_INET]
    if not found:
        raise socket.gaierror(socket.EAI_ADDRFAMILY, "Address family for hostname not supported")
    return found


def resolved(host: str | bytes, family: int) -> str:
    """The address for a socket call."""
    if host in cpu.thread.machine.network.machines:
        return host
    if host == "<broadcast>":
        return "255.255.255.255"
    if not host:
        return _WILDCARD[socket.AddressFamily(family)]
    return _addresses(host, family)[0]


@query
def getaddrinfo(
    host: str | bytes | None, port: Any, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0
) -> list[tuple[Any, ...]]:
    if isinstance(port, str | bytes) and not port.isdigit():
        leave("it looks up the port of a service")
    if host is None:
        defaults = _WILDCARD if flags & socket.AI_PASSIVE else _LOOPBACK
        addresses = [address for own_family, address in defaults.items() if family in (0, own_family)]
    else:
        addresses = _addresses(host, family)
    return list(_address_infos(tuple(addresses), int(port or 0), type, proto))


@lru_cache(1024)
def _address_infos(addresses: tuple[str, ...], port: int, type: int, proto: int) -> list[tuple[Any, ...]]:
    results = []
    for address in addresses:
        own_family, rest = (socket.AF_INET6, (0, 0)) if ":" in address else (socket.AF_INET, ())
        kinds = [(int(kind), number) for kind, number in _KINDS if type in (0, kind) and proto in (0, number)]
        results += [(int(own_family), *kind, "", (address, port, *rest)) for kind in kinds]
    return results


@query
def gethostbyname(host: str) -> str:
    return resolved(host, socket.AF_INET)


@query
def gethostbyaddr(host: str) -> tuple[str, list[str], list[str]]:
    wanted = resolved(host, socket.AF_INET)
    for address, name, *aliases in _hosts():
        if address == wanted:
            return name, aliases, [address]
    raise socket.herror(1, "Unknown host")


@query
def getnameinfo(address: tuple[Any, ...], flags: int) -> tuple[str, str]:
    host, port, *_ = address
    if not flags & socket.NI_NUMERICSERV or not flags & socket.NI_NUMERICHOST:
        leave("it looks up the names of an address and a port")
    return host, str(port)


FUNCTIONS = {
    "getnameinfo": getnameinfo,
    "getprotobyname": query(lambda name: int(getattr(socket, f"IPPROTO_{name.upper()}"))),
    "getaddrinfo": getaddrinfo,
    "gethostbyname": gethostbyname,
    "gethostbyname_ex": lambda host: (host, [], [gethostbyname(host)]),
    "gethostbyaddr": gethostbyaddr,
    "gethostname": lambda: cpu.thread.machine.name,
}
