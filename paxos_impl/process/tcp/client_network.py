"""A client's TCP connections to the nodes of a cluster."""

import select
import time
from collections.abc import Iterable, Sequence
from ssl import SSLContext

from msgspec.structs import replace

from paxos_impl.messages import NO_NODE, NOT_LEADER, AnyMessage, Reply, Request
from paxos_impl.process.client import TIMEOUT_S, Client, random_client_address
from paxos_impl.process.mailbox import UNREADABLE
from paxos_impl.process.network import Delivery
from paxos_impl.process.tcp import wire
from paxos_impl.process.tcp.addresses import Address, parse_addresses
from paxos_impl.process.tcp.stream import BadInput, Stream

DEFAULT_CLUSTER = "paxos"
SILENCE_S = 2.0
"""A connection that has owed an answer for this long is replaced when it is next used."""


def connect(
    addresses: str | Iterable[str],
    *,
    cluster: str = DEFAULT_CLUSTER,
    ssl: SSLContext | None = None,
    timeout_s: float = TIMEOUT_S,
) -> Client:
    """Return a client of the nodes at these addresses, each ``HOST:PORT``. List all nodes, in any order.

    It connects when it needs to. ``timeout_s`` limits each of its commands. Raises SetupError.
    """
    return Client(TcpClientNetwork(parse_addresses(addresses), cluster, ssl), timeout_s)


class _Server:
    """The client's state for one address."""

    def __init__(self, address: Address) -> None:
        self.address = address
        self.stream: Stream | None = None
        self.is_greeted = False
        self.held: list[AnyMessage] = []
        """Requests that wait for the handshake. If it fails, they were certainly not executed."""
        self.owes_answer_since_s: float | None = None
        self.attempts = 0
        self.problem = ""


class TcpClientNetwork:
    """Implements ``ClientNetwork``. A server's number is its position in the client's list."""

    def __init__(self, addresses: list[Address], cluster: str, ssl: SSLContext | None) -> None:
        self.address = random_client_address()
        self.servers = tuple(range(len(addresses)))
        self._servers = [_Server(address) for address in addresses]
        self._hello = wire.Hello(wire.VERSION, cluster, self.address)
        self._ssl = ssl
        self._members = ""
        self._server_of_node: dict[int, int] = {}
        self._server_of_fd: dict[int, int] = {}
        self._refusals: list[Delivery] = []
        self._poll = select.poll()

    def trouble(self) -> str:
        return "; ".join(f"{server.address}: {server.problem}" for server in self._servers if server.problem)

    def close(self) -> None:
        for number in self.servers:
            self._disconnect(number, "")

    def send_all(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        now_s = time.monotonic()
        for number, requests in wire.by_target(outbox).items():
            server = self._servers[number]
            if server.owes_answer_since_s is not None and now_s - server.owes_answer_since_s > SILENCE_S:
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

    def receive(self, timeout_ms: float | None) -> list[Delivery]:
        deliveries: list[Delivery] = []
        for fd, event in self._poll.poll(0 if self._refusals else timeout_ms):
            number = self._server_of_fd[fd]
            try:
                self._serve(number, event, deliveries)
            except OSError as error:
                self._disconnect(number, error.strerror or str(error))
        if self._refusals:
            deliveries += self._refusals
            self._refusals = []
        return deliveries

    def _connect(self, number: int) -> None:
        server = self._servers[number]
        if server.stream is not None:
            return
        targets = server.address.resolve()
        target = targets[server.attempts % len(targets)]
        server.stream = Stream.dial(target, self._ssl, server.address.host)
        self._server_of_fd[server.stream.fd] = number
        self._poll.register(server.stream.fd, select.POLLIN)
        self._send(server.stream, wire.frame(self._hello))

    def _send(self, stream: Stream, data: bytes) -> None:
        stream.send(data)
        if stream.unsent:
            self._poll.modify(stream.fd, select.POLLIN | select.POLLOUT)

    def _serve(self, number: int, event: int, deliveries: list[Delivery]) -> None:
        server = self._servers[number]
        stream = server.stream
        assert stream is not None
        if event & select.POLLOUT:
            stream.flush()
        frames = stream.receive() if event != select.POLLOUT else []
        try:
            for frame in frames:
                if server.is_greeted:
                    server.owes_answer_since_s = None
                    deliveries.append((number, 0, self._with_own_numbers(wire.decode_replies(frame))))
                else:
                    self._greet(number, stream, wire.decode_hello(frame))
        except UNREADABLE as error:
            raise BadInput(f"its answer cannot be decoded; is it a node of this library? ({error})") from error
        if event & select.POLLOUT or stream.unsent:
            self._poll.modify(stream.fd, select.POLLIN | (select.POLLOUT if stream.unsent else 0))

    def _greet(self, number: int, stream: Stream, hello: wire.Hello | wire.Refusal) -> None:
        if isinstance(hello, wire.Refusal):
            raise BadInput(f"refused: {hello.reason[:300]!r}")
        self._members = self._members or hello.members
        if hello.members != self._members:
            raise BadInput("it belongs to another cluster than the node that answered first")
        server = self._servers[number]
        server.is_greeted = True
        server.problem = ""
        self._server_of_node[hello.sender] = number
        stream.frame_bytes_max = wire.FRAME_BYTES_MAX
        held = server.held
        server.held = []
        stream.send(wire.frame(held))

    def _with_own_numbers(self, replies: list[Reply]) -> list[Reply]:
        """A redirect names the leader by its number in the cluster, which may differ from its position here."""
        return [
            replace(reply, leader=self._server_of_node.get(reply.leader, NO_NODE))
            if reply.status == NOT_LEADER
            else reply
            for reply in replies
        ]

    def _disconnect(self, number: int, problem: str) -> None:
        """Close the connection, and refuse the requests that were never sent."""
        server = self._servers[number]
        if server.stream is not None:
            self._poll.unregister(server.stream.fd)
            del self._server_of_fd[server.stream.fd]
            server.stream.close()
        if not server.is_greeted:
            server.attempts += 1
        commands = [request.command for request in server.held if isinstance(request, Request)]
        if commands:
            self._refusals.append((number, 0, [Reply(command.client, command.seq, NOT_LEADER) for command in commands]))
        server.stream = None
        server.is_greeted = False
        server.held = []
        server.owes_answer_since_s = None
        server.problem = problem
