"""``Image``: a container image with the options that ``docker run`` would get."""

from collections.abc import Sequence
from typing import Annotated

import msgspec

HOSTNAME = r"^[A-Za-z0-9_][A-Za-z0-9_.-]{0,62}\Z"


class Image(msgspec.Struct, frozen=True):
    """Use this instead of a plain name in ``System.image`` to override the image's own configuration."""

    name: str
    """An archive, an OCI layout or a root directory, relative to the system file; or a name to fetch."""
    volumes: Sequence[str] | None = None
    """The directories that are on the simulated disk, instead of the image's ``Volumes``."""
    user: str | None = None
    """Overrides the image's ``User``: a name or number, optionally with ``:GROUP``."""
    working_dir: str | None = None
    """Overrides the image's ``WorkingDir``."""
    entrypoint: Sequence[str] | None = None
    """Overrides the image's ``Entrypoint``, and clears its ``Cmd``."""
    cmd: Sequence[str] | None = None
    """Overrides the image's ``Cmd``."""
    env: dict[str, str] = {}
    """Variables to add to ``Env``."""
    mounts: dict[str, str] = {}
    """Path in the image -> a file or directory, relative to the system file, that appears there read-only."""
    hostnames: Sequence[Annotated[str, msgspec.Meta(pattern=HOSTNAME)]] = ()
    """Extra DNS names of the node, resolvable on all nodes and clients.
    The first is its host name, unless nodes share it."""
    more_volumes: Sequence[str] = ()
    """Directories that are on the simulated disk in addition to the image's ``Volumes``."""
    stop_signal: str | None = None
    """Overrides the image's ``StopSignal``: the signal for a graceful stop, such as ``SIGINT``."""
    files: dict[str, str] = {}
    """Path in the image -> the text of a read-only file that appears there."""
    healthcheck: str | Sequence[str] | None = None
    """A command that must succeed on the node before the load begins. A string runs in ``/bin/sh``."""
    writable_mounts: Sequence[str] = ()
    """Paths in ``mounts`` that the node may change. Only it sees the changes, and disk faults do not affect them."""
    shared: dict[str, str] = {}
    """Path in the image -> the name of a directory that nodes and jobs share. Disk faults do not affect it."""
