"""Each exchange is one named request, whose reply begins only after its last message."""

import random

import pytest

from harness.programs.servers.applications.protocols import RequestReader
from tests.harness.programs.servers.applications.test_protocols import postgres


def mysql(number, body):
    return len(body).to_bytes(3, "little") + bytes([number]) + body


def tls(*records):
    return b"".join(bytes([kind, 3, 3]) + length.to_bytes(2) + bytes(length) for kind, length in records)


POSTGRES = postgres(b"", b"\0\3\0\0user", b"shop")
MYSQL = mysql(1, b"\x0d\xa2\x0a\0" + bytes(28) + b"root\0password")
MYSQL_WITH_TLS = mysql(1, b"\x0d\xaa\x0a\0" + bytes(28))
HELLO = tls((22, 200))
COPY = postgres(b"Q", b"copy items (a, b) from stdin")
GO_AHEAD = postgres(b"G", b"\0\0")
ROWS = postgres(b"d", b"1\t2\n") + postgres(b"c")
DONE = postgres(b"C", b"COPY 1") + postgres(b"Z")
EXECUTE = postgres(b"P", b"", b"delete from jobs") + postgres(b"B", b"", b"") + postgres(b"E", b"")
PUT = b"PUT /a HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n"
CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
OK = mysql(1, bytes(7))
LOAD = mysql(0, b"\x03load data local infile 'f' into table t")
PREPARED = [mysql(0, b"\x16update ignore `shop`.`jobs` set a = ?"), mysql(1, b"\0\7\0\0\0" + bytes(7))]
SET = postgres(b"C", b"SET")
EXCHANGES = [
    ("COPY", POSTGRES, [postgres(b"Q", b"set a = 0; copy items from stdin"), SET + GO_AHEAD, ROWS, DONE]),
    ("COPY", POSTGRES, [postgres(b"Q", b"set a = 0") + COPY, SET + postgres(b"Z") + GO_AHEAD, ROWS, DONE]),
    ("DELETE FROM t", POSTGRES, [postgres(b"Q", b"delete from t returning a"), postgres(b"D", b"1"), b"", DONE]),
    ("SELECT FROM t", MYSQL, [mysql(0, b"\x03set statement a=1, b='for' for select a from t for update"), OK]),
    ("COPY", POSTGRES, [COPY, GO_AHEAD, ROWS, DONE]),
    ("COPY", POSTGRES, [COPY + ROWS, GO_AHEAD, b"", DONE]),
    ("COPY", POSTGRES, [COPY, postgres(b"E", b"no such table")]),
    ("DELETE FROM jobs", POSTGRES, [EXECUTE + postgres(b"H"), postgres(b"C", b"1"), postgres(b"S"), postgres(b"Z")]),
    ("DELETE FROM jobs", POSTGRES, [EXECUTE + postgres(b"S"), postgres(b"N", b"notice"), b"", DONE]),
    ("PUT /a", PUT, [b"", CONTINUE, b"ab", b"HTTP/1.1 200 OK\r\n\r\n"]),
    ("PUT /a", PUT, [b"ab", CONTINUE, b"", b"HTTP/1.1 200 OK\r\n\r\n"]),
    ("PUT /a", PUT, [b"", b"HTTP/1.1 413 Too Large\r\n\r\n"]),
    ("request", HELLO, [tls((20, 1), (23, 69), (23, 120)), tls((23, 90))]),
    ("request", HELLO, [tls((20, 1), (23, 700), (23, 281), (23, 53)), b"", tls((23, 53), (23, 19)), tls((23, 90))]),
    ("request", HELLO, [tls((22, 37), (20, 1), (22, 40), (23, 69)), tls((23, 90))]),
    ("request", MYSQL_WITH_TLS + HELLO, [tls((20, 1), (23, 69), (23, 120)), tls((23, 90))]),
    (
        "REPLACE INTO t",
        MYSQL,
        [mysql(0, b"\x03SET NAMES utf8"), OK, mysql(0, b"\x03\0\1replace into `t` set a = 1"), OK],
    ),
    ("SELECT FROM t", MYSQL, [mysql(0, b"\x03select 'a\\' from leak', \" from leak\" # from leak\n from t"), OK]),
    ("UPDATE shop.jobs", MYSQL, [*PREPARED, mysql(0, b"\x17\7\0\0\0values"), OK]),
    ("LOAD", MYSQL, [LOAD, mysql(1, b"\xfbf"), mysql(0, b"\x03select a from leak") + mysql(1, b""), OK]),
    ("LOAD", MYSQL, [LOAD, mysql(1, b"\xffno")]),
]
"""The request's name, the first send, and then the turns of the client and the server."""


def pieces(data, rng):
    while data:
        size = rng.choice([1, 3, 7, len(data)])
        yield data[:size]
        data = data[size:]


@pytest.mark.parametrize(("name", "start", "turns"), EXCHANGES, ids=range(len(EXCHANGES)))
def test_only_the_last_answer_is_the_reply(name, start, turns):
    for seed in range(20):
        rng = random.Random(seed)
        reader = RequestReader()
        commands = reader.feed(start)
        replies = []
        for sent, answer in zip(turns[::2], turns[1::2], strict=True):
            commands += [command for piece in pieces(sent, rng) for command in reader.feed(piece)]
            verdicts = [reader.is_reply(piece) for piece in pieces(answer, rng)]
            replies.append(bool(commands) and any(verdicts))
        assert [" ".join(command).strip() for command in commands] == [name]
        assert replies.index(True) == len(replies) - 1
