"""Creates the boxes' network.

Each box is connected by a veth pair (its *cable*) to a *hub* namespace that routes packets.

    box n1 (net0) ──veth── hub ──veth── n2, n3, clients
                            └─ detour: a TUN device that the switch reads and writes

While no link fault is active, the kernel forwards packets without the harness. Otherwise one routing rule sends all
packets into the detour, where the switch reads them, applies the faults, and writes them back.

No packet leaves the machine, because the hub has no other device.
"""

import ctypes
import errno
import fcntl
import os
import socket
import struct
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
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
"""Multicast and 255.255.255.255. The hub does not route such packets, but the switch takes them from the cable."""

_DETOUR_TABLE = 77
# A packet that the switch writes back must match its rule first, or it would enter the detour again.
_BACK_PRIORITY = 10
_DETOUR_PRIORITY = 20

_LOCALHOST_TABLE = 127
_LOCALHOST_PRIORITY = 1
_EPHEMERAL_PORTS = range(32768, 61000)

_TUNSETIFF = 0x400454CA
_IFF_TUN = 0x0001
_IFF_NO_PI = 0x1000

_SET_ADDRESS = 0x8916
_SET_NETMASK = 0x891C
_SET_MTU = 0x8922
_SET_FLAGS = 0x8914
_ETHTOOL = 0x8946
_SET_CHECKSUM_OFFLOAD = 0x17  # ETHTOOL_STXCSUM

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
        cable = cable_name(address)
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


@contextmanager
def inside(box: int) -> Iterator[None]:
    before = os.open("/proc/self/ns/net", os.O_RDONLY)
    try:
        enter(box, Space.NETWORK)
        yield
    finally:
        enter(before, Space.NETWORK)
        os.close(before)


def prepare_shared_localhost(addresses: Collection[str]) -> Path:
    """Make the hub leave to the switch what a box sends to its own address. Raises OSError.

    Returns a path to the IPv4 settings of whichever box this process is in, for use after ``confine``.
    """
    for address in addresses:
        netlink.drop_packets(_LOCALHOST_PRIORITY, cable_name(address), address)
    for name in ("tcp_child_ehash_entries", "udp_child_hash_entries"):
        with suppress(OSError):  # before Linux 6.2, reading a box's sockets scans the host's large hash tables
            Path("/proc/sys/net/ipv4", name).write_text("1024")
    settings = os.open("/proc/sys/net", os.O_PATH)
    return Path(f"/proc/self/fd/{settings}/ipv4")


def share_localhost(address: str, addresses: Sequence[str], settings: Path) -> None:
    """Make this process's box send its packets to itself through its cable, and accept such packets from there.

    Each of the boxes in ``addresses`` gets its own part of the ephemeral ports. Raises OSError.
    """
    for device in ("all", DEVICE):
        for name, value in (("route_localnet", "1"), ("accept_local", "1"), ("rp_filter", "0")):
            (settings / "conf" / device / name).write_text(value)
    ports = len(_EPHEMERAL_PORTS) // len(addresses) // 2 * 2  # the kernel wants an even number
    first_port = _EPHEMERAL_PORTS[ports * addresses.index(address)]
    (settings / "ip_local_port_range").write_text(f"{first_port} {first_port + ports - 1}")
    (settings / "tcp_max_tw_buckets").write_text(str(ports // 8))  # closed connections must not use them up
    netlink.add_route("127.0.0.0", 8, DEVICE, _LOCALHOST_TABLE, source="127.0.0.1")
    netlink.add_route(address, 32, DEVICE, _LOCALHOST_TABLE)
    netlink.add_rule(_LOCALHOST_PRIORITY, _LOCALHOST_TABLE, from_device="lo")  # this means the box's own packets
    netlink.add_rule(_LOCALHOST_PRIORITY + 1, netlink.LOCAL_TABLE)
    netlink.remove_rule(0, netlink.LOCAL_TABLE)
    # The switch can pass on only packets that have their checksums and fit the MTU.
    no_offload = ctypes.create_string_buffer(struct.pack("II", _SET_CHECKSUM_OFFLOAD, 0))
    _set(_ETHTOOL, DEVICE, struct.pack("P", ctypes.addressof(no_offload)))


def cut_cable(address: str) -> None:
    """Disconnect a box silently. Raises OSError."""
    try:
        _set(_SET_FLAGS, cable_name(address), struct.pack("H", 0))
    except OSError as error:
        if error.errno != errno.ENODEV:  # an earlier power cut has already removed it
            raise


def remove_cable(address: str) -> None:
    """Remove a box's veth pair, so that a new box can take the address. Raises OSError."""
    netlink.remove_device(cable_name(address))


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


def cable_name(address: str) -> str:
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
