"""Runs a command under Docker's default restrictions, except for those that the given options lift.

Usage, in a new user and mount namespace: container.py OPTIONS COMMAND…
"""

import ctypes
import errno
import os
import struct
import sys
from pathlib import Path

from harness.backends.isolation.namespaces import Mount, mount, set_read_only
from harness.programs.virtual.kernel.x86_64 import NUMBERS

LOAD_NUMBER, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
ALLOW, FAIL_WITH = 0x7FFF0000, 0x50000
PR_SET_SECCOMP, FILTER_MODE = 22, 2


def refuse(calls, error):
    rules = [(LOAD_NUMBER, 0, 0, 0)]
    for call in calls:
        rules += [(JUMP_IF_EQUAL, 0, 1, NUMBERS[call]), (RETURN, 0, 0, FAIL_WITH | error)]
    rules.append((RETURN, 0, 0, ALLOW))
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    program = struct.pack("HP", len(rules), ctypes.addressof(code))
    assert ctypes.CDLL(None).prctl(PR_SET_SECCOMP, FILTER_MODE, program, 0, 0) == 0


def restrict(options):
    for device in ("/dev/net/tun", "/dev/fuse"):
        if f"--device {device}" not in options:
            mount("/dev/null", Path(device), flags=Mount.BIND)
    if "systempaths=unconfined" not in options:
        mount("/proc/sys", Path("/proc/sys"), flags=Mount.BIND | Mount.RECURSIVE)
        set_read_only(Path("/proc/sys"), on=True)
    if "apparmor=unconfined" not in options:
        refuse(["mount"], errno.EACCES)
    if "seccomp=unconfined" not in options:
        refuse(["unshare", "setns", "mount", "personality", "pidfd_getfd"], errno.EPERM)
    refuse(os.environ.get("ALSO_REFUSE", "").split(), errno.EPERM)


if __name__ == "__main__":
    restrict(sys.argv[1])
    os.environ["KUBERNETES_SERVICE_HOST"] = "a sign of a container"
    os.execv(sys.argv[2], sys.argv[2:])
