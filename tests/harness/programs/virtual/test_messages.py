"""Requests and replies share their connection with ``multiprocessing``'s messages, and with descriptors."""

import socket
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection

import pytest

from harness.programs.virtual.messages import receive_message, send_message


@pytest.mark.parametrize("size", [0, 3_000_000])
def test_messages_have_the_format_of_a_connection(size):
    near, far = socket.socketpair()
    with ThreadPoolExecutor() as pool, near, Connection(far.detach()) as connection:
        pool.submit(lambda: connection.send(connection.recv()))
        send_message(near.fileno(), b"x" * size)
        assert receive_message(near.fileno()) == b"x" * size


def test_what_follows_a_message_stays_unread():
    near, far = socket.socketpair()
    with near, far:
        send_message(far.fileno(), "request")
        far.send(b"!")
        assert receive_message(near.fileno()) == "request"
        assert near.recv(1) == b"!"


@pytest.mark.parametrize("sent", [b"", b"\0\0", b"\0\0\0\x09half"])
def test_incomplete_message_is_the_end_of_the_connection(sent):
    near, far = socket.socketpair()
    with near, far:
        far.send(sent)
        far.close()
        with pytest.raises(EOFError):
            receive_message(near.fileno())
