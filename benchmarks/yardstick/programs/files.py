"""The real disk: files in the current directory."""

import os
from pathlib import Path


class Files:
    def __init__(self):
        self.descriptors = {}
        self.directory = os.open(".", os.O_RDONLY)

    def read(self, name):
        return Path(name).read_bytes() if Path(name).exists() else b""

    def append(self, name, data):
        while data:
            data = data[os.write(self.open(name), data) :]

    def sync(self, name):
        os.fsync(self.open(name))

    def sync_directory(self):
        os.fsync(self.directory)

    def remove(self, name):
        self.close(name)
        Path(name).unlink(missing_ok=True)

    def rename(self, old, new):
        self.close(old)
        self.close(new)
        Path(old).replace(new)

    def open(self, name):
        if name not in self.descriptors:
            self.descriptors[name] = os.open(name, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
        return self.descriptors[name]

    def close(self, name):
        if name in self.descriptors:
            os.close(self.descriptors.pop(name))
