"""An echo server and its client: ``echo.py serve`` and ``echo.py ask WORD…``.

Many tests start them, and ``import socket`` would nearly double the cost of that.
"""

import _socket
import errno
import sys
import time

PORT = 7000


def serve():
    """Print what each connection brings."""
    server = _socket.socket(_socket.AF_INET6)
    server.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
    server.setsockopt(_socket.IPPROTO_IPV6, _socket.IPV6_V6ONLY, 0)
    server.bind(("::", PORT))
    server.listen()
    while True:
        fd, address = server._accept()
        connection = _socket.socket(fileno=fd)
        print("from", address[0])
        try:
            while data := connection.recv(99):
                print(data.decode())
                connection.sendall(data)
        except OSError as error:
            print(errno.errorcode[error.errno])


def ask(*words):
    """Send one word a second, each of which must come back."""
    connection = _socket.socket()
    connection.connect(("n1", PORT))
    try:
        for word in words:
            connection.sendall(word.encode())
            print(connection.recv(99).decode() or "closed", round(time.monotonic() - 1000))
            time.sleep(1)
    except OSError as error:
        print(errno.errorcode[error.errno])


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
