"""Follows paths and copies files below a directory that is the root of some process."""

import errno
import os
import shutil
import stat
from pathlib import Path

LINKS_MAX = 40


def resolve_in(root: Path, path: str) -> Path:
    """Where ``path`` leads for a process whose root directory is ``root``. It need not exist. Raises OSError."""
    waiting = path.split("/")[::-1]  # a stack, with the next component on top
    here = root
    links = 0
    while waiting:
        name = waiting.pop()
        entry = here / name
        if name == "..":
            here = here if here == root else here.parent
        elif name not in ("", ".") and entry.is_symlink():
            links += 1
            if links > LINKS_MAX:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
            target = str(entry.readlink())
            waiting += target.split("/")[::-1]
            here = root if target.startswith("/") else here
        else:
            here = entry
    return here


def copy_entry(source: str | Path, target: str | Path) -> None:
    """Copy a file, a link or a FIFO with its mode and times."""
    if stat.S_ISFIFO(os.lstat(source).st_mode):
        os.mkfifo(target)
        shutil.copystat(source, target)
    else:
        shutil.copy2(source, target, follow_symlinks=False)
