"""A log and a snapshot. Each record is one line: a checksum, and JSON."""

import json
import zlib


def encode(record):
    text = json.dumps(record).encode()
    return b"%08x %s\n" % (zlib.crc32(text), text)


def decode(data):
    """The records before the first damaged one, and whether the file is whole."""
    *lines, rest = data.split(b"\n")
    records = []
    for line in lines:
        checksum, _, text = line.partition(b" ")
        if checksum != b"%08x" % zlib.crc32(text):
            return records, False
        records.append(json.loads(text))
    return records, not rest


class Journal:
    def __init__(self, disk):
        self.disk = disk

    def recover(self):
        """The snapshot or None, and the log's records. Both are durable when this returns."""
        snapshots, _ = decode(self.disk.read("snapshot"))
        records, whole = decode(self.disk.read("log"))
        if not whole:
            self.rewrite(records)
        self.sync()
        self.disk.sync_directory()
        return (snapshots[0] if snapshots else None), records

    def append(self, record):
        self.disk.append("log", encode(record))

    def sync(self):
        self.disk.sync("log")

    def rewrite(self, records):
        self.replace("log", records)

    def save_snapshot(self, snapshot):
        self.replace("snapshot", [snapshot])

    def replace(self, name, records):
        self.disk.remove("draft")
        self.disk.append("draft", b"".join(map(encode, records)))
        self.disk.sync("draft")
        self.disk.rename("draft", name)
        self.disk.sync_directory()
