"""server.py ENGINE PORT: serves a store in the current directory. Each request and each reply is a line of JSON."""

import json
import select
import signal
import socket
import sys
from importlib import import_module


def answer(store, line):
    method, arguments = json.loads(line)
    try:
        reply = {"result": getattr(store, method)(*arguments)}
    except Exception as error:
        reply = {"failure": " ".join(str(error).split())[:400]}
        print(f"{method} failed: {reply['failure']}", flush=True)
    return f"{json.dumps(reply)}\n".encode()


def receive(store, connection, pending):
    """Answer the request if it is complete. Returns whether the connection is still open."""
    try:
        data = connection.recv(1 << 17)
        pending += data
        if pending.endswith(b"\n"):
            connection.sendall(answer(store, pending))
            pending.clear()
    except OSError:
        return False
    return bool(data)


def serve(store, port):
    """Return at SIGTERM, between two requests."""
    stop, wake = socket.socketpair()
    signal.signal(signal.SIGTERM, lambda *_: wake.send(b"."))
    listener = socket.create_server(("", port))
    pending: dict[socket.socket, bytearray] = {}
    while True:
        readable, _, _ = select.select([stop, listener, *pending], [], [])
        for ready in readable:
            if ready is stop:
                return
            if ready is listener:
                pending[listener.accept()[0]] = bytearray()
            elif not receive(store, ready, pending[ready]):
                del pending[ready]
                ready.close()


def main(engine, port):
    try:
        store = import_module("engines").ENGINES[engine]()
        serve(store, int(port))
        store.close()
    except Exception as error:
        sys.exit(f"the store has failed: {error}")


if __name__ == "__main__":
    main(*sys.argv[1:])
