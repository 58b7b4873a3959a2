"""A client's TCP connections to the nodes of a cluster."""

import select
import time
from collections.abc import Sequence

from msgspec.structs import replace

from paxos_impl.library.tcp import wire
from paxos_impl.library.tcp.address_book import AddressBook
from paxos_impl.library.tcp.lookup import Lookup
from paxos_impl.library.tcp.stream import Stream
from paxos_impl.library.tcp.wire import BadInput
from paxos_impl.messages import NO_NODE, NOT_LEADER, AnyMessage, Reply, Request
from paxos_impl.process.mailbox import UNREADABLE, by_target
from paxos_impl.process.network import Delivery, random_client_address

DEFAULT_CLUSTER = "paxos"
SILENCE_S = 2.0
"""A connection that has owed an answer for this long is replaced when it is next used."""
_UNATTENDED_S = 0.1
"""After this long without sending, the connections are read first: a node may have answered, or closed one."""
_GREETING_AGE_S = 1.0
"""A greeting that lacks the leader's address is renewed at most this often."""


class _Server:
    """The client's state for one address."""

    def __init__(self, lookup: Lookup) -> None:
        self.lookup = lookup
        self.address = lookup.address
        self.stream: Stream | None = None
        self.is_greeted = False
        self.greeted_s = 0.0
        self.is_greeting_outdated = False
        self.held: list[AnyMessage] = []
        """Requests that wait for the handshake. If it fails, they were certainly not executed."""
        self.owes_answer_since_s: float | None = None
        self.attempts = 0
        self.problem = ""

    def is_silent(self, now_s: float) -> bool:
        return self.owes_answer_since_s is not None and now_s - self.owes_answer_since_s > SILENCE_S


