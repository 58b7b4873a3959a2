"""Boxes and the network between them: a hub that the kernel runs, and a detour through the harness for link faults.

    box n1 (net0) ──cable── hub ──cables── n2, n3, clients
                             └─ detour: a TUN device whose other end the switch holds

While no link fault is active, the kernel forwards packets without the harness. Otherwise one routing rule sends
all packets into the detour, where the switch reads them, applies the faults, and writes them back.

No packet leaves the machine: the hub is a network namespace without any other device.
"""

from __future__ import annotations

import errno
import fcntl
import os
import socket
import struct
from pathlib import Path

from harness.backends.boxes import netlink
from harness.backends.boxes.namespaces import Space, enter, unshare

NETWORK = "10.77.0"
NETWORK_BITS = 24
CLIENTS_ADDRESS = f"{NETWORK}.250"
NODES_MAX = 249
DEVICE, DETOUR = "net0", "detour"
MTU_BYTES = 65_000
"""Bulk data then takes few packets, each of which costs us about the same."""
QUEUE_PACKETS = 10_000
"""Packets that wait for the switch; the kernel's 500 would lose some on a busy machine."""

_DETOUR_TABLE, _BACK_PRIORITY, _DETOUR_PRIORITY = 77, 10, 20
_TUNSETIFF, _IFF_TUN, _IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
_SET_ADDRESS, _SET_NETMASK, _SET_MTU, _SET_FLAGS = 0x8916, 0x891C, 0x8922, 0x8914
_UP, _NO_QUESTIONS = 0x1 | 0x40, 0x80


def node_address(number: int) -> str:
    return f"{NETWORK}.{number + 1}"


def mac_address(address: str) -> bytes:
    """A locally administered one that contains the IP address. Programs derive node ids from it."""
    return b"\x02\x00" + socket.inet_aton(address)


def make_hub() -> int:
    """Make a hub of this process's network namespace, which must be new; returns our end of the detour. Raises OSError."""
    settings = Path("/proc/sys/net/ipv4")
    (settings / "ip_forward").write_text("1")
    detour = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)
    fcntl.ioctl(detour, _TUNSETIFF, struct.pack("16sH22x", DETOUR.encode(), _IFF_TUN | _IFF_NO_PI))
    for name in ("all", DETOUR):
        (settings / "conf" / name / "rp_filter").write_text("0")  # packets come back from where nobody lives
    _set(_SET_MTU, DETOUR, struct.pack("i", MTU_BYTES))
    netlink.lengthen_queue(DETOUR, QUEUE_PACKETS)
    _switch_on(DETOUR)
    netlink.add_route(NETWORK + ".0", NETWORK_BITS, device="")  # a machine without power does not even refuse
    netlink.add_route("0.0.0.0", 0, DETOUR, _DETOUR_TABLE)
    netlink.add_rule(_BACK_PRIORITY, netlink.MAIN_TABLE, from_device=DETOUR)
    return detour


def take_detour(on: bool) -> None:
    """From now on all packets pass through us, or none. Raises OSError."""
    if on:
        netlink.add_rule(_DETOUR_PRIORITY, _DETOUR_TABLE)
    else:
        netlink.remove_rule(_DETOUR_PRIORITY, _DETOUR_TABLE)


def make_box(address: str) -> int:
    """A new box with that address at the hub, which is this process's network; returns its namespace. Raises OSError."""
    hub = os.open("/proc/self/ns/net", os.O_RDONLY)
    try:
        unshare(Space.NETWORK)
        box = os.open("/proc/self/ns/net", os.O_RDONLY)
        _switch_on("lo")
        enter(hub, Space.NETWORK)
        cable = _cable(address)
        netlink.make_cable(cable, DEVICE, box, mac_address(address), MTU_BYTES)
        _switch_on(cable, _NO_QUESTIONS)
        netlink.add_route(address, 32, cable)
        enter(box, Space.NETWORK)
        _give_address(DEVICE, address)
        _switch_on(DEVICE, _NO_QUESTIONS)
        return box
    finally:
        enter(hub, Space.NETWORK)
        os.close(hub)


def cut_cable(address: str) -> None:
    """The box with that address sends and hears nothing any more, and notices nothing. Raises OSError."""
    try:
        _set(_SET_FLAGS, _cable(address), struct.pack("H", 0))
    except OSError as error:
        if error.errno != errno.ENODEV:  # it had no power before, and is gone
            raise


def remove_cable(address: str) -> None:
    """Before another box takes the address. Raises OSError."""
    netlink.remove_device(_cable(address))


def make_shared_network(addresses: list[str]) -> int:
    """Where link faults are not possible: one network namespace that has all addresses, for all boxes. Raises OSError."""
    before = os.open("/proc/self/ns/net", os.O_RDONLY)
    try:
        unshare(Space.NETWORK)
        _switch_on("lo")
        for place, address in enumerate(addresses):
            _give_address(f"lo:{place}", address)
        return os.open("/proc/self/ns/net", os.O_RDONLY)
    finally:
        enter(before, Space.NETWORK)
        os.close(before)


def _cable(address: str) -> str:
    """The hub's end."""
    return "to-" + address.rpartition(".")[2]


def _give_address(device: str, address: str) -> None:
    for request, value in ((_SET_ADDRESS, address), (_SET_NETMASK, "255.255.255.0")):
        _set(request, device, struct.pack("H2s4s", socket.AF_INET, b"", socket.inet_aton(value)))


def _switch_on(device: str, flags: int = 0) -> None:
    _set(_SET_FLAGS, device, struct.pack("H", _UP | flags))


def _set(request: int, device: str, value: bytes) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        fcntl.ioctl(any_socket, request, struct.pack("16s24s", device.encode(), value))
