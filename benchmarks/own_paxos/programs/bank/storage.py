"""A checksummed write-ahead log and a snapshot file. Any disk error ends the process."""

import json
import os
import zlib


def encode(record):
    body = json.dumps(record).encode()
    return b"%08x %s\n" % (zlib.crc32(body), body)


class Storage:
    def __init__(self, folder):
        self.folder = folder
        self.wal = None

    def read(self, name):
        """The records of a file, up to a torn tail."""
        path, records = os.path.join(self.folder, name), []
        if os.path.exists(path):
            with open(path, "rb") as file:
                for line in file:
                    if not line.endswith(b"\n") or line[:8] != b"%08x" % zlib.crc32(line[9:-1]):
                        break
                    records.append(json.loads(line[9:]))
        return records

    def replace(self, name, records):
        path = os.path.join(self.folder, name)
        with open(path + ".tmp", "wb") as file:
            file.write(b"".join(map(encode, records)))
            file.flush()
            os.fsync(file.fileno())
        os.replace(path + ".tmp", path)
        folder = os.open(self.folder, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)
        if name == "wal":
            if self.wal:
                self.wal.close()
            self.wal = open(path, "ab")

    def append(self, records, sync=True):
        self.wal.write(b"".join(map(encode, records)))
        self.wal.flush()
        if sync:
            os.fsync(self.wal.fileno())
