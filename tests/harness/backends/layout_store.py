"""A store whose first argument chooses how it lays out its data. It is its own system file.

The clients replicate: a request goes to every node, and needs the answers of a majority.
"""

import json
import mmap
import os
import socket
import socketserver
import sys
import threading
import time
import zlib

PORT = 7000
PAGE = 4096


class Pointer:
    """Appends each new state, and then points the header at it."""

    def __init__(self, *habits):
        self.habits = habits
        self.fd = os.open("db", os.O_CREAT | os.O_RDWR)
        os.fsync(self.fd)

    def load(self):
        offset = int(os.pread(self.fd, 16, 0).strip(b"\0") or 0)
        state = os.pread(self.fd, PAGE, offset) if offset else b"{}"
        if not state.rstrip().endswith(b"}") or b"\0" in state:
            if "forgets" in self.habits:
                return {}
            sys.exit("db is damaged")
        return json.loads(state)

    def save(self, state):
        offset = (os.fstat(self.fd).st_size // PAGE + 1) * PAGE
        os.pwrite(self.fd, json.dumps(state).encode().ljust(PAGE), offset)
        if "barrier" in self.habits:
            os.fsync(self.fd)
        os.pwrite(self.fd, b"%016d" % offset, 0)
        os.fsync(self.fd)


class Log:
    """Appends one page for each change, and recovers up to the first bad checksum."""

    def __init__(self, *habits):
        self.fd = os.open("log", os.O_CREAT | os.O_RDWR)
        os.fsync(self.fd)
        if "drops-cache" in habits:
            os.posix_fadvise(self.fd, 0, 0, os.POSIX_FADV_DONTNEED)
        self.end = 0

    def load(self):
        state = {}
        while (page := os.pread(self.fd, PAGE, self.end))[:8] == b"%08x" % zlib.crc32(page[8:]):
            state = json.loads(page[8:])
            self.end += PAGE
        return state

    def save(self, state):
        body = json.dumps(state).encode().ljust(PAGE - 8)
        os.pwrite(self.fd, b"%08x" % zlib.crc32(body) + body, self.end)
        os.fsync(self.fd)
        self.end += PAGE


class Mapped:
    """Keeps the state in one sector of a shared mapping."""

    def __init__(self):
        fd = os.open("db", os.O_CREAT | os.O_RDWR)
        os.ftruncate(fd, 512)
        os.fsync(fd)
        self.memory = mmap.mmap(fd, 512)

    def load(self):
        return json.loads(self.memory[:].strip(b"\0") or "{}")

    def save(self, state):
        self.memory[:] = json.dumps(state).encode().ljust(512)
        self.memory.flush()


class Nameless:
    """Writes each state to a file without a name, and then links it."""

    def __init__(self):
        self.folder = os.open(".", os.O_RDONLY)
        self.version = max((int(entry.name) for entry in os.scandir(self.folder)), default=0)

    def load(self):
        return json.loads(os.read(os.open(str(self.version), os.O_RDONLY), PAGE)) if self.version else {}

    def save(self, state):
        fd = os.open(".", os.O_TMPFILE | os.O_WRONLY)
        os.write(fd, json.dumps(state).encode())
        os.fsync(fd)
        self.version += 1
        os.link(f"/proc/self/fd/{fd}", str(self.version), dst_dir_fd=self.folder)
        os.close(fd)
        os.fsync(self.folder)


def serve(layout, *habits):
    storage = {"pointer": Pointer, "log": Log, "mapped": Mapped, "nameless": Nameless}[layout](*habits)
    state = storage.load()
    lock = threading.Lock()

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            for line in self.rfile:
                key, entry = json.loads(line)
                with lock:
                    if entry > state.get(key, []):
                        state[key] = entry
                        try:
                            storage.save(state)
                        except OSError:
                            os._exit(1)
                    answer = state.get(key, [])
                self.wfile.write(json.dumps(answer).encode() + b"\n")

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True

        def handle_error(self, *_):
            pass  # a client has gone away

    Server(("", PORT), Handler).serve_forever()


class Client:
    """All clients live in one process, and take turns."""

    turn = threading.Lock()

    def __init__(self, cluster):
        self.names = [node.name for node in cluster.nodes]

    def read(self, key):
        with self.turn:
            entry = self._ask_all(key, [])
            self._ask_all(key, entry)
        return entry[1] if entry else None

    def write(self, key, value):
        with self.turn:
            self._ask_all(key, [time.monotonic_ns() // 1000, value])  # a counter would begin again on a crash image

    def _ask_all(self, key, entry):
        answers = []
        for name in self.names:
            try:
                *_, address = socket.getaddrinfo(name, PORT, type=socket.SOCK_STREAM, flags=socket.AI_ADDRCONFIG)[0]
                with socket.create_connection(address, 0.1) as connection, connection.makefile("rw") as lines:
                    print(json.dumps([str(key), entry]), file=lines, flush=True)
                    answers.append(json.loads(lines.readline()))
            except OSError, ValueError:
                continue
        if 2 * len(answers) <= len(self.names):
            raise ConnectionError("no majority")
        return max(answers)


if __name__ == "__main__":
    serve(*sys.argv[1:])
else:
    from harness import System

    class LayoutStore(System):
        max_value_bytes = 0  # a state must fit into one page
        nodes = 1
        recovery_s = 3
        failover_s = 2

        def __init__(self, arguments=()):
            super().__init__(arguments)
            self.storage_promises = tuple(word for word in arguments if "_" in word)

        def command(self, node, cluster):
            return [sys.executable, "-S", __file__]

        def connect(self, node, cluster):
            return Client(cluster)
