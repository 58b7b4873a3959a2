"""The network between the machines: addresses, ports, latency and link faults. It carries TCP and UDP over IPv4.

IPv6 sockets work with the loopback address, the wildcard and IPv4-mapped addresses.
"""

from __future__ import annotations

import errno
import math
import socket
import struct
from collections.abc import Callable
from pathlib import Path
from typing import Any, ClassVar

import msgspec

from harness.backends.virtual.descriptors import Queue
from harness.backends.virtual.machine import Machine
from harness.backends.virtual.scheduler import Scheduler
from harness.backends.virtual.tracee import Thread
from nemesis.links import Links
from nemesis.plan_data import Virtual

Address = tuple[str, int]
WILDCARDS = ("0.0.0.0", "::")
MAPPED = "::ffff:"
FIRST_PORT, PORTS = 32768, 28232
LOOPBACK_NS, LEAST_LATENCY_NS = 20_000, 100_000
MEAN_JITTERS_NS = (100_000, 300_000, 300_000, 2_000_000)
"""Each run has one of these."""
WIRE = Path("trace", "wire.jsonl")
PREVIEW_BYTES = 120
_PRINTABLE = bytes(code if 32 <= code < 127 else ord(".") for code in range(256))


class Network:
    def __init__(self, scheduler: Scheduler, directory: Path) -> None:
        self.scheduler = scheduler
        self.links = Links(scheduler.seed)
        self.machines: dict[str, Machine] = {}
        """By address."""
        self.bound: dict[tuple[Machine, int, int], list[InetSocket]] = {}
        """By machine, socket type and port."""
        self.sockets: dict[InetSocket, None] = {}
        """All that are open, the oldest first."""
        self.messages = self.bytes = 0
        self._next_port: dict[Machine, int] = {}
        self._jitter_ns = scheduler.stream("network").choice(MEAN_JITTERS_NS)
        self._draws: dict[tuple[Machine, Machine], Callable[[], float]] = {}
        self._wire: list[tuple[Any, ...]] = []
        self._wire_file = (directory / WIRE).open("wb", buffering=0)

    def configure(self, virtual: Virtual) -> None:
        self.split_share, self.buffer_bytes = virtual.split_share, virtual.socket_buffer_bytes

    def route(self, source: Machine, ip: str) -> Machine:
        """Raises OSError."""
        if ip.startswith("127.") or ip in ("::1", *WILDCARDS):
            return source
        if ip not in self.machines:
            raise OSError(errno.ENETUNREACH, "no such host in the cluster")
        return self.machines[ip]

    def delays(self, source: Machine, target: Machine) -> list[int]:
        """How long each copy of a packet that is sent now takes. Empty if it is lost."""
        if source is target:
            return [LOOPBACK_NS]
        extras = self.links.fate(source.number, target.number, self.scheduler.now)
        if not extras or not target.powered:
            return []
        draw = self._draws.get((source, target))
        if draw is None:
            draw = self._draws[source, target] = self.scheduler.stream(f"link/{source.name}/{target.name}").random
        latency_ns = LEAST_LATENCY_NS - int(self._jitter_ns * math.log(1 - draw()))
        return [latency_ns + extra for extra in extras]

    def free_port(self, machine: Machine, kind: int) -> int:
        while True:
            number = self._next_port[machine] = self._next_port.get(machine, 0) + 1
            if (machine, kind, port := FIRST_PORT + number % PORTS) not in self.bound:
                return port

    def find(self, machine: Machine, kind: int, address: Address) -> list[InetSocket]:
        """The sockets that receive what is sent there; those bound to that very address come first."""
        found = [one for one in self.bound.get((machine, kind, address[1]), ()) if one.covers(address[0])]
        return sorted(found, key=lambda one: one.local[0] in WILDCARDS)

    def cut_power(self, machine: Machine) -> None:
        machine.powered = False
        for one in [one for one in self.sockets if one.machine is machine]:
            one.lose_power()

    # -- the record for the space-time diagram

    def record_message(
        self, sent_ns: int, arrives_ns: int | None, source: Machine, target: Machine, data: bytes
    ) -> None:
        self.messages += 1
        self.bytes += len(data)
        preview = data[:PREVIEW_BYTES].translate(_PRINTABLE).decode()
        self._wire.append(("message", sent_ns, arrives_ns, source.name, target.name, len(data), preview))

    def record_sync(self, began_ns: int, machine: Machine, name: str) -> None:
        self._wire.append(("sync", began_ns, self.scheduler.now, machine.name, name))

    def flush(self) -> None:
        self._wire_file.write(msgspec.json.Encoder().encode_lines(self._wire))
        self._wire.clear()


