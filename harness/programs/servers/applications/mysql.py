"""Reads the requests to MySQL and MariaDB.

A packet is a length of three bytes, a sequence number and a body. A command has the number 0, which no part of a login has.
"""

import re
from collections import deque
from collections.abc import Iterator

from harness.programs.servers.applications.reader import Command, Reader
from harness.programs.servers.applications.sql import MYSQL, statements_in

LOGIN = re.compile(rb"..\0\x01(?P<capabilities>.{4}).{5}\0{19}", re.DOTALL)
"""With TLS, the handshake follows after ``TLS_REQUEST_BYTES``."""
TLS_REQUEST_BYTES = 36
_USES_TLS = 1 << 11
_COMPRESSES = 1 << 5 | 1 << 26
_QUERY, _PREPARE, _EXECUTE, _CLOSE, _FETCH, _BULK_EXECUTE = b"\x03", b"\x16", b"\x17", b"\x19", b"\x1c", b"\xfa"
_LAST_PREPARED = b"\xff" * 4
_NO_ATTRIBUTES = b"\0\x01"
_LOCAL_FILE = re.compile(r"\bLOCAL\s+INFILE\b", re.IGNORECASE)
_HEADER_BYTES = 4
_PREPARED = re.compile(rb"[\x0c\x0d]\0\0\x01\0(?P<id>.{4})|..\0\x01\xff..#", re.DOTALL)
"""The start of the answer to a ``_PREPARE``: the statement's id, or an error."""
_PREPARED_BYTES = 9


def uses_tls(login: re.Match[bytes]) -> bool:
    return bool(int.from_bytes(login["capabilities"], "little") & _USES_TLS)


def is_compressed(login: re.Match[bytes]) -> bool:
    return bool(int.from_bytes(login["capabilities"], "little") & _COMPRESSES)


class MySql(Reader):
    def __init__(self) -> None:
        self._buffer = bytearray()
        self._prepared: dict[bytes, list[Command]] = {}
        self._awaiting_ids: deque[list[Command]] = deque()
        self._answer = b""
        self._is_uploading = False

    def feed(self, data: bytes) -> Iterator[Command]:
        buffer = self._buffer
        buffer += data
        while len(buffer) >= (end := _HEADER_BYTES + int.from_bytes(buffer[:3], "little")):
            number = buffer[3]
            body = bytes(buffer[_HEADER_BYTES:end])
            del buffer[:end]
            if self._is_uploading:  # an empty packet ends the file
                self._is_uploading = bool(body)
            elif number == 0:
                yield from self._commands(body[:1], body[1:])

    def _commands(self, kind: bytes, body: bytes) -> list[Command]:
        if kind == _QUERY:
            if body[1:2] == b"\x01" and not body.startswith(_NO_ATTRIBUTES):  # their values precede the statement
                return [Command("SQL")]
            text = body.removeprefix(_NO_ATTRIBUTES).decode(errors="replace")
            commands = self._named(text)
            self._is_uploading = commands == [Command("LOAD")] and bool(_LOCAL_FILE.search(text))
            return commands
        if kind == _PREPARE:
            self._prepared[_LAST_PREPARED] = self._named(body.decode(errors="replace"))
            self._awaiting_ids.append(self._prepared[_LAST_PREPARED])
        elif kind in (_EXECUTE, _BULK_EXECUTE):
            return self._prepared.get(body[:4], [Command("EXECUTE")])
        elif kind == _CLOSE:
            self._prepared.pop(body[:4], None)
        elif kind == _FETCH:
            return [Command("FETCH")]
        return []

    def is_reply(self, data: bytes) -> bool:
        if self._awaiting_ids:
            self._take_ids(self._answer + data)
        elif self._is_uploading:
            self._answer += data[:_PREPARED_BYTES]
            is_refused = self._answer[_HEADER_BYTES:].startswith(b"\xff")
            self._is_uploading = not is_refused
        if not self._awaiting_ids and not self._is_uploading:
            self._answer = b""
        return not self._is_uploading

    def _take_ids(self, answer: bytes) -> None:
        while self._awaiting_ids and (found := _PREPARED.search(answer)):
            commands = self._awaiting_ids.popleft()
            if found["id"]:
                self._prepared[found["id"]] = commands
            answer = answer[found.end() :]
        self._answer = answer[-_PREPARED_BYTES:]

    def _named(self, text: str) -> list[Command]:
        return [Command(verb, table) for verb, table in statements_in(text, MYSQL, unwraps=True)]
