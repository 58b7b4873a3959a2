"""The names of Unix sockets, and the namespaces in which they are looked up."""

import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from harness.backends.isolation.namespaces import Space, enter

ADDRESS_BYTES = 110
"""The size of a struct sockaddr_un."""


def name_in(address: bytes) -> bytes:
    """The path or abstract name in a struct sockaddr. It is empty for another family, and for an unnamed socket."""
    if int.from_bytes(address[:2], "little") != socket.AF_UNIX:
        return b""
    name = address[2:]
    return name if is_abstract(name) else name.partition(b"\0")[0]


def is_abstract(name: bytes) -> bool:
    return name.startswith(b"\0")


class Place(NamedTuple):
    """Descriptors of a machine's network and mount namespaces, and the folder in which its program starts."""

    network: int
    mounts: int
    folder: bytes = b"/"

    @classmethod
    def here(cls, folder: bytes = b"/") -> Place:
        return cls(os.open("/proc/self/ns/net", os.O_RDONLY), os.open("/proc/self/ns/mnt", os.O_RDONLY), folder)

    def close(self) -> None:
        os.close(self.network)
        os.close(self.mounts)


@contextmanager
def visiting(place: Place, home: Place, directory: bytes | None) -> Iterator[None]:
    """Move this process, which must have one thread, to the place for the length of a block. Raises OSError.

    ``directory`` is where relative names begin. An empty one is the place's folder, and None is for other names.
    """
    working_directory = os.open(".", os.O_PATH)
    try:
        enter(place.network, Space.NETWORK)
        enter(place.mounts, Space.MOUNTS)
        if directory is not None:
            os.chdir(directory or place.folder)
        yield
    finally:
        enter(home.network, Space.NETWORK)
        enter(home.mounts, Space.MOUNTS)
        os.fchdir(working_directory)
        os.close(working_directory)
