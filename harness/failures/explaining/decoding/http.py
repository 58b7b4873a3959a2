"""Takes the bodies out of one direction of an HTTP/1 or HTTP/2 connection."""

import re
from collections import deque
from http import HTTPStatus
from typing import NamedTuple, Protocol

import h11
import hpack
from hyperframe.exceptions import HyperframeError
from hyperframe.frame import ContinuationFrame, DataFrame, Frame, HeadersFrame

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
FRAME_HEADER_BYTES = 9
MAX_BUFFERED_BYTES = 1 << 20
_REQUEST_LINE = re.compile(rb"[A-Z]{3,7} \S+ HTTP/1\.[01]\r\n")
_STATUS_LINE = re.compile(rb"HTTP/1\.[01] \d{3}")
_STATUS_START = b"HTTP/1."
_SETTINGS_FRAME = re.compile(rb"\x00\x00.\x04\x00\x00\x00\x00\x00", re.DOTALL)
_SHOWN_HEADERS = (":method", ":path", ":status")
_ERROR_HEADERS = ("grpc-status", "grpc-message")
"""Other headers are never shown, because they may hold credentials."""


class Call(NamedTuple):
    """What one send holds of one request or response."""

    stream: int
    """The same for its parts in other sends."""
    heading: str
    """Such as ``POST /append`` or ``200``. Empty if an earlier send had it."""
    body: bytes


class _Calls:
    """The calls in one send."""

    def __init__(self) -> None:
        self._headings: dict[int, list[str]] = {}
        self._bodies: dict[int, bytes] = {}

    def add(self, stream: int, heading: str = "", body: bytes = b"") -> None:
        if heading or body:
            self._headings.setdefault(stream, []).extend([heading] if heading else [])
            self._bodies[stream] = self._bodies.get(stream, b"") + body

    @property
    def calls(self) -> list[Call]:
        return [Call(stream, " ".join(words), self._bodies[stream]) for stream, words in self._headings.items()]


class NotHttp(Exception):
    """The rest of this direction cannot be read as HTTP."""


class HttpReader(Protocol):
    def feed(self, data: bytes) -> list[Call]:
        """Takes the bytes of the next send. Raises NotHttp."""


def reader_for(first: bytes, methods: deque[bytes] | None = None) -> HttpReader | None:
    """``first``: the first bytes in that direction.

    ``methods``: both directions of a connection share it. It holds the methods of the requests that await a reply.
    """
    if first.startswith(PREFACE) or _SETTINGS_FRAME.match(first):
        return _Http2Reader()
    if _REQUEST_LINE.match(first) or _STATUS_LINE.match(first):
        return _Http1Reader(deque() if methods is None else methods, reads_requests=not _STATUS_LINE.match(first))
    return None


