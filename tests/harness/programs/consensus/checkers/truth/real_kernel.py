"""``real_kernel.py NODE SEED``: runs one node of ``program.py``. Its true steps go to standard error."""

import json
import os
import queue
import select
import socket
import sys
import threading
import time
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

from program import ACCEPTORS, PROPOSERS, Style, main_of

PORTS = {name: 7000 + number for number, name in enumerate((*ACCEPTORS, *PROPOSERS, "nobody"))}
LINE_BYTES = 64


class Kernel:
    def __init__(self):
        self.pipe_out, self.pipe_in = os.pipe()
        self.now = time.monotonic
        self.queues = defaultdict(queue.Queue)
        mutex = threading.Lock()
        self.lock, self.unlock, self.sleep = mutex.acquire, mutex.release, time.sleep

    def run(self, thread):
        result = None
        with suppress(StopIteration):
            while True:
                call, *arguments = thread.send(result)
                result = getattr(self, call)(*arguments)

    def spawn(self, thread):
        threading.Thread(target=self.run, args=(thread,)).start()

    def fork(self, thread):
        if not os.fork():
            self.run(thread)

    def listen(self, name):
        self.wakes_out, self.wakes_in = socket.socketpair(type=socket.SOCK_DGRAM)
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", PORTS[name]))

    def send(self, peer, message):
        self.socket.sendto(json.dumps(message).encode(), ("127.0.0.1", PORTS[peer]))

    def receive(self, timeout_s):
        ready, _, _ = select.select([self.socket, self.wakes_out], [], [], timeout_s)
        return json.loads(ready[0].recv(1000)) if ready else None

    def poll(self):
        return self.receive(0)

    def wake(self, message):
        self.wakes_in.send(json.dumps(message).encode())

    def put(self, channel, item):
        if channel == "pipe":
            os.write(self.pipe_in, item.encode().rjust(LINE_BYTES))
        else:
            self.queues[channel].put(item)

    def get(self, channel):
        if channel == "pipe":
            return os.read(self.pipe_out, LINE_BYTES).decode().lstrip()
        return self.queues[channel].get()

    def load(self, name):
        """The records that it returns are durable."""
        self.file = os.open(name, os.O_RDWR | os.O_CREAT | os.O_APPEND)
        self.durable_file = os.open(name, os.O_WRONLY | os.O_APPEND | os.O_DSYNC)
        os.fsync(self.file)
        os.fsync(os.open(".", os.O_RDONLY))
        return Path(name).read_text().splitlines()

    def store(self, _name, records):
        os.write(self.file, "\n".join([*records, ""]).encode())

    def store_durably(self, _name, records):
        os.write(self.durable_file, "\n".join([*records, ""]).encode())

    def sync(self, _name):
        os.fsync(self.file)

    def print(self, text):
        os.write(1, text.encode())

    def truth(self, event):
        os.write(2, f"{json.dumps(event)}\n".encode())


if __name__ == "__main__":
    Kernel().run(main_of(sys.argv[1], Style.generate(int(sys.argv[2]))))
