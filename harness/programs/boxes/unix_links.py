"""Runs the relay of Unix sockets (``backends/unix_relay``) in the switch. ``socket_calls.py`` is the boxes' side."""

import os
import select
import socket
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

import msgspec

from harness.backends.link_proxy import LinkProxy
from harness.programs.boxes.intercepted_calls import answer
from harness.programs.boxes.socket_calls import CLIENT_RULES, Arrival, Bind
from harness.programs.unix_relay.lanes import Action
from harness.programs.unix_relay.places import Place
from harness.programs.unix_relay.relay import UnixRelay
from nemesis.faults.messages import CLIENTS, Link

REQUEST_BYTES = 1 << 14


class UnixLinks:
    """Implements ``lanes.Host``. The switch calls ``serve`` when ``fileno`` is readable."""

    def __init__(self, arrivals: socket.socket, proxy: LinkProxy[Callable[[], None]]) -> None:
        self._arrivals = arrivals
        self._proxy = proxy
        self._epoll = select.epoll()
        self._actions: dict[int, Action] = {}
        self._relay = UnixRelay(self)
        self._nodes: dict[int, tuple[socket.socket, Place]] = {}
        self._has_clients = False
        self.watch(arrivals.fileno(), self._on_arrival)

    def fileno(self) -> int:
        return self._epoll.fileno()

    def serve(self) -> None:
        for fd, _ in self._epoll.poll(0, 1):  # one at a time, because an action may close other descriptors
            self._actions[fd]()

    def now_ns(self) -> int:
        return time.monotonic_ns()

    def after(self, delay_ns: int, action: Action) -> None:
        self._proxy.delay(action, self.now_ns() + delay_ns)

    def watch(self, fd: int, action: Action) -> None:
        self._epoll.register(fd, select.EPOLLIN)
        self._actions[fd] = action

    def unwatch(self, fd: int) -> None:
        if self._actions.pop(fd, None) is not None:
            self._epoll.unregister(fd)

    def transmit(self, source: int, target: int, data: bytes, on_arrival: Action) -> bool:
        link = (source, target)
        if link not in self._proxy.links.by_link:
            on_arrival()
            return True
        now_ns = self.now_ns()
        copies = self._proxy.links.fate(source, target, now_ns)
        for extra_ns in copies:
            if extra_ns:
                self._proxy.delay(partial(self._depart, link, on_arrival), now_ns + extra_ns)
            else:
                self._depart(link, on_arrival)
        return bool(copies)

    def _depart(self, link: Link, on_arrival: Action) -> None:
        self._proxy.links.on_departure(link, self.now_ns())
        on_arrival()

    def _on_arrival(self) -> None:
        data, (connection, network, mounts), *_ = socket.recv_fds(self._arrivals, REQUEST_BYTES, 3)
        arrival = msgspec.msgpack.decode(data, type=Arrival)
        place = Place(network, mounts, arrival.folder)
        if arrival.machine == CLIENTS:
            self._add_client(connection, place)
        else:
            self._add_node(arrival.machine, socket.socket(fileno=connection), place)

    def _add_client(self, listener: int, place: Place) -> None:
        if self._has_clients:
            place.close()
        else:
            self._relay.join(CLIENTS, place)
        self._has_clients = True
        self.watch(listener, partial(self._on_client_call, listener))

    def _on_client_call(self, listener: int) -> None:
        poll = select.poll()
        poll.register(listener, select.POLLIN)
        events = sum(happened for _, happened in poll.poll(0))
        if events & select.POLLIN:
            answer(listener, CLIENT_RULES)
        elif events & select.POLLHUP:
            self.unwatch(listener)
            os.close(listener)

    def _add_node(self, node: int, connection: socket.socket, place: Place) -> None:
        if node in self._nodes:
            self._remove_node(node)
        self._nodes[node] = connection, place
        self._relay.join(node, place)
        self.watch(connection.fileno(), partial(self._on_request, node, connection))
        _acknowledge(connection)

    def _remove_node(self, node: int) -> None:
        connection, place = self._nodes.pop(node)
        self._relay.leave(node)
        self.unwatch(connection.fileno())
        connection.close()
        place.close()

    def _on_request(self, node: int, connection: socket.socket) -> None:
        data = b""
        with suppress(ConnectionResetError):
            data = connection.recv(REQUEST_BYTES)
        if not data:
            self._remove_node(node)
            return
        bind = msgspec.msgpack.decode(data, type=Bind)
        self._relay.before_bind(node, bind.name, bind.kind, bind.working_directory)
        _acknowledge(connection)


def _acknowledge(connection: socket.socket) -> None:
    with suppress(ConnectionError):  # the node was killed
        connection.send(b"!")
