"""Takes the bodies out of one direction of an HTTP/1 or HTTP/2 connection."""

import re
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
_SETTINGS_FRAME = re.compile(rb"\x00\x00.\x04\x00\x00\x00\x00\x00", re.DOTALL)
_SHOWN_HEADERS = (":method", ":path", ":status")
_ERROR_HEADERS = ("grpc-status", "grpc-message")
"""Other headers are never shown, because they may hold credentials."""


class Unwrapped(NamedTuple):
    heading: str
    """Such as ``POST /append`` or ``200``."""
    body: bytes


class NotHttp(Exception):
    """The rest of this direction cannot be read as HTTP."""


class HttpReader(Protocol):
    def feed(self, data: bytes) -> Unwrapped:
        """Takes the bytes of the next send. Raises NotHttp."""


def reader_for(first: bytes) -> HttpReader | None:
    """``first``: the first bytes in that direction."""
    if first.startswith(PREFACE) or _SETTINGS_FRAME.match(first):
        return _Http2Reader()
    if _REQUEST_LINE.match(first) or _STATUS_LINE.match(first):
        return _Http1Reader(reads_requests=not _STATUS_LINE.match(first))
    return None


class _Http1Reader:
    """h11 plays the receiver. It sees only one direction, so each message gets a connection of its own."""

    def __init__(self, *, reads_requests: bool) -> None:
        self._reads_requests = reads_requests
        self._connection = self._connect()

    def _connect(self) -> h11.Connection:
        if self._reads_requests:
            return h11.Connection(h11.SERVER)
        connection = h11.Connection(h11.CLIENT)
        connection.send(h11.Request(method="GET", target="/", headers=[("Host", "peer")]))
        connection.send(h11.EndOfMessage())
        return connection

    def feed(self, data: bytes) -> Unwrapped:
        try:
            return self._read(data)
        except h11.ProtocolError as error:
            raise NotHttp from error

    def _read(self, data: bytes) -> Unwrapped:
        headings = []
        bodies = []
        self._receive(data)
        while (event := self._connection.next_event()) is not h11.NEED_DATA:
            if isinstance(event, h11.Request):
                headings.append(f"{event.method.decode()} {_without_query(event.target.decode('latin-1'))}")
            elif isinstance(event, h11.Response | h11.InformationalResponse):
                headings.append(str(event.status_code))
            elif isinstance(event, h11.Data):
                bodies.append(bytes(event.data))
            elif isinstance(event, h11.EndOfMessage):
                rest, _ = self._connection.trailing_data
                self._connection = self._connect()
                self._receive(rest)
            else:
                raise NotHttp
        return Unwrapped(" ".join(headings), b"".join(bodies))

    def _receive(self, data: bytes) -> None:
        if data:  # to h11, no bytes mean the end of the connection
            self._connection.receive_data(data)


class _Http2Reader:
    def __init__(self) -> None:
        self._buffer = b""
        self._header_block = b""
        self._headers = hpack.Decoder()
        self._headers.max_allowed_table_size = MAX_BUFFERED_BYTES  # the other direction may have raised the limit

    def feed(self, data: bytes) -> Unwrapped:
        self._buffer = (self._buffer + data).removeprefix(PREFACE)
        headings = []
        bodies = []
        try:
            while frame := self._next_frame():
                if isinstance(frame, DataFrame):
                    bodies.append(bytes(frame.data))
                elif isinstance(frame, HeadersFrame | ContinuationFrame):
                    headings += self._read_headers(frame)
        except (HyperframeError, hpack.HPACKError, ValueError) as error:
            raise NotHttp from error
        return Unwrapped(" ".join(headings), b"".join(bodies))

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
