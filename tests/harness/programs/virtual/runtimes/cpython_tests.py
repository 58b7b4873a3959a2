"""``python cpython_tests.py MODULE``: run one of CPython's test modules, and print each test that passes.

Run it only in namespaces of its own. As root, these tests set the host name and the clock.
"""

import fcntl
import importlib
import os
import socket
import struct
import sys
import unittest
from contextlib import suppress

from test import support

PREFIX = "passed: "
LEFT_OUT = ("VSOCK", "itimer_prof", "itimer_virtual", "stress_modifying_handlers")
"""vsock leaves the network namespace. The next two wait for CPU-time timers, which never expire in virtual time.

The last waits for another thread in a loop of sigaction calls. Those switch no threads, so virtual time refuses it."""


def tests_in(suite):
    for one in suite:
        yield from tests_in(one) if isinstance(one, unittest.TestSuite) else [one]


def main(module):
    with suppress(OSError), socket.socket() as any_socket:
        fcntl.ioctl(any_socket, 0x8914, struct.pack("16sH22x", b"lo", 0x41))  # a new network namespace has it down
    support.use_resources, support.verbose = [], 0
    output, pid = os.dup(1), os.getpid()

    class Result(unittest.TestResult):
        def addSuccess(self, test):
            if os.getpid() == pid:
                os.write(output, f"\n{PREFIX}{test.id()}\n".encode())

    found = tests_in(unittest.defaultTestLoader.loadTestsFromModule(importlib.import_module(f"test.{module}")))
    unittest.TestSuite(one for one in found if not any(word in one.id() for word in LEFT_OUT)).run(Result())
    os._exit(0)


if __name__ == "__main__":
    main(sys.argv[1])
