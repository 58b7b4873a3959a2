"""Creates the boxes' network.

Each box is connected by a veth pair (its *cable*) to a *hub* namespace that routes packets.

    box n1 (net0) ──veth── hub ──veth── n2, n3, clients
                            └─ detour: a TUN device that the switch reads and writes

While no link fault is active, the kernel forwards packets without the harness. Otherwise one routing rule sends all
packets into the detour, where the switch reads them, applies the faults, and writes them back.

No packet leaves the machine, because the hub has no other device.
"""

import errno
import fcntl
import os
import socket
import struct
from collections.abc import Collection
from pathlib import Path

from harness.backends.isolation import netlink
from harness.backends.isolation.namespaces import Space, enter, unshare

NETWORK = "10.77.0"
NETWORK_BITS = 24
CLIENTS_ADDRESS = f"{NETWORK}.250"
NODES_MAX = 249
DEVICE = "net0"
DETOUR = "detour"
MTU_BYTES = 65_000
"""A large MTU reduces the number of packets, and the switch's cost is per packet."""
QUEUE_PACKETS = 10_000
"""The length of the switch's queue. The kernel's default of 500 would drop packets on a busy machine."""

_GROUP_ADDRESSES = ("224.0.0.0", 3)
"""Multicast and 255.255.255.255. The hub drops such packets, but with a route the box counts them for the verdict."""

_DETOUR_TABLE = 77
# A packet that the switch writes back must match its rule first, or it would enter the detour again.
_BACK_PRIORITY = 10
_DETOUR_PRIORITY = 20

_TUNSETIFF = 0x400454CA
_IFF_TUN = 0x0001
_IFF_NO_PI = 0x1000

_SET_ADDRESS = 0x8916
_SET_NETMASK = 0x891C
_SET_MTU = 0x8922
_SET_FLAGS = 0x8914

_UP = 0x1 | 0x40  # IFF_UP, IFF_RUNNING
_NO_ARP = 0x80


def node_address(number: int) -> str:
    return f"{NETWORK}.{number + 1}"


def mac_address(address: str) -> bytes:
    """Return a locally administered MAC address that contains the IP address. Some programs derive node ids from it."""
    return b"\x02\x00" + socket.inet_aton(address)


def _networks(addresses: Collection[str]) -> list[str]:
    """The networks of the clients and of these addresses. A service with a static address may be in any network."""
    return sorted({_network_of(address) for address in (CLIENTS_ADDRESS, *addresses)})


def _network_of(address: str) -> str:
    return address.rpartition(".")[0] + ".0"


def make_hub(addresses: Collection[str] = ()) -> int:
    """Turn this process's network namespace, which must be new, into the hub. Returns the TUN descriptor.

    Raises OSError.
    """
    settings = Path("/proc/sys/net/ipv4")
    (settings / "ip_forward").write_text("1")
    detour = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)
    fcntl.ioctl(detour, _TUNSETIFF, struct.pack("16sH22x", DETOUR.encode(), _IFF_TUN | _IFF_NO_PI))
    for name in ("all", DETOUR):
        # Packets that the switch writes back have other hosts' source addresses, so disable reverse-path filtering.
        (settings / "conf" / name / "rp_filter").write_text("0")
    _set(_SET_MTU, DETOUR, struct.pack("i", MTU_BYTES))
    netlink.set_queue_length(DETOUR, QUEUE_PACKETS)
    _set_up(DETOUR)
    for network in _networks(addresses):
        netlink.add_route(network, NETWORK_BITS, device="")  # blackhole: a powered-off machine causes no ICMP error
    netlink.add_route("0.0.0.0", 0, DETOUR, _DETOUR_TABLE)
    netlink.add_rule(_BACK_PRIORITY, netlink.MAIN_TABLE, from_device=DETOUR)
    return detour


def take_detour(on: bool) -> None:
    """Turn the routing of all packets through the switch on or off. Raises OSError."""
    if on:
        netlink.add_rule(_DETOUR_PRIORITY, _DETOUR_TABLE)
    else:
        netlink.remove_rule(_DETOUR_PRIORITY, _DETOUR_TABLE)


def make_box(address: str, peers: Collection[str] = ()) -> int:
    """Create a box and connect it to the hub, this process's network namespace. Returns the box's namespace.

    Raises OSError.
    """
    hub = os.open("/proc/self/ns/net", os.O_RDONLY)
    try:
        unshare(Space.NETWORK)
        box = os.open("/proc/self/ns/net", os.O_RDONLY)
    finally:
        enter(hub, Space.NETWORK)
        os.close(hub)
    connect_box(box, address, peers)
    return box


def connect_box(box: int, address: str, peers: Collection[str] = ()) -> None:
    """Give the empty network namespace ``box`` its interfaces, and a cable to this process's. Raises OSError."""
    hub = os.open("/proc/self/ns/net", os.O_RDONLY)
    try:
        enter(box, Space.NETWORK)
        _set_up("lo")
        enter(hub, Space.NETWORK)
        cable = _veth_name(address)
        netlink.make_veth_pair(cable, DEVICE, box, mac_address(address), MTU_BYTES, _veth_index(address))
        _set_up(cable, _NO_ARP)
        netlink.add_route(address, 32, cable)
        enter(box, Space.NETWORK)
        _set_address(DEVICE, address)
        _set_up(DEVICE, _NO_ARP)
        for network in _networks(peers):
            if network != _network_of(address):
                netlink.add_route(network, NETWORK_BITS, DEVICE)
        netlink.add_route(*_GROUP_ADDRESSES, DEVICE)
    finally:
        enter(hub, Space.NETWORK)
        os.close(hub)


def cut_cable(address: str) -> None:
    """Disconnect a box silently. Raises OSError."""
    try:
        _set(_SET_FLAGS, _veth_name(address), struct.pack("H", 0))
    except OSError as error:
        if error.errno != errno.ENODEV:  # an earlier power cut has already removed it
            raise


def remove_cable(address: str) -> None:
    """Remove a box's veth pair, so that a new box can take the address. Raises OSError."""
    netlink.remove_device(_veth_name(address))


def make_shared_network(addresses: list[str]) -> int:
    """Create one network namespace with all addresses, for machines without TUN. Raises OSError."""
    before = os.open("/proc/self/ns/net", os.O_RDONLY)
    try:
        unshare(Space.NETWORK)
        _set_up("lo")
        for index, address in enumerate(addresses):
            _set_address(f"lo:{index}", address)
        return os.open("/proc/self/ns/net", os.O_RDONLY)
    finally:
        enter(before, Space.NETWORK)
        os.close(before)


def _veth_name(address: str) -> str:
    return "to-" + socket.inet_aton(address).hex()


def _veth_index(address: str) -> int:
    """An index that no device in a box has.

    If both ends have the same index, the link takes up to a second to come up.
    """
    if not address.startswith(f"{NETWORK}."):  # a static address, whose last number may be that of another node
        return int.from_bytes(socket.inet_aton(address)) % (1 << 30) + (1 << 30)
    return 1000 + int(address.rpartition(".")[2])


def _set_address(device: str, address: str) -> None:
    for request, value in ((_SET_ADDRESS, address), (_SET_NETMASK, "255.255.255.0")):
        _set(request, device, struct.pack("H2s4s", socket.AF_INET, b"", socket.inet_aton(value)))


def _set_up(device: str, flags: int = 0) -> None:
    _set(_SET_FLAGS, device, struct.pack("H", _UP | flags))


def _set(request: int, device: str, value: bytes) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        fcntl.ioctl(any_socket, request, struct.pack("16s24s", device.encode(), value))
