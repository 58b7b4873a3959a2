"""Configure devices, routes and routing rules in this network namespace: the small part of ``ip`` that boxes need.

A netlink message is a header, a fixed part and attributes, which may be nested (rtnetlink(7)).
"""

import os
import socket
import struct

MAIN_TABLE = 254
LOCAL_TABLE = 255

_HEADER = struct.Struct("IHHII")
"""length, message type, flags, sequence number, sender"""

# Message types (RTM_…).
_NEW_LINK = 16
_DELETE_LINK = 17
_NEW_ROUTE = 24
_NEW_RULE = 32
_DELETE_RULE = 33

# Flags (NLM_F_…).
_REQUEST = 0x1
_ACKNOWLEDGE = 0x4
_CREATE = 0x400
_EXCLUSIVE = 0x200

# Attributes of devices (IFLA_…).
_LINK_ADDRESS = 1
_LINK_NAME = 3
_LINK_MTU = 4
_LINK_QUEUE = 13
_LINK_INFO = 18
_LINK_NAMESPACE = 28

_INFO_KIND = 1
_INFO_DATA = 2
_PEER = 1

# Attributes of routes and rules (RTA_…, FRA_…).
_ROUTE_TARGET = 1
_ROUTE_DEVICE = 4
_ROUTE_SOURCE = 7
_RULE_FROM_DEVICE = 3
_RULE_PRIORITY = 6

# Values for ``_route_header``.
_UNICAST = 1
_BLACKHOLE = 6
_STATIC = 4
_LINK_SCOPE = 253
_TO_TABLE = 1


def make_veth_pair(name: str, far_name: str, far_namespace: int, mac: bytes, mtu_bytes: int, index: int = 0) -> None:
    """Create a veth pair with one end in ``far_namespace``. Both ends share one MAC address, so no ARP is needed.

    ``index`` is the interface index of the near end; 0 lets the kernel choose.
    """
    common = _attribute(_LINK_ADDRESS, mac) + _attribute(_LINK_MTU, struct.pack("I", mtu_bytes))
    far = _link_header() + _text(_LINK_NAME, far_name) + common
    far += _attribute(_LINK_NAMESPACE, struct.pack("i", far_namespace))
    info = _text(_INFO_KIND, "veth") + _attribute(_INFO_DATA, _attribute(_PEER, far))
    near = _link_header(index)
    body = near + _text(_LINK_NAME, name) + common + _attribute(_LINK_INFO, info)
    _request(_NEW_LINK, body, _CREATE | _EXCLUSIVE, f"cannot create the veth pair {name}")


def remove_device(name: str) -> None:
    _request(_DELETE_LINK, _link_header() + _text(_LINK_NAME, name), 0, f"cannot remove {name}")


def set_queue_length(name: str, packets: int) -> None:
    body = _link_header() + _text(_LINK_NAME, name) + _attribute(_LINK_QUEUE, struct.pack("I", packets))
    _request(_NEW_LINK, body, 0, f"cannot set the queue length of {name}")


def add_route(address: str, bits: int, device: str, table: int = MAIN_TABLE, source: str = "") -> None:
    """Add a route to ``address/bits``. Without a device, it is a blackhole route.

    ``source`` is the address that unbound sockets then send from.
    """
    kind = _UNICAST if device else _BLACKHOLE
    body = _route_header(table, kind, target_bits=bits, origin=_STATIC, scope=_LINK_SCOPE if device else 0)
    if bits:
        body += _attribute(_ROUTE_TARGET, socket.inet_aton(address))
    if device:
        body += _attribute(_ROUTE_DEVICE, struct.pack("I", socket.if_nametoindex(device)))
    if source:
        body += _attribute(_ROUTE_SOURCE, socket.inet_aton(source))
    _request(_NEW_ROUTE, body, _CREATE, f"no route to {address}/{bits}")


def add_rule(priority: int, table: int, from_device: str = "") -> None:
    """Route packets by this table, optionally only those from one device.

    Rules with a lower priority number come first.
    """
    _request(_NEW_RULE, _rule(priority, table, from_device), _CREATE | _EXCLUSIVE, "cannot add a routing rule")


def drop_packets(priority: int, from_device: str, to_address: str) -> None:
    """Add a rule that discards these packets silently. The device need not exist yet."""
    body = _route_header(0, _BLACKHOLE, target_bits=32) + _attribute(_ROUTE_TARGET, socket.inet_aton(to_address))
    body += _text(_RULE_FROM_DEVICE, from_device) + _attribute(_RULE_PRIORITY, struct.pack("I", priority))
    _request(_NEW_RULE, body, _CREATE, "cannot add a routing rule")


def remove_rule(priority: int, table: int) -> None:
    _request(_DELETE_RULE, _rule(priority, table, ""), 0, "cannot remove a routing rule")


def _rule(priority: int, table: int, from_device: str) -> bytes:
    body = _route_header(table, _TO_TABLE)
    if from_device:
        body += _text(_RULE_FROM_DEVICE, from_device)
    return body + _attribute(_RULE_PRIORITY, struct.pack("I", priority))


def _link_header(index: int = 0) -> bytes:
    """An ``ifinfomsg``. Without an index, an attribute must name the device."""
    device_type = flags = changed_flags = 0
    return struct.pack("BxHiII", socket.AF_UNSPEC, device_type, index, flags, changed_flags)


def _route_header(table: int, kind: int, target_bits: int = 0, origin: int = 0, scope: int = 0) -> bytes:
    """An ``rtmsg``. Rules have the same layout, with their action as ``kind``."""
    source_bits = tos = flags = 0
    return struct.pack("8BI", socket.AF_INET, target_bits, source_bits, tos, table, origin, scope, kind, flags)


def _attribute(kind: int, value: bytes) -> bytes:
    """Four bytes for the length and the kind, then the value, padded to a multiple of four bytes."""
    return struct.pack("HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


def _text(kind: int, value: str) -> bytes:
    return _attribute(kind, value.encode() + b"\0")


def _request(kind: int, body: bytes, flags: int, failure: str) -> None:
    """Send a request. Raises OSError with the text ``failure`` if the kernel refuses it."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as netlink:
        netlink.send(_HEADER.pack(_HEADER.size + len(body), kind, flags | _REQUEST | _ACKNOWLEDGE, 1, 0) + body)
        (error,) = struct.unpack_from("i", netlink.recv(4096), _HEADER.size)
    if error:
        raise OSError(-error, f"{failure}: {os.strerror(-error)}")
