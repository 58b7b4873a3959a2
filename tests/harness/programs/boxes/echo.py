"""A tiny program of nobody's: answers each line, on port 7000, with what it is asked for.

``python echo.py ADDRESS [fork]``: with ``fork`` a child serves in the background and the first process ends. ``keep`` appends
to a file and syncs it, ``jot`` forgets the sync. Below: what a test asks it from the clients' box.
"""

import mmap
import os
import socket
import sys
import time
from typing import Any

PORT = 7000
MAPPED: list[mmap.mmap] = []
SCRATCH = "/tmp/torture-echo"


def serve(address: str) -> None:
    with socket.create_server((address, PORT)) as listener:
        print(f"listening on {address}", flush=True)
        while True:
            connection, _ = listener.accept()
            if os.fork() == 0:
                with connection, connection.makefile("rw") as line:
                    for text in line:
                        line.write(answer(text.strip()) + "\n")
                        line.flush()
                os._exit(0)
            connection.close()


def answer(text: str) -> str:
    word, _, rest = text.partition(" ")
    if word == "who":
        return f"{socket.gethostname()} {os.getpid()} {socket.gethostbyname('n2')} {socket.gethostbyname('localhost')}"
    if word in ("keep", "jot"):
        with open("kept", "a") as file:  # noqa: PTH123
            file.write(rest)
            file.flush()
            if word == "keep":
                os.fsync(file.fileno())
                folder = os.open(".", os.O_RDONLY)
                os.fsync(folder)
                os.close(folder)
        return "done"
    if word == "kept":
        return open("kept").read() if os.path.exists("kept") else ""  # noqa: PTH110, PTH123
    if word == "scratch":
        with open(SCRATCH, "a+") as file:  # noqa: PTH123
            file.write(rest)
            file.seek(0)
            return file.read()
    if word == "map":
        with open("mapped", "wb+") as file:  # noqa: PTH123
            file.truncate(1 << 20)
            mapped = mmap.mmap(file.fileno(), 0)
        mapped[: len(rest)] = rest.encode()
        MAPPED.append(mapped)
        os.fork()  # both have it
        return mapped[: len(rest)].decode()
    if word == "sh":
        return " ".join(os.popen(rest).read().split())
    if word == "say":
        print(rest, flush=True)
    return text


def ask(address: str, text: str, timeout_s: float = 10.0, patience_s: float = 10.0, connect_s: float = 10.0) -> str:
    """From the clients' box: as soon as it listens."""
    until = time.monotonic() + patience_s
    while True:
        try:
            with socket.create_connection((address, PORT), timeout=connect_s) as connection:
                line = connection.makefile("rw")
                line.write(text + "\n")
                line.flush()
                connection.settimeout(timeout_s)
                return line.readline().strip()
        except ConnectionRefusedError:
            if time.monotonic() > until:
                raise
            time.sleep(0.01)


def answer_questions(queue: Any) -> None:
    """What ``ask`` is told, one question after the other."""
    import msgspec

    while True:
        question = msgspec.msgpack.decode(queue.get())
        try:
            said = ask(*question)
        except OSError as error:
            said = type(error).__name__
        queue.put(said.encode() or b"nothing")


def tell_length(queue: Any, text: str) -> None:
    queue.put(str(len(text)).encode())


if __name__ == "__main__":
    if sys.argv[2:] == ["fork"] and os.fork():
        sys.exit(0)
    serve(sys.argv[1])
