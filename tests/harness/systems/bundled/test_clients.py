"""A bundled client reports success only when the server has confirmed it in full. The server here is a script of bytes."""

import socket
import struct
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from harness.systems.bundled import beanstalkd, gearmand, memcached, ovsdb, pyraft, pysyncobj, rabbitmq, redis


def packet(kind: int, body: bytes) -> bytes:
    return struct.pack(">4sII", b"\0RES", kind, len(body)) + body


EXCHANGES: dict[str, tuple[Callable[[], Any], bytes]] = {
    "gearmand": (
        lambda: gearmand.Client("").dequeue("q"),
        packet(gearmand.JOB_ASSIGN, b"H:1\0q\0v123") + packet(gearmand.ECHO_RES, b"done"),
    ),
    "beanstalkd": (lambda: beanstalkd.Client("").dequeue("q"), b"RESERVED 1 4\r\nv123\r\nDELETED\r\n"),
    "redis": (lambda: redis.Client("", "").read("k"), b"$4\r\nv123\r\n"),
    "pyraft": (lambda: pyraft.Client("").read("k"), b"$4\r\nv123\r\n"),
    "memcached": (lambda: memcached.Client("").read("k"), b"VALUE k 0 4 7\r\nv123\r\nEND\r\n"),
    "pysyncobj": (lambda: pysyncobj.Client("").read("k"), b'{"answer": "v123"}'),
    "ovsdb": (
        lambda: ovsdb.Client(socket.create_connection(("", 0)), False).read("k"),
        b'{"result": [{"rows": [{"v": "v123"}]}]}',
    ),
}


@pytest.mark.parametrize("name", EXCHANGES)
def test_truncated_reply_raises_an_error(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    call, reply = EXCHANGES[name]

    def answer_after(sent: bytes) -> Any:
        client, server = socket.socketpair()
        with client, server:
            server.sendall(sent)
            server.shutdown(socket.SHUT_WR)
            monkeypatch.setattr(socket, "create_connection", lambda *_, **__: client)
            return call()

    assert answer_after(reply) == "v123"
    for length in range(len(reply)):
        with pytest.raises((OSError, ValueError)):
            answer_after(reply[:length])


def test_rabbitmq_skips_only_a_marked_redelivery_of_what_was_consumed(monkeypatch: pytest.MonkeyPatch) -> None:
    deliveries = iter([(False, b"a"), (True, b"a"), (True, b"b"), (False, b"a")])

    def basic_get(queue: str, auto_ack: bool) -> tuple[Any, None, bytes]:
        redelivered, body = next(deliveries)
        return SimpleNamespace(redelivered=redelivered), None, body

    monkeypatch.setattr(rabbitmq, "_CONSUMED", set())
    client = object.__new__(rabbitmq.Client)
    client._declared, client._channel = {"q"}, SimpleNamespace(basic_get=basic_get)
    assert [client.dequeue("q") for _ in range(3)] == ["a", "b", "a"]
