"""Mount a disk of ours on a folder, with nothing but mount(2): no libfuse, no fusermount, no root.

The caller is root, or stands in a user and mount namespace of its own. The mount goes with the namespace.
"""

from __future__ import annotations

import os
from pathlib import Path

from harness.backends.boxes import namespaces
from harness.backends.boxes.namespaces import Mount

DEVICE = "/dev/fuse"


def mount(folder: Path) -> int:
    """Mount on the folder; returns the descriptor that ``server.serve`` answers. Whoever passes it on closes his copy:
    only when the last one is gone does the kernel fail what still waits for an answer. Raises OSError."""
    fuse_fd = os.open(DEVICE, os.O_RDWR | os.O_CLOEXEC)
    users = f"user_id={os.getuid()},group_id={os.getgid()},default_permissions,allow_other"
    options = f"fd={fuse_fd},rootmode=40000,{users}"
    try:
        namespaces.mount("torture", folder, "fuse.torture", Mount.NO_SUID | Mount.NO_DEVICES, options)
    except OSError:
        os.close(fuse_fd)
        raise
    return fuse_fd