class _Http1Reader:
    """h11 plays the receiver. It sees only one direction, so each message gets a connection of its own.

    A reply to HEAD announces a body, but has none. If the request was not seen, the next status line shows that.
    """

    def __init__(self, methods: deque[bytes], *, reads_requests: bool) -> None:
        self._methods = methods
        self._reads_requests = reads_requests
        self._connection = self._connect()
        self._stream = 0
        """It counts the messages."""
        self._may_lack_body = False
        self._is_tunnel = False
        """Whether the connection has switched to another protocol, whose bytes are passed on."""

    def _connect(self) -> h11.Connection:
        if self._reads_requests:
            return h11.Connection(h11.SERVER)
        connection = h11.Connection(h11.CLIENT)
        connection.send(h11.Request(method="GET", target="/", headers=[("Host", "peer"), ("Upgrade", "any")]))
        connection.send(h11.EndOfMessage())
        return connection

    def feed(self, data: bytes) -> list[Call]:
        if self._is_tunnel:
            return [Call(self._stream, "", data)]
        try:
            return self._read(data)
        except h11.ProtocolError as error:
            raise NotHttp from error

    def _read(self, data: bytes) -> list[Call]:
        found = _Calls()
        self._receive(data)
        while not self._is_tunnel and (event := self._next_event()) is not h11.NEED_DATA:
            if isinstance(event, h11.Request):
                self._methods.append(event.method)
                found.add(self._stream, f"{event.method.decode()} {_without_query(event.target.decode('latin-1'))}")
            elif isinstance(event, h11.Response | h11.InformationalResponse):
                found.add(self._stream, str(event.status_code))
                self._begin_reply(event.status_code)
            elif isinstance(event, h11.Data):
                found.add(self._stream, body=bytes(event.data))
            elif isinstance(event, h11.EndOfMessage):
                self._end_message()
            else:
                raise NotHttp
        if self._is_tunnel:
            found.add(self._stream, body=self._unread())
        return found.calls

    def _begin_reply(self, status: int) -> None:
        if status < HTTPStatus.OK:
            self._is_tunnel = status == HTTPStatus.SWITCHING_PROTOCOLS
            return
        method = self._methods.popleft() if self._methods else None
        self._may_lack_body = method is None
        self._is_tunnel = method == b"CONNECT" and status < HTTPStatus.MULTIPLE_CHOICES
        if method == b"HEAD":
            self._end_message()

    def _next_event(self) -> object:
        if self._may_lack_body:
            unread = self._unread()
            if _STATUS_START.startswith(unread):
                return h11.NEED_DATA
            self._may_lack_body = False
            if unread.startswith(_STATUS_START):
                self._end_message()
        return self._connection.next_event()

    def _end_message(self) -> None:
        self._stream += 1
        unread = self._unread()
        self._connection = self._connect()
        self._receive(unread)

    def _unread(self) -> bytes:
        data, _ = self._connection.trailing_data
        return data

    def _receive(self, data: bytes) -> None:
        if data:  # to h11, no bytes mean the end of the connection
            self._connection.receive_data(data)


class _Http2Reader:
    def __init__(self) -> None:
        self._buffer = b""
        self._header_block = b""
        self._headers = hpack.Decoder()
        self._headers.max_allowed_table_size = MAX_BUFFERED_BYTES  # the other direction may have raised the limit

    def feed(self, data: bytes) -> list[Call]:
        self._buffer = (self._buffer + data).removeprefix(PREFACE)
        found = _Calls()
        try:
            while frame := self._next_frame():
                if isinstance(frame, DataFrame):
                    found.add(frame.stream_id, body=bytes(frame.data))
                elif isinstance(frame, HeadersFrame | ContinuationFrame):
                    found.add(frame.stream_id, " ".join(self._read_headers(frame)))
        except (HyperframeError, hpack.HPACKError, ValueError) as error:
            raise NotHttp from error
        return found.calls

    def _next_frame(self) -> Frame | None:
        if len(self._buffer) < FRAME_HEADER_BYTES:
            return None
        frame, length = Frame.parse_frame_header(memoryview(self._buffer[:FRAME_HEADER_BYTES]))
        end = FRAME_HEADER_BYTES + length
        if length + len(self._header_block) > MAX_BUFFERED_BYTES:
            raise NotHttp
        if len(self._buffer) < end:
            return None
        frame.parse_body(memoryview(self._buffer[FRAME_HEADER_BYTES:end]))
        self._buffer = self._buffer[end:]
        return frame

    def _read_headers(self, frame: HeadersFrame | ContinuationFrame) -> list[str]:
        self._header_block += frame.data
        if "END_HEADERS" not in frame.flags:
            return []
        headers = {str(name): str(value) for name, value in self._headers.decode(self._header_block)}
        self._header_block = b""
        words = [_without_query(headers[name]) for name in _SHOWN_HEADERS if name in headers]
        if headers.get("grpc-status", "0") != "0":
            words += [f"{name}={headers[name]}" for name in _ERROR_HEADERS if name in headers]
        return words


def _without_query(target: str) -> str:
    return target.partition("?")[0]
