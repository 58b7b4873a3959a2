"""State machines for the tests of the library."""

import os

from paxos_impl import StateMachine


class Journal(StateMachine):
    """Keeps every value that it is given, so that a lost or repeated command shows."""

    def __init__(self):
        self.values = []

    def apply(self, operation, *args):
        if operation == "add":
            self.values.append(args[0])
            return len(self.values)
        if operation == "pid":
            return os.getpid()
        if operation == "fail":
            raise KeyError(object())  # its text differs between processes
        if operation == "object":
            return object()
        if operation == "bytes":
            return bytes(args[0])
        return self.values

    def snapshot(self):
        return self.values

    def restore(self, snapshot):
        self.values = snapshot
