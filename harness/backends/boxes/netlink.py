"""Configure devices, routes and routing rules in this network namespace: the small part of ``ip`` that boxes need.

A netlink message is a header, a fixed part and attributes, which may be nested (rtnetlink(7)).
"""

import os
import socket
import struct

MAIN_TABLE = 254

_NEW_LINK, _DELETE_LINK, _NEW_ROUTE, _NEW_RULE, _DELETE_RULE = 16, 17, 24, 32, 33
_REQUEST, _ACKNOWLEDGE, _CREATE, _EXCLUSIVE = 0x1, 0x4, 0x400, 0x200
_LINK_ADDRESS, _LINK_NAME, _LINK_MTU, _LINK_QUEUE, _LINK_INFO, _LINK_NAMESPACE = 1, 3, 4, 13, 18, 28
_INFO_KIND, _INFO_DATA, _PEER = 1, 2, 1
_ROUTE_TARGET, _ROUTE_DEVICE = 1, 4
_RULE_FROM_DEVICE, _RULE_PRIORITY = 3, 6
_UNICAST, _BLACKHOLE = 1, 6
_STATIC, _LINK_SCOPE, _TO_TABLE = 4, 253, 1


def make_veth_pair(name: str, far_name: str, far_namespace: int, mac: bytes, mtu_bytes: int, index: int = 0) -> None:
    """Create a veth pair with one end in ``far_namespace``. Both ends share one MAC address, so no ARP is needed.

    ``index`` is the interface index of the near end; 0 lets the kernel choose.
    """
    common = _attribute(_LINK_ADDRESS, mac) + _attribute(_LINK_MTU, struct.pack("I", mtu_bytes))
    far = _LINK + _text(_LINK_NAME, far_name) + common + _attribute(_LINK_NAMESPACE, struct.pack("i", far_namespace))
    info = _text(_INFO_KIND, "veth") + _attribute(_INFO_DATA, _attribute(_PEER, far))
    near = _LINK_HEADER.pack(socket.AF_UNSPEC, 0, index, 0, 0)
    body = near + _text(_LINK_NAME, name) + common + _attribute(_LINK_INFO, info)
    _request(_NEW_LINK, body, _CREATE | _EXCLUSIVE, f"cannot create the veth pair {name}")


def remove_device(name: str) -> None:
    _request(_DELETE_LINK, _LINK + _text(_LINK_NAME, name), 0, f"cannot remove {name}")


def set_queue_length(name: str, packets: int) -> None:
    body = _LINK + _text(_LINK_NAME, name) + _attribute(_LINK_QUEUE, struct.pack("I", packets))
    _request(_NEW_LINK, body, 0, f"cannot set the queue length of {name}")


def add_route(address: str, bits: int, device: str, table: int = MAIN_TABLE) -> None:
    """Add a route to ``address/bits``. Without a device, it is a blackhole route."""
    kind = _UNICAST if device else _BLACKHOLE
    body = struct.pack("BBBBBBBBI", socket.AF_INET, bits, 0, 0, table, _STATIC, _LINK_SCOPE if device else 0, kind, 0)
    if bits:
        body += _attribute(_ROUTE_TARGET, socket.inet_aton(address))
    if device:
        body += _attribute(_ROUTE_DEVICE, struct.pack("I", socket.if_nametoindex(device)))
    _request(_NEW_ROUTE, body, _CREATE, f"no route to {address}/{bits}")


def add_rule(priority: int, table: int, from_device: str = "") -> None:
    """Route packets by this table, optionally only those from one device. Rules with a lower priority number come first."""
    _request(_NEW_RULE, _rule(priority, table, from_device), _CREATE | _EXCLUSIVE, "cannot add a routing rule")


def remove_rule(priority: int, table: int) -> None:
    _request(_DELETE_RULE, _rule(priority, table, ""), 0, "cannot remove a routing rule")


def _rule(priority: int, table: int, from_device: str) -> bytes:
    body = struct.pack("BBBBBBBBI", socket.AF_INET, 0, 0, 0, table, 0, 0, _TO_TABLE, 0)
    if from_device:
        body += _text(_RULE_FROM_DEVICE, from_device)
    return body + _attribute(_RULE_PRIORITY, struct.pack("I", priority))


_LINK_HEADER = struct.Struct("BxHiII")
_LINK = _LINK_HEADER.pack(socket.AF_UNSPEC, 0, 0, 0, 0)
"""The ``ifinfomsg`` header of a link message. Its index is zero, because an attribute identifies the device by name."""


def _attribute(kind: int, value: bytes) -> bytes:
    return struct.pack("HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


def _text(kind: int, value: str) -> bytes:
    return _attribute(kind, value.encode() + b"\0")


def _request(kind: int, body: bytes, flags: int, failure: str) -> None:
    """Send a request. Raises OSError with the text ``failure`` if the kernel refuses it."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as netlink:
        netlink.send(struct.pack("IHHII", 16 + len(body), kind, flags | _REQUEST | _ACKNOWLEDGE, 1, 0) + body)
        (error,) = struct.unpack_from("i", netlink.recv(4096), 16)
    if error:
        raise OSError(-error, f"{failure}: {os.strerror(-error)}")
