"""counter_app.py REDIS_HOST BUG STYLE: a counter on Redis. Each request and each reply is one line."""

import socket
import sys
import time
from contextlib import contextmanager, nullcontext
from socketserver import StreamRequestHandler, ThreadingTCPServer
from threading import Event, Thread

host, bug, style = sys.argv[1:]


def redis(*words):
    if style == "inline":  # the harness does not know this form of the protocol
        request = " ".join(words) + "\r\n"
    else:
        request = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
    with socket.create_connection((host, 6379)) as connection:
        connection.sendall(request.encode())
        reply = connection.makefile().readline()
    if reply[:1] in ("", "-"):
        raise ConnectionError(reply)
    return reply[1:].strip()


def value(name):
    return int(redis("INCRBY", f"count:{name}", "0"))


def renew(name, is_done):
    while not is_done.wait(0.3):
        redis("EXPIRE", f"lock:{name}", "1")


@contextmanager
def locked(name):
    """Only a fault makes the lock expire. One that is renewed outlasts any held request, but not a frozen process."""
    while redis("SET", f"lock:{name}", "held", "NX", "PX", "80" if bug == "race" else "1000") != "OK":
        time.sleep(0.1)
    is_done = Event()
    if bug == "renewed":
        Thread(target=renew, args=(name, is_done)).start()
    try:
        yield
    finally:
        is_done.set()
    redis("DEL", f"lock:{name}")


def add(name):
    if bug in ("race", "lock", "renewed"):
        with locked(name):
            redis("SET", f"count:{name}", str(value(name) + 1))
    elif bug == "halves":
        with locked(name):
            redis("INCRBY", f"count:{name}", "2")
            redis("DECR", f"count:{name}")
    else:
        try:
            redis("INCR", f"count:{name}")
        except OSError:
            if bug == "retry":
                redis("INCR", f"count:{name}")
            elif bug != "ignored":
                raise
    return 0


def read(name):
    with locked(name) if bug == "halves" else nullcontext():
        return value(name)


class Handler(StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            if style == "pool":  # another thread sends the requests than the one that has read the operation
                Thread(target=self.answer, args=(line,)).start()
            else:
                self.answer(line)

    def answer(self, line):
        operation, name = line.decode().split()
        try:
            reply = str({"add": add, "value": read}[operation](name))
        except OSError:
            reply = "error"
        self.wfile.write(f"{reply}\n".encode())


ThreadingTCPServer.allow_reuse_address = True
ThreadingTCPServer(("", 8000), Handler).serve_forever()
