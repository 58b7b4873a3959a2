"""Mount a simulated disk on a folder with mount(2) alone, without libfuse or fusermount.

The caller must be root or in its own user and mount namespace. The mount disappears with the namespace.
"""

import os
from pathlib import Path

from harness.backends.isolation import namespaces
from harness.backends.isolation.namespaces import Mount

DEVICE = "/dev/fuse"


def mount(folder: Path) -> int:
    """Mount a disk, and return the descriptor for ``server.serve``.

    Close your copy after passing it on: the kernel fails pending requests only when the last copy is closed. Raises
    OSError.
    """
    fuse_fd = os.open(DEVICE, os.O_RDWR | os.O_CLOEXEC)
    users = f"user_id={os.getuid()},group_id={os.getgid()},default_permissions,allow_other"
    options = f"fd={fuse_fd},rootmode=40000,{users}"
    try:
        namespaces.mount("torture", folder, "fuse.torture", Mount.NO_SUID | Mount.NO_DEVICES, options)
    except OSError:
        os.close(fuse_fd)
        raise
    return fuse_fd
