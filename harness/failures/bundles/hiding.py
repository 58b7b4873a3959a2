"""Puts the user's project out of this process's reach, in a mount namespace of its own."""

import os
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from harness.backends.isolation.namespaces import Mount, Space, become_user, enter_user_namespace, mount, unshare
from harness.backends.isolation.private_files import bind, pinned


def hide(hidden: Sequence[Path], kept: Sequence[Path], needs_several_users: bool) -> None:
    """Make the ``hidden`` directories and files empty, except for the ``kept`` paths below them. Raises OSError."""
    user, group = os.getuid(), os.getgid()
    try:
        unshare(Space.MOUNTS)
        is_mapped = False
    except PermissionError:
        enter_user_namespace(needs_several_users)
        unshare(Space.MOUNTS)
        is_mapped = True
    mount("none", Path("/"), flags=Mount.RECURSIVE | Mount.PRIVATE)
    _cover(hidden, kept)
    if is_mapped and user and not needs_several_users:
        become_user(user, group)


def _cover(hidden: Sequence[Path], kept: Sequence[Path]) -> None:
    inside = [path for path in sorted(kept) if path.exists() and any(top in path.parents for top in hidden)]
    with ExitStack() as stack:
        sources = {path: stack.enter_context(pinned(path)) for path in inside}
        for path in sorted(hidden):
            if path.is_dir():
                mount("hidden", path, "tmpfs")
            elif path.exists():
                bind(Path(os.devnull), path)
        for path, source in sources.items():
            if path.exists():  # it is below another kept path
                continue
            path.parent.mkdir(parents=True, exist_ok=True)
            if source.is_dir():
                path.mkdir()
            else:
                path.touch()
            bind(source, path)
