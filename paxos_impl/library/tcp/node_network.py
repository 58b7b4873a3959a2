"""NodeNetwork: a node's TCP connections to its peers and clients. It implements ``Network``.

Rules
* Two nodes share one connection, which the founder with the lower number makes. A node that has joined later calls all
  earlier ones, so they need not know its address.
* A client may send only requests. Any other input closes that connection, and nothing else.
* Nodes ping each other. A silent connection is closed, because TCP may take minutes to notice a partition's end.
* Frames, buffers and connections are bounded. When a new connection exceeds the limit, the most idle one that is not
  a peer's is closed. If many have not finished their handshake, it is one of those, so strangers lock nobody out.
"""

import resource
import select
import socket
import ssl
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from paxos_impl.library.tcp import wire
from paxos_impl.library.tcp.addresses import Address
from paxos_impl.library.tcp.admission import Admission
from paxos_impl.library.tcp.credentials import Credentials
from paxos_impl.library.tcp.dialer import Dialer
from paxos_impl.library.tcp.stream import Stream
from paxos_impl.library.tcp.wire import BadInput
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_NODE, AnyMessage
from paxos_impl.process.mailbox import UNREADABLE, by_target
from paxos_impl.process.network import Delivery

CONNECTIONS_MAX = 512
TICK_S = 0.1
"""How often connections are made, pinged and checked."""
SILENCE_S = 2.0
"""How long a peer may be silent, how long connecting may take, and how long each step of the handshake."""
SILENCE_TIMEOUTS = 6.5
"""With a long election timeout, those limits are this many timeouts: a round trip over links that take three each."""
PEER_UNSENT_BYTES_MAX = 32 << 20
CLIENT_UNSENT_BYTES_MAX = 4 << 20
"""Messages beyond these limits are dropped. The protocol sends them again."""
_OTHER_DESCRIPTORS = 64
_STRANGERS_SHARE = 1 / 8
_ACCEPTS_AT_ONCE = 32
_PINGS_PER_SILENCE = 4
_SAME_WARNING_S = 10.0
_WARNINGS_MAX = 20
"""At most this many different warnings are printed within ``_SAME_WARNING_S``."""


@dataclass(eq=False, slots=True)
class _Connection:
    stream: Stream
    remote: str
    dialed: int
    """The peer that this node has dialed; ``NO_NODE`` for an accepted connection."""
    heard_s: float
    is_connecting: bool = False
    sender: int = NO_NODE
    """Who is at the other end; ``NO_NODE`` until the handshake is over."""
    incarnation: int = 0
    is_waiting_for_room: bool = False

    @property
    def is_peer(self) -> bool:
        return self.dialed != NO_NODE or 0 <= self.sender < FIRST_CLIENT_ADDRESS


