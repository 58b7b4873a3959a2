"""Nodes that talk over Unix sockets. Both backends run them, and so does plain Linux, with the same results.

``unix_neighbours.py DIRECTORY serve N`` answers on n1 and n2. ``unix_neighbours.py DIRECTORY CHECK…`` prints "ok".
"""

import select
import socket
import sys
import time
from contextlib import suppress
from pathlib import Path
from socket import SOCK_DGRAM, SOCK_SEQPACKET, SOCK_STREAM

HANG_S = 60
KINDS = (SOCK_STREAM, SOCK_SEQPACKET, SOCK_DGRAM)


def names(number, kind):
    """An absolute path in a directory that the server makes, a relative one, and an abstract name."""
    name = f"{number}-{kind}.sock"
    return f"{sys.argv[1]}/made/{name}", name, f"\0{sys.argv[1]}/{name}"


def bound(kind, name=None):
    sock = socket.socket(socket.AF_UNIX, kind)
    sock.settimeout(HANG_S)
    if name:  # with an empty name, the kernel chooses one
        with suppress(FileNotFoundError, ValueError):
            Path(name).unlink()
    if name is not None:
        sock.bind(name)
    return sock


def serve(number):
    """Each answer has the server's number and the sizes of the messages."""
    Path(sys.argv[1], "made").mkdir(parents=True, exist_ok=True)
    sockets = [bound(kind, name) for kind in KINDS for name in names(number, kind)]
    for sock in sockets:
        if sock.type != SOCK_DGRAM:
            sock.listen()
    print("ok", flush=True)
    while True:
        for sock in select.select(sockets, [], [])[0]:
            with suppress(ConnectionError):
                answer(sock, number)


def answer(sock, number):
    if sock.type == SOCK_DGRAM:
        question, peer = sock.recvfrom(1 << 16)
        sock.sendto(f"{number} {len(question)}".encode(), peer)
        return
    with sock.accept()[0] as connection:
        sizes = [len(data) for data in iter(lambda: connection.recv(1 << 16), b"")]
        shown = [sum(sizes)] if sock.type == SOCK_STREAM else sizes
        connection.sendall(" ".join(map(str, (number, *shown))).encode())


def ask(kind, name, *sizes):
    with bound(kind) as sock:
        sock.connect(name)
        for size in sizes:
            sock.sendall(bytes(size))
        sock.shutdown(socket.SHUT_WR)
        return b"".join(iter(lambda: sock.recv(99), b"")).decode()


def connections():
    for number in (1, 2):
        for name in names(number, SOCK_STREAM):
            assert ask(SOCK_STREAM, name, 1, 1_000_000) == f"{number} 1000001"
        for name in names(number, SOCK_SEQPACKET):
            assert ask(SOCK_SEQPACKET, name, 3, 50_000, 1) == f"{number} 3 50000 1"


def datagrams():
    """They keep their order, and none is lost or repeated. An empty name lets the kernel choose one."""
    for own_name, name in zip((*names(3, SOCK_DGRAM)[:2], ""), names(2, SOCK_DGRAM), strict=True):
        with bound(SOCK_DGRAM, own_name) as sock:
            for size in range(5):
                sock.sendto(bytes(size), name)
            received = [sock.recvfrom(99) for _ in range(5)]
            assert received == [(b"2 %d" % size, name.encode() if name[0] == "\0" else name) for size in range(5)]


def n1_is_cut_off():
    with bound(SOCK_DGRAM, "") as sock:
        for number in (1, 2):
            sock.sendto(b"?", names(number, SOCK_DGRAM)[0])
        assert sock.recv(99) == b"2 1"
        time.sleep(0.05)
        assert not select.select([sock], [], [], 0)[0]


def shows_senders():
    with bound(SOCK_DGRAM, "shown.sock") as sock:
        print(sock.recvfrom(9)[1], flush=True)


def sends_and_ends():
    bound(SOCK_DGRAM, "ended.sock").sendto(b"?", "shown.sock")


def n1_is_dead():
    try:
        ask(SOCK_STREAM, names(1, SOCK_STREAM)[0])
    except ConnectionRefusedError, FileNotFoundError:
        return
    raise AssertionError("it was not refused")


def ask_as_client(queue, directory):
    """Runs among the clients, who must not find the nodes' files on the host."""
    with bound(SOCK_DGRAM, "") as sock:
        sock.sendto(b"?", f"{directory}/made/2-{SOCK_DGRAM}.sock")
        answers = [sock.recv(99).decode(), ask(SOCK_STREAM, f"{directory}/made/1-{SOCK_STREAM}.sock", 7)]
    queue.put(", ".join(answers).encode())


if __name__ == "__main__":
    if sys.argv[2] == "serve":
        serve(int(sys.argv[3]))
    for check in sys.argv[2:]:
        globals()[check]()
    print("ok", flush=True)