class TcpClientNetwork:
    """Implements ``ClientNetwork``. A server's number is its position in the client's list."""

    def __init__(self, book: AddressBook) -> None:
        self.address = random_client_address()
        self.servers: tuple[int, ...] = ()
        self._book = book
        self._servers: list[_Server] = []
        self._hello = wire.Hello(wire.VERSION, book.cluster, self.address)
        self._server_of_fd: dict[int, int] = {}
        self._deliveries: list[Delivery] = []
        self._poll = select.poll()
        self._sent_s = time.monotonic()
        self._may_be_writing = False
        """If an exception leaves this set, a stream may end in the middle of a frame, and nothing may follow that."""
        self._add_new_servers()

    def trouble(self) -> str:
        return "; ".join(f"{server.address}: {server.problem}" for server in self._servers if server.problem)

    def descriptors(self) -> dict[int, bool]:
        return {server.stream.fd: bool(server.stream.unsent) for server in self._servers if server.stream}

    def send_last(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        for number, requests in by_target(outbox).items():
            server = self._servers[number]
            if server.stream is not None and server.is_greeted and not self._may_be_writing:
                server.stream.send(wire.frame(requests))

    def close(self) -> None:
        for server in self._servers:
            if server.stream is not None:
                server.stream.close()

    def send_all(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        now_s = time.monotonic()
        if now_s - self._sent_s > _UNATTENDED_S:
            self._resume(now_s)
        self._sent_s = now_s
        self._may_be_writing = True
        for number, requests in by_target(outbox).items():
            server = self._servers[number]
            if server.is_silent(now_s):
                self._disconnect(number, "no answer")
            if server.owes_answer_since_s is None:
                server.owes_answer_since_s = now_s
            try:
                if server.stream is not None and server.is_greeted:
                    self._send(server.stream, wire.frame(requests))
                else:
                    server.held += requests
                    self._connect(number)
            except OSError as error:
                self._disconnect(number, error.strerror or str(error))
        self._may_be_writing = False

    def receive(self, timeout_ms: float | None) -> list[Delivery]:
        events = self._poll.poll(0 if self._deliveries else timeout_ms)
        self._may_be_writing = True
        for fd, event in events:
            number = self._server_of_fd[fd]
            try:
                self._serve(number, event)
            except OSError as error:
                self._disconnect(number, error.strerror or str(error))
        self._may_be_writing = False
        deliveries = self._deliveries
        self._deliveries = []
        return deliveries

    def _resume(self, now_s: float) -> None:
        """Catch up with the connections. An old handshake is given up, or it would send commands long abandoned."""
        for number, server in enumerate(self._servers):
            if not server.is_greeted and server.is_silent(now_s):
                self._disconnect(number, "no answer")
        self._deliveries = self.receive(0)

    def _add_new_servers(self) -> None:
        new_lookups = list(self._book.lookups.values())[len(self._servers) :]
        if new_lookups:
            self._servers += map(_Server, new_lookups)
            self.servers = tuple(range(len(self._servers)))

    def _connect(self, number: int) -> None:
        server = self._servers[number]
        if server.stream is not None:
            self._book.note_tried(server.address)  # it is slow to answer
            return
        targets = server.lookup.found
        if not targets:
            raise OSError(server.lookup.problem)
        target = targets[server.attempts % len(targets)]
        server.stream = Stream.dial(target, self._book.credentials, server.address.host)
        self._server_of_fd[server.stream.fd] = number
        self._poll.register(server.stream.fd, select.POLLIN)
        self._send(server.stream, wire.frame(self._hello))

    def _send(self, stream: Stream, data: bytes) -> None:
        stream.send(data)
        if stream.unsent:
            self._poll.modify(stream.fd, select.POLLIN | select.POLLOUT)

    def _serve(self, number: int, event: int) -> None:
        server = self._servers[number]
        stream = server.stream
        assert stream is not None
        if event & select.POLLOUT:
            stream.flush()
        was_established = stream.tls.is_established
        frames = stream.receive() if event != select.POLLOUT else []
        if stream.tls.is_established and not was_established:
            server.owes_answer_since_s = time.monotonic()
        try:
            for frame in frames:
                if server.is_greeted:
                    server.owes_answer_since_s = None
                    self._deliveries.append((number, 0, self._with_own_numbers(server, wire.decode_replies(frame))))
                else:
                    self._greet(number, stream, wire.decode_hello(frame))
        except UNREADABLE as error:
            raise BadInput(f"its answer cannot be decoded; is it a node of this library? ({error})") from error
        if server.is_greeting_outdated:
            self._disconnect(number, "")
        elif event & select.POLLOUT or stream.unsent:
            self._poll.modify(stream.fd, select.POLLIN | (select.POLLOUT if stream.unsent else 0))

    def _greet(self, number: int, stream: Stream, hello: wire.Hello | wire.Refusal) -> None:
        if isinstance(hello, wire.Refusal):
            raise BadInput(f"refused: {hello.reason[:300]!r}")
        server = self._servers[number]
        self._book.note_greeting(server.address, hello)
        self._add_new_servers()
        server.is_greeted = True
        server.greeted_s = time.monotonic()
        server.problem = ""
        stream.frame_bytes_max = wire.FRAME_BYTES_MAX
        held = server.held
        server.held = []
        stream.send(wire.frame(held))

    def _with_own_numbers(self, server: _Server, replies: list[Reply]) -> list[Reply]:
        """A redirect names the leader by its number in the cluster, which may differ from its position here."""
        return [
            replace(reply, leader=self._find_leader(server, reply.leader)) if reply.status == NOT_LEADER else reply
            for reply in replies
        ]

    def _find_leader(self, asked: _Server, node: int) -> int:
        address = self._book.address_of_node.get(node)
        self._add_new_servers()
        for number, server in enumerate(self._servers):
            if server.address == address:
                return number
        if self._book.is_newcomer(node) and time.monotonic() - asked.greeted_s > _GREETING_AGE_S:
            asked.is_greeting_outdated = True
        return NO_NODE

    def _disconnect(self, number: int, problem: str) -> None:
        """Close the connection, and refuse the requests that were never sent."""
        server = self._servers[number]
        if server.stream is not None:
            self._poll.unregister(server.stream.fd)
            del self._server_of_fd[server.stream.fd]
            server.stream.close()
        if not server.is_greeted:
            server.attempts += 1
            server.lookup.refresh()
            self._book.note_tried(server.address)
        self._add_new_servers()
        commands = [request.command for request in server.held if isinstance(request, Request)]
        if commands:
            refusals = [Reply(command.client, command.seq, NOT_LEADER) for command in commands]
            self._deliveries.append((number, 0, refusals))
        server.stream = None
        server.is_greeted = False
        server.is_greeting_outdated = False
        server.held = []
        server.owes_answer_since_s = None
        server.problem = problem
