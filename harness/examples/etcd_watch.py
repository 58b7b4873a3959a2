"""Tests etcd's watches, with a client that uses only the standard library.

    torture run --system examples/etcd_watch.py --set retention=all --set actions=none

docs/reference/versions.md defines the client's methods. A stream stays open from one call of ``watch`` to the next.
``poll`` waits 100 ms at most, and raises an error when the stream has ended, so that the harness connects a new client.
"""

import json
import socket
from base64 import b64decode, b64encode
from urllib.request import urlopen

from harness.systems.bundled.etcd import Etcd


class Watched(Etcd):
    workload = "watch"

    def connect(self, node, cluster):
        return Client(node.address)


def encode(text):
    return b64encode(text.encode()).decode()


def change(pair):
    value = b64decode(pair["value"]).decode() if "value" in pair else None  # a delete has no value
    return [int(pair["mod_revision"]), value]


class Client:
    def __init__(self, address):
        self.address = address
        self.streams = {}

    def post(self, path, **body):
        with urlopen(f"http://{self.address}:2379/v3/kv/{path}", json.dumps(body).encode(), timeout=5) as reply:
            return json.load(reply)

    def vread(self, key):
        pairs = self.post("range", key=encode(key)).get("kvs")
        return change(pairs[0]) if pairs else None

    def vwrite(self, key, value):
        return int(self.post("put", key=encode(key), value=encode(value))["header"]["revision"])

    def vdelete(self, key):
        reply = self.post("deleterange", key=encode(key))
        return int(reply["header"]["revision"]) if reply.get("deleted") else None

    def watch(self, key, after):
        if key in self.streams and self.streams[key].after != after:  # the watcher has rewound or skipped ahead
            self.streams.pop(key).socket.close()
        if key not in self.streams:
            self.streams[key] = Stream(self.address, key, after)
        return self.streams[key].poll()

    def close(self):
        for stream in self.streams.values():
            stream.socket.close()


class Stream:
    def __init__(self, address, key, after):
        self.after = after
        self.unread = b""
        body = json.dumps({"create_request": {"key": encode(key), "start_revision": after + 1}})
        self.socket = socket.create_connection((address, 2379), timeout=5)
        self.socket.sendall(f"POST /v3/watch HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        self.socket.settimeout(0.1)

    def poll(self):
        try:
            data = self.socket.recv(65536)
        except TimeoutError:
            return []
        if not data:
            raise ConnectionError("the stream has ended")
        *lines, self.unread = (self.unread + data).split(b"\n")
        changes: list[list[int | str | None]] = []
        for line in lines:
            if not line.startswith(b"{"):  # an HTTP header
                continue
            result = json.loads(line)["result"]
            if "compact_revision" in result:
                self.after = None
                return changes or {"compacted": int(result["compact_revision"]) - 1}
            for event in result.get("events", ()):
                changes.append(change(event["kv"]))
                self.after = changes[-1][0]
        return changes