class InetSocket(Queue):
    """What TCP and UDP sockets share: addresses and options."""

    kind: ClassVar[int]

    def __init__(self, machine: Machine, family: int) -> None:
        super().__init__(machine)
        self.network = machine.network
        self.family = family
        self.local: Address = (WILDCARDS[family == socket.AF_INET6], 0)
        self.remote: Address | None = None
        self.options: dict[tuple[int, int], bytes] = {}
        self.error = 0
        """For SO_ERROR."""
        self.network.sockets[self] = None

    def option(self, level: int, name: int, default: int = 0) -> int:
        value = self.options.get((level, name))
        return default if value is None else int.from_bytes(value[:4], "little")

    def covers(self, ip: str) -> bool:
        if self.local[0] == "::":
            return ":" in ip or not self.option(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY)
        return self.local[0] == ip or (self.local[0] == "0.0.0.0" and ":" not in ip)

    def bind(self, address: Address) -> None:
        """Raises OSError."""
        ip, port = address[0], address[1] or self.network.free_port(self.machine, self.kind)
        if self.local[1]:
            raise OSError(errno.EINVAL, "already bound")
        if not (ip.startswith("127.") or ip in ("::1", self.machine.address, *WILDCARDS)):
            raise OSError(errno.EADDRNOTAVAIL, "not an address of this node")
        for one in list(self.network.bound.get((self.machine, self.kind, port), ())):
            one.notice_close()
        before, self.local = self.local, (ip, port)
        others = self.network.bound.setdefault((self.machine, self.kind, port), [])
        if any((self.covers(one.local[0]) or one.covers(ip)) and not self.shares_port_with(one) for one in others):
            self.local = before
            raise OSError(errno.EADDRINUSE, "address in use")
        others.append(self)

    def shares_port_with(self, other: InetSocket) -> bool:
        option = socket.SO_REUSEADDR if not other.is_listening() else None
        return any(
            name is not None and self.option(socket.SOL_SOCKET, name) and other.option(socket.SOL_SOCKET, name)
            for name in (socket.SO_REUSEPORT, option)
        )

    def is_listening(self) -> bool:
        return False

    def source_for(self, ip: str) -> str:
        if self.local[0] not in WILDCARDS:
            return self.local[0]
        return ip if ip == "::1" else "127.0.0.1" if ip.startswith("127.") else self.machine.address

    def unbind(self) -> None:
        key = (self.machine, self.kind, self.local[1])
        if self in self.network.bound.get(key, ()):
            self.network.bound[key].remove(self)
            if not self.network.bound[key]:
                del self.network.bound[key]
        self.network.sockets.pop(self, None)

    def on_events(self, events: int) -> None:
        super().on_events(events)
        self.unbind()

    def lose_power(self) -> None:
        self.unbind()

    def read_address(self, thread: Thread, address: int, size: int) -> Address:
        """A struct sockaddr. Raises OSError."""
        data = thread.read(address, min(max(size, 0), 28)).ljust(28, b"\0")
        family, port = int.from_bytes(data[:2], "little"), int.from_bytes(data[2:4])
        if family == socket.AF_INET:
            return socket.inet_ntoa(data[4:8]), port
        if family != socket.AF_INET6 or self.family != family:
            raise OSError(errno.EAFNOSUPPORT, "wrong address family")
        return socket.inet_ntop(family, data[8:24]).removeprefix(MAPPED), port

    def write_address(self, thread: Thread, address: int, size_at: int, what: Address) -> None:
        if not address:
            return
        data = struct.pack("H", self.family) + what[1].to_bytes(2)
        if self.family == socket.AF_INET:
            data += socket.inet_aton(what[0]) + bytes(8)
        else:
            data += bytes(4) + socket.inet_pton(self.family, what[0] if ":" in what[0] else MAPPED + what[0]) + bytes(4)
        thread.write(address, data[: max(0, thread.read_int(size_at))])
        thread.write_int(size_at, len(data))


def destination(address: Address) -> Address:
    """Connecting to the wildcard means connecting to the loopback address."""
    return {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(address[0], address[0]), address[1]
