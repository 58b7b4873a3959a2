"""Finds the requests in the bytes that a client sends on one connection.

The protocol is recognized by the first bytes, never by the port. Logins and other commands that only set up a
connection are not requests, so a step keeps its name after a reconnect, and no password is ever read.
"""

import hashlib
import re
from collections.abc import Iterator
from urllib.parse import urlsplit

import h11

from harness.programs.servers.applications import mysql, tls
from harness.programs.servers.applications.reader import UNREADABLE, Command, Reader
from harness.programs.servers.applications.sql import statements_in

MAX_SUBJECT_BYTES = 1000
_POSTGRES_START = re.compile(rb"\0\0..\0\x03\0.", re.DOTALL)
_POSTGRES_ENCRYPTION = (b"\0\0\0\x08\x04\xd2\x16\x2f", b"\0\0\0\x08\x04\xd2\x16\x30")
_REDIS_START = re.compile(rb"\*\d+\r\n")
_HTTP_START = re.compile(rb"[A-Z]+ \S+ HTTP/1\.")
_HTTP_INTERIM = re.compile(rb"HTTP/1\.\d 10[023].*?(?P<end>\r\n\r\n|\Z)", re.DOTALL)
_HTTP_STATUS_BYTES = len("HTTP/1.1 200")


class RequestReader:
    def __init__(self) -> None:
        self._reader: Reader | None = None

    @property
    def is_encrypted(self) -> bool:
        return isinstance(self._reader, tls.Tls)

    def feed(self, data: bytes) -> list[Command]:
        """The commands that these bytes complete. With TLS or an unknown protocol, each send is ``UNREADABLE``."""
        if self._reader is None:
            login = mysql.LOGIN.match(data)
            if login and mysql.uses_tls(login):
                data = data[mysql.TLS_REQUEST_BYTES :]
            if not data or data in _POSTGRES_ENCRYPTION:  # the next bytes show whether the server has agreed
                return []
            self._reader = self._reader_for(data)
        try:
            return list(self._reader.feed(data))
        except ValueError, h11.ProtocolError:
            self._reader = Reader()
            return [UNREADABLE]

    def is_reply(self, data: bytes) -> bool:
        """See ``Reader.is_reply``."""
        return self._reader is None or self._reader.is_reply(data)

    def _reader_for(self, start: bytes) -> Reader:
        if _POSTGRES_START.match(start):
            return _Postgres()
        if _REDIS_START.match(start):
            return _Redis()
        if _HTTP_START.match(start):
            return _Http()
        if (login := mysql.LOGIN.match(start)) and not mysql.is_compressed(login):
            return mysql.MySql()
        if start.startswith(tls.HANDSHAKE_STARTS):
            return tls.Tls()
        return Reader()


class _Http(Reader):
    def __init__(self) -> None:
        self._connection = h11.Connection(h11.SERVER)
        self._response: bytes | None = None
        """The start of the awaited response, until its status is known."""

    def is_reply(self, data: bytes) -> bool:
        if self._response is None:
            return True
        self._response += data
        while (interim := _HTTP_INTERIM.match(self._response)) and interim["end"]:
            self._response = self._response[interim.end() :]
        if interim or len(self._response) < _HTTP_STATUS_BYTES:
            return False
        self._response = None
        return True

    def feed(self, data: bytes) -> Iterator[Command]:
        self._connection.receive_data(data)
        while (event := self._connection.next_event()) not in (h11.NEED_DATA, h11.PAUSED):
            if isinstance(event, h11.Request):
                self._response = b""
                path = urlsplit(event.target.decode()).path
                yield Command(event.method.decode(), path[:MAX_SUBJECT_BYTES])
            elif isinstance(event, h11.EndOfMessage):  # h11 would wait for the response
                rest, _ = self._connection.trailing_data
                self._connection = h11.Connection(h11.SERVER)
                if rest:
                    self._connection.receive_data(rest)


