"""A store whose first node copies each write to the others. The argument names its flaw.

late-sync     writes are acknowledged, but never synced
count-first   the number of records is written before the record
hang          a failed sync leaves the lock taken
skip-error    a record whose write has failed is counted all the same; a start reads with pread
"""

import os
import socket
import sys

from harness import Refused, System

SERVER = r"""
import os, socket, socketserver, sys, threading
me, *nodes = sys.argv[1].split(",")
flaw = sys.argv[2]
log = os.open("log", os.O_RDWR | os.O_CREAT)
os.fsync(log); os.fsync(os.open(".", os.O_RDONLY))
count = int(os.read(log, 32) or 0)
if flaw == "skip-error":
    records = [os.pread(log, 32, 32 * (slot + 1)).split() for slot in range(count)]
else:
    records = [os.read(log, 32).split() for _ in range(count)]
values = {key: value for key, value in records}
lock = threading.Lock()
links = {}

def put(slot, data, sync):
    os.pwrite(log, data.ljust(32), 32 * slot)
    if sync:
        os.fsync(log)

def store(key, value):
    global count
    count += 1
    steps = [(count, key + b" " + value), (0, b"%d" % count)]
    for slot, data in reversed(steps) if flaw == "count-first" else steps:
        try:
            put(slot, data, sync=flaw != "late-sync")
        except OSError:
            if flaw != "skip-error":
                raise
    values[key] = value

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            key, *value = line.split()
            lock.acquire()
            if value:
                try:
                    store(key, *value)
                except OSError:
                    print("ERROR cannot save; token", os.environ.get("MIRROR_TOKEN"), flush=True)
                    return
                for node in nodes[1:] if me == nodes[0] else ():
                    with socket.create_connection((node, 7000)) as link:
                        link.sendall(line[:-1] + b"\n")
                        link.recv(99)
            lock.release()
            self.wfile.write(values.get(key, b"-") + b" " + os.environb.get(b"MIRROR_TOKEN", b"") + b"\n")

socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer((me, 7000), Handler).serve_forever()
"""


class Client:
    def __init__(self, address):
        self.link = socket.create_connection((address, 7000))

    def read(self, key):
        self.link.sendall(f"{key}\n".encode())
        value, *_ = self.link.recv(999).decode().split()
        return None if value == "-" else value

    def write(self, key, value):
        self.read(f"{key} {value}")

    def close(self):
        self.link.close()


class Mirror(System):
    nodes = 2
    whole_messages = True
    recovery_s = 3
    failover_s = 0

    def command(self, node, cluster):
        addresses = [node.address, *(one.address for one in cluster.nodes)]
        return [sys.executable, "-S", "-c", SERVER, ",".join(addresses)]

    def environment(self, node, cluster):
        return {"MIRROR_TOKEN": os.environ.get("MIRROR_TOKEN", "")}

    def connect(self, node, cluster):
        if node != cluster.nodes[0]:
            raise Refused("ask n1")
        return Client(node.address)
