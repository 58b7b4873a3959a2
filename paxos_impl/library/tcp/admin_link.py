"""TcpLink: an operator's connection to a node on TCP."""

import select
from collections.abc import Callable
from typing import Any

from paxos_impl.library.admin.link import Link
from paxos_impl.library.tcp import wire
from paxos_impl.library.tcp.addresses import Address, Resolved
from paxos_impl.library.tcp.credentials import Credentials
from paxos_impl.library.tcp.stream import Stream
from paxos_impl.library.tcp.wire import BadInput
from paxos_impl.messages import AnyMessage
from paxos_impl.process.mailbox import UNREADABLE
from paxos_impl.process.network import random_client_address


class TcpLink(Link):
    """``hello`` is the node's greeting."""

    def __init__(self, address: Address, cluster: str, credentials: Credentials, until_s: float) -> None:
        own = wire.Hello(wire.VERSION, cluster, random_client_address())
        super().__init__(own.sender, until_s)
        targets = address.resolve()
        for target in targets:
            try:
                self._connect(target, credentials, address.host, own)
                return
            except OSError as error:
                if target is targets[-1] or isinstance(error, BadInput):
                    raise

    def close(self) -> None:
        self._stream.close()

    def _connect(self, target: Resolved, credentials: Credentials, host: str, own: wire.Hello) -> None:
        self._stream = Stream.dial(target, credentials, host)
        try:
            self.hello = self._greet(own)
        except BaseException:
            self.close()
            raise
        self._stream.frame_bytes_max = wire.FRAME_BYTES_MAX

    def _greet(self, own: wire.Hello) -> wire.Hello:
        self._stream.send(wire.frame(own))
        for left_s in self._waits():
            for answer in self._read(left_s, wire.decode_hello):
                if isinstance(answer, wire.Hello):
                    return answer
                raise BadInput(f"refused: {answer.reason[:300]!r}")
        raise TimeoutError("no answer")

    def _send(self, request: AnyMessage) -> None:
        self._stream.send(wire.frame([request]))

    def _receive(self, timeout_s: float) -> list[AnyMessage]:
        return [message for messages in self._read(timeout_s, wire.decode_messages) for message in messages]

    def _read(self, timeout_s: float, decode: Callable[[bytes], Any]) -> list[Any]:
        stream = self._stream
        poll = select.poll()
        poll.register(stream.fd, select.POLLIN | (select.POLLOUT if stream.unsent else 0))
        for _, event in poll.poll(timeout_s * 1000):
            if event & select.POLLOUT:
                stream.flush()
            try:
                return [decode(frame) for frame in stream.receive()]
            except UNREADABLE as error:
                raise BadInput(f"its answer cannot be decoded; is it a node of this library? ({error})") from error
        return []