class _Postgres(Reader):
    """A message is a type byte, a length that counts itself, and a body. The first message has no type."""

    _FINAL = frozenset("EZ")
    """An error, and ReadyForQuery."""

    def __init__(self) -> None:
        self._has_request = False
        """Whether the client has sent a part of a request since its last Query or Sync."""
        self._has_executed = False
        """Whether its latest statement came by Execute, and not by Query."""
        self._unanswered_set_ups = 0
        """Each of these gets a ReadyForQuery too, which is no reply to a request that was sent along."""
        self._buffer = bytearray(b" ")
        self._prepared: dict[bytes, list[Command]] = {}
        self._portals: dict[bytes, list[Command]] = {}
        self._answer_header = b""
        self._answer_bytes_left = 0

    def is_reply(self, data: bytes) -> bool:
        return sum(map(self._ends_request, self._answer_kinds(data))) > 0

    def _ends_request(self, kind: str) -> bool:
        if kind == "Z" and self._unanswered_set_ups:
            self._unanswered_set_ups -= 1
            return False
        return kind in self._FINAL and not self._unanswered_set_ups

    def _count_set_up(self, kind: str, commands: list[Command]) -> None:
        if commands or (kind in "cf" and self._has_executed):  # the end of a COPY, whose Sync follows
            self._has_request = True
        if kind in "EQ":
            self._has_executed = kind == "E"
        if kind in "SQF":  # Sync, Query or FunctionCall
            self._unanswered_set_ups += not self._has_request
            self._has_request = False

    def _answer_kinds(self, data: bytes) -> Iterator[str]:
        """The types of the server's messages that begin in these bytes."""
        position = self._answer_bytes_left
        while position < len(data):
            if not self._answer_header:
                yield chr(data[position])
            part = data[position : position + 5 - len(self._answer_header)]
            self._answer_header += part
            position += len(part)
            if len(self._answer_header) == 5:
                position += max(0, int.from_bytes(self._answer_header[1:]) - 4)
                self._answer_header = b""
        self._answer_bytes_left = position - len(data)

    def feed(self, data: bytes) -> Iterator[Command]:
        buffer = self._buffer
        buffer += data
        while len(buffer) >= 5 and len(buffer) > (length := int.from_bytes(buffer[1:5])):
            if length < 4:
                raise ValueError("the length is too small")
            kind = chr(buffer[0])
            body = bytes(buffer[5 : length + 1])
            del buffer[: length + 1]
            commands = self._commands(kind, body)
            self._count_set_up(kind, commands)
            yield from commands

    def _commands(self, kind: str, body: bytes) -> list[Command]:
        first, _, rest = body.partition(b"\0")
        second, _, _ = rest.partition(b"\0")
        match kind:
            case "Q":  # Query
                return _sql_commands(first)
            case "P":  # Parse
                self._prepared[first] = _sql_commands(second)
            case "B":  # Bind
                self._portals[first] = self._prepared.get(second, [Command("EXECUTE")])
            case "E":  # Execute
                return self._portals.pop(first, [Command("FETCH")])
        return []


def _sql_commands(text: bytes) -> list[Command]:
    return [Command(verb, table) for verb, table in statements_in(text.decode(errors="replace"))]


class _Redis(Reader):
    """A command is the line ``*COUNT``, and then for each word the line ``$LENGTH`` and a line with its bytes."""

    _SET_UP = frozenset({"AUTH", "HELLO", "CLIENT", "SELECT", "PING", "INFO", "COMMAND", "SCRIPT", "QUIT", "READONLY"})
    _WITHOUT_KEY = frozenset({"ECHO", "MIGRATE", "XREAD", "XREADGROUP"})

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._words: list[bytes] = []
        self._words_left = 0

    def feed(self, data: bytes) -> Iterator[Command]:
        buffer = self._buffer
        buffer += data
        while (line_end := buffer.find(b"\r\n")) >= 0:
            number = int(buffer[1:line_end])
            start = line_end + 2
            if number < 0 or not buffer.startswith(b"$" if self._words_left else b"*"):
                raise ValueError("not a command")
            if not self._words_left:
                self._words = []
                self._words_left = number
                del buffer[:start]
                continue
            if len(buffer) < start + number + 2:
                return
            if len(self._words) < 2:
                self._words.append(bytes(buffer[start : start + number]))
            del buffer[: start + number + 2]
            self._words_left -= 1
            if not self._words_left:
                yield from self._named(*self._words)

    def _named(self, command: bytes, key: bytes = b"") -> Iterator[Command]:
        if not re.fullmatch(rb"[\w.-]{1,40}", command):
            raise ValueError("not a command")
        verb = command.decode().upper()
        if verb.startswith("EVAL"):  # a client may send the script once, and then its hash
            digest = bytes.fromhex(key.decode()) if "SHA" in verb else hashlib.sha1(key, usedforsecurity=False).digest()
            yield Command(f"EVAL {digest[:3].hex()}")
        elif verb in self._WITHOUT_KEY:
            yield Command(verb)
        elif verb not in self._SET_UP:
            yield Command(verb, key[:MAX_SUBJECT_BYTES].decode(errors="replace"))