class NodeNetwork:
    """``accepting`` secures the connections that ``listener`` accepts, and ``calling`` those that this node makes."""

    def __init__(
        self,
        listener: socket.socket,
        addresses: list[Address],
        admission: Admission,
        warn: Callable[[str], None],
        accepting: Credentials,
        calling: Credentials,
        election_timeout_s: float = 0.0,
    ) -> None:
        self._least_silence_s = SILENCE_TIMEOUTS * election_timeout_s
        self._listener = listener
        self._admission = admission
        self._warn = warn
        self._accepting = accepting
        self._calling = calling
        node = admission.node
        called = range(node + 1, admission.founders) if node < admission.founders else range(node)
        self._dialers = {peer: Dialer(addresses[peer]) for peer in called}
        self._by_fd: dict[int, _Connection] = {}
        self._by_sender: dict[int, _Connection] = {}
        descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        self._connections_max = min(CONNECTIONS_MAX, descriptors - _OTHER_DESCRIPTORS)
        self._tick_s = self._ping_s = self._warnings_since_s = 0.0
        self._warnings: set[str] = set()
        self._epoll = select.epoll()
        listener.setblocking(False)
        self._epoll.register(listener, select.EPOLLIN)

    def close(self) -> None:
        for connection in list(self._by_fd.values()):
            self._close(connection)
        self._epoll.close()

    def announce_roster(self) -> None:
        """Make the clients reconnect, because only a greeting tells them the addresses, and which cluster this is."""
        for sender, connection in list(self._by_sender.items()):
            if sender >= FIRST_CLIENT_ADDRESS:
                self._close(connection)

    # -- sending ------------------------------------------------------------------------------------------------------

    def send_all(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        encoded_messages = None
        data = b""
        for target, messages in by_target(outbox).items():
            connection = self._by_sender.get(target)
            if connection is None:
                continue
            limit = PEER_UNSENT_BYTES_MAX if target < FIRST_CLIENT_ADDRESS else CLIENT_UNSENT_BYTES_MAX
            if len(connection.stream.unsent) > limit:
                continue
            if messages != encoded_messages:  # a leader sends the same Accept to every peer
                encoded_messages = messages
                data = wire.frame(messages)
            self._send(connection, data)

    def _send(self, connection: _Connection, data: bytes) -> None:
        try:
            connection.stream.send(data)
        except OSError as error:
            self._fail(connection, error)
            return
        if connection.stream.unsent:
            self._watch_for_room(connection)

    def _watch_for_room(self, connection: _Connection) -> None:
        must_wait = bool(connection.stream.unsent)
        if must_wait != connection.is_waiting_for_room:
            connection.is_waiting_for_room = must_wait
            self._epoll.modify(connection.stream.fd, select.EPOLLIN | (select.EPOLLOUT if must_wait else 0))

    # -- receiving ----------------------------------------------------------------------------------------------------

    def receive(self, timeout_ms: float | None) -> list[Delivery]:
        timeout_s = TICK_S if timeout_ms is None or timeout_ms > TICK_S * 1000 else timeout_ms / 1000
        events = self._epoll.poll(timeout_s, len(self._by_fd) + 1)
        now_s = time.monotonic()
        from_peers: list[Delivery] = []
        from_clients: list[Delivery] = []
        has_newcomers = False
        for fd, event in events:
            connection = self._by_fd.get(fd)
            if connection is None:
                has_newcomers |= fd == self._listener.fileno()
                continue
            try:
                if event & select.EPOLLOUT:
                    if connection.is_connecting:
                        connection.is_connecting = False
                        connection.heard_s = now_s
                    connection.stream.flush()
                if event != select.EPOLLOUT:
                    self._read(connection, now_s, from_peers, from_clients)
                if connection.is_waiting_for_room or connection.stream.unsent:
                    self._watch_for_room(connection)
            except OSError as error:
                self._fail(connection, error)
        if has_newcomers:
            self._accept(now_s)
        if now_s >= self._tick_s:
            self._tick(now_s)
        return from_peers + from_clients

    def _read(
        self, connection: _Connection, now_s: float, from_peers: list[Delivery], from_clients: list[Delivery]
    ) -> None:
        was_established = connection.stream.tls.is_established
        frames = connection.stream.receive()
        frame = b""
        try:
            for frame in frames:
                sender = connection.sender
                if sender >= FIRST_CLIENT_ADDRESS:
                    from_clients.append((sender, 0, wire.decode_requests(frame)))
                elif sender != NO_NODE:
                    from_peers.append((sender, connection.incarnation, wire.decode_messages(frame)))
                else:
                    self._greet(connection, wire.decode_hello(frame))
        except UNREADABLE as error:
            with suppress(*UNREADABLE):  # the side that has called refuses after this one's handshake is over
                self._raise_if_refusal(connection, wire.decode_hello(frame))
            raise BadInput(f"a frame cannot be decoded ({str(error)[:100]!r})") from error
        # A handshake gets no more time for trickling bytes.
        if connection.sender != NO_NODE or connection.stream.tls.is_established != was_established:
            connection.heard_s = now_s

    def _raise_if_refusal(self, connection: _Connection, answer: wire.Hello | wire.Refusal) -> None:
        if isinstance(answer, wire.Refusal):
            if connection.is_peer:
                peer = connection.sender if connection.dialed == NO_NODE else connection.dialed
                self._admission.on_refusal(peer, answer)
            raise BadInput(f"it refuses this node: {answer.reason[:300]!r}")

    def _greet(self, connection: _Connection, hello: wire.Hello | wire.Refusal) -> None:
        """Finish the handshake. Raises BadInput."""
        self._raise_if_refusal(connection, hello)
        assert isinstance(hello, wire.Hello)
        is_accepted = connection.dialed == NO_NODE
        problem = self._admission.problem_with(hello)
        if problem is None and not is_accepted and hello.sender != connection.dialed:
            problem = f"node {connection.dialed} should be at this address, but node {hello.sender} is"
        if problem is not None:
            connection.stream.send(wire.frame(wire.Refusal(problem, self._admission.hello_for(hello.sender))))
            raise BadInput(problem)
        if is_accepted:
            connection.stream.send(wire.frame(self._admission.hello_for(hello.sender)))
        if hello.sender in self._by_sender:
            self._close(self._by_sender[hello.sender])
        self._by_sender[hello.sender] = connection
        connection.sender = hello.sender
        connection.incarnation = hello.incarnation
        connection.stream.frame_bytes_max = wire.FRAME_BYTES_MAX if connection.is_peer else wire.REQUEST_BYTES_MAX
        if not is_accepted:
            connection.stream.send(wire.frame([]))  # the other side has heard nothing for a round trip

    # -- opening and closing connections ------------------------------------------------------------------------------

    def _accept(self, now_s: float) -> None:
        for _ in range(_ACCEPTS_AT_ONCE):
            try:
                sock, (host, *_) = self._listener.accept()
            except OSError:
                return
            if len(self._by_fd) >= self._connections_max:
                self._close_most_idle()
            try:
                self._add(_Connection(Stream(sock, self._accepting), host, NO_NODE, now_s))
            except OSError:
                sock.close()

    def _close_most_idle(self) -> None:
        others = [connection for connection in self._by_fd.values() if not connection.is_peer]
        strangers = [connection for connection in others if connection.sender == NO_NODE]
        if len(strangers) > self._connections_max * _STRANGERS_SHARE:
            others = strangers
        if others:
            self._close(min(others, key=lambda connection: connection.heard_s))
            self._warn_once(f"closed an idle connection, because the limit is {self._connections_max}")

    def _add(self, connection: _Connection) -> None:
        self._epoll.register(connection.stream.fd, select.EPOLLIN)
        self._by_fd[connection.stream.fd] = connection

    def _tick(self, now_s: float) -> None:
        self._tick_s = now_s + TICK_S
        is_ping_due = now_s >= self._ping_s
        if is_ping_due:
            self._ping_s = now_s + SILENCE_S / _PINGS_PER_SILENCE
        for connection in list(self._by_fd.values()):
            if connection.sender >= FIRST_CLIENT_ADDRESS:
                continue
            if now_s - connection.heard_s > max(SILENCE_S, self._least_silence_s):
                self._close(connection)
            elif is_ping_due and connection.sender != NO_NODE and not connection.stream.unsent:
                self._send(connection, wire.frame([self._admission.position()]))
        for peer, dialer in self._dialers.items():
            if not dialer.is_connected:
                self._dial(peer, dialer, now_s)

    def _dial(self, peer: int, dialer: Dialer, now_s: float) -> None:
        target = dialer.next_target()
        if target is None:
            if dialer.has_failed_to_resolve():
                self._warn_once(f"cannot look up the name {dialer.address.host}")
            return
        with suppress(OSError):
            stream = Stream.dial(target, self._calling, dialer.address.host)
            connection = _Connection(stream, str(dialer.address), peer, now_s, is_connecting=True)
            self._add(connection)
            dialer.is_connected = True
            self._send(connection, wire.frame(self._admission.hello_for(peer)))

    def _fail(self, connection: _Connection, error: OSError) -> None:
        if isinstance(error, BadInput | ssl.SSLError):
            self._warn_once(f"closed the connection with {connection.remote}: {error}")
        self._close(connection)

    def _close(self, connection: _Connection) -> None:
        if self._by_fd.get(connection.stream.fd) is not connection:
            return
        del self._by_fd[connection.stream.fd]
        self._epoll.unregister(connection.stream.fd)
        connection.stream.close()
        self._by_sender.pop(connection.sender, None)
        if connection.dialed != NO_NODE:
            self._dialers[connection.dialed].is_connected = False

    def _warn_once(self, text: str) -> None:
        now_s = time.monotonic()
        if now_s - self._warnings_since_s > _SAME_WARNING_S:
            self._warnings_since_s = now_s
            self._warnings.clear()
        if text not in self._warnings and len(self._warnings) < _WARNINGS_MAX:
            self._warnings.add(text)
            self._warn(text)
