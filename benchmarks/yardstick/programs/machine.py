"""The replicated state: a table of checksums, which depends on every value and on their order."""

import zlib


class Machine:
    SIZE = 9

    def __init__(self, trace):
        self.trace = trace
        self.table = [0] * self.SIZE

    def restore(self, table):
        self.table = list(table)

    def execute(self, instance, value):
        row = zlib.crc32(value.encode()) % self.SIZE
        self.table[row] = zlib.crc32(value.encode(), sum(self.table) % 2**32)
        self.trace(f"learned {instance} {value} state {sum(self.table)}")
