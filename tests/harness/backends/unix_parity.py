"""Generated conversations over Unix sockets, whose outcome through the relay must equal that on one machine.

``unix_parity.py DIRECTORY serve`` sends each conversation back. ``unix_parity.py DIRECTORY talk`` prints the outcomes,
and with those as a further argument it compares them, and prints "ok".
"""

import errno
import json
import random
import select
import socket
import subprocess
import sys
import tempfile
import zlib
from contextlib import suppress
from socket import SOCK_DGRAM, SOCK_SEQPACKET, SOCK_STREAM

CONVERSATIONS = 45
KINDS = (SOCK_STREAM, SOCK_SEQPACKET, SOCK_DGRAM)
SIZES = (0, 0, 0, 1, 2, 4096, 65_537, 212_960, 212_961, 262_144, 262_145, 400_000, 1_000_000)
"""Around the default send buffer, and the relay's own buffers."""
LARGE_BYTES = 1 << 20
MAX_MESSAGES = 5
LAST = b"the last message"
HANG_S = 60


def new_socket(kind, send_bytes=LARGE_BYTES):
    sock = socket.socket(socket.AF_UNIX, kind)
    sock.settimeout(HANG_S)
    if send_bytes:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, send_bytes)
    return sock


def name_of(kind):
    return f"\0{sys.argv[1]}/parity-{kind}"


def receive_all(sock):
    """The messages up to ``LAST``, and their sender. After an early end, all further ones are empty."""
    if sock.type == SOCK_STREAM:
        return [b"".join(iter(lambda: sock.recv(LARGE_BYTES), b""))], None
    messages = []
    while LAST not in messages and len(messages) <= MAX_MESSAGES:
        message, sender = sock.recvfrom(LARGE_BYTES)
        messages.append(message)
    return messages, sender


def serve():
    sockets = [new_socket(kind) for kind in KINDS]
    for sock in sockets:
        sock.bind(name_of(sock.type))
        if sock.type != SOCK_DGRAM:
            sock.listen()
    print("ok", flush=True)
    while True:
        for sock in select.select(sockets, [], [])[0]:
            with suppress(ConnectionError):
                send_back(sock)


def send_back(sock):
    if sock.type == SOCK_DGRAM:
        messages, sender = receive_all(sock)
        for message in messages:
            sock.sendto(message, sender)
        return
    with sock.accept()[0] as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, LARGE_BYTES)
        for message in receive_all(connection)[0]:
            send(connection, message)


def send(sock, message):
    if sock.type == SOCK_STREAM:
        sock.sendall(message)
    else:
        sock.send(message)


def talk(draw):
    kind = draw.choice(KINDS)
    sizes = draw.choices(SIZES, k=draw.randint(1, MAX_MESSAGES))
    outcome = [kind.name, sizes]
    with new_socket(kind, draw.choice([0, 150_000, LARGE_BYTES])) as sock:
        sock.bind("")
        sock.connect(name_of(kind))
        for message in (*map(draw.randbytes, sizes), LAST):
            try:
                send(sock, message)
            except OSError as error:
                outcome.append(errno.errorcode[error.errno])
        if kind == SOCK_STREAM or (kind == SOCK_SEQPACKET and draw.random() < 0.5):
            sock.shutdown(socket.SHUT_WR)
        outcome += [[len(message), zlib.crc32(message)] for message in receive_all(sock)[0]]
        if kind != SOCK_DGRAM:
            outcome.append(len(sock.recv(1)))
    return outcome


def outcomes_on_one_machine():
    with tempfile.TemporaryDirectory() as directory:
        command = (sys.executable, "-S", __file__, directory)
        with subprocess.Popen((*command, "serve"), stdout=subprocess.PIPE) as server:
            try:
                assert server.stdout.readline() == b"ok\n"
                return subprocess.run((*command, "talk"), check=True, capture_output=True, text=True).stdout
            finally:
                server.kill()


if __name__ == "__main__":
    if sys.argv[2] == "serve":
        serve()
    outcomes = (talk(random.Random(seed)) for seed in range(CONVERSATIONS))
    if len(sys.argv) == 3:
        print(json.dumps(list(outcomes)))
    else:
        pairs = zip(outcomes, json.loads(sys.argv[3]), strict=True)
        differences = [(found, expected) for found, expected in pairs if found != expected]
        assert not differences, f"{len(differences)} differ, such as {differences[0]}"
        print("ok", flush=True)
