"""Reads from /proc where a process listens and which files it writes, to diagnose a system that is set up wrongly."""

import glob
import os
import socket
import stat
import struct
from contextlib import suppress
from pathlib import Path

TCP_LISTEN = "0A"
"""The state of a listening socket in /proc/net/tcp."""
IPV4_MAPPED = "::ffff:"
"""The prefix of an IPv4 address on an IPv6 socket, which is how Java listens."""


def listening(pid: int) -> list[tuple[str, int]]:
    """Return the (address, port) of every listening TCP socket in the process's network namespace."""
    endpoints = []
    for name, family in (("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6)):
        try:
            table = Path(f"/proc/{pid}/net/{name}").read_text()
        except OSError:
            continue
        endpoints += local_endpoints(table, family, TCP_LISTEN)
    return endpoints


def local_endpoints(table: str, family: int, wanted_state: str | None) -> list[tuple[str, int]]:
    """Return the (address, port) of the sockets in a table such as /proc/net/tcp. The state None means any."""
    endpoints = []
    for row in table.splitlines()[1:]:  # below the heading: "0: 0100007F:1B58 00000000:0000 0A …"
        _number, local, _remote, state, *_ = row.split()
        if wanted_state in (state, None):
            address, port = local.split(":")
            endpoints.append((_parse_address(family, address), int(port, 16)))
    return endpoints


def _parse_address(family: int, digits: str) -> str:
    """The kernel prints 32-bit words in the machine's byte order: on x86, ``0100007F`` is 127.0.0.1."""
    words = [int(digits[start : start + 8], 16) for start in range(0, len(digits), 8)]
    packed = struct.pack(f"={len(words)}I", *words)
    return socket.inet_ntop(family, packed).removeprefix(IPV4_MAPPED)


def written_elsewhere(pids: list[int], folder: Path) -> list[str]:
    """Return the regular files outside the folder that these processes have open for writing."""
    ignored = (Path("/dev"), Path("/proc"), folder)
    paths = set()
    for pid in pids:
        links = glob.glob(f"/proc/{pid}/fd/*")  # noqa: PTH207 (it ignores a process that has exited)
        for link in map(Path, links):
            try:
                target = link.readlink()
                flags = _open_flags(pid, link.name)
            except OSError, ValueError:  # it was closed meanwhile
                continue
            is_file = target.is_absolute()  # unlike "pipe:[123]" or "socket:[456]"
            if is_file and flags & (os.O_WRONLY | os.O_RDWR) and not any(map(target.is_relative_to, ignored)):
                paths.add(str(target))
    return sorted(paths)


def with_redirected_output(pids: list[int]) -> list[str]:
    """Return the names of the processes whose standard output is a pipe or a regular file."""
    names = set()
    for pid in pids:
        with suppress(OSError):  # it has exited, or closed its output
            mode = Path(f"/proc/{pid}/fd/1").stat().st_mode
            if stat.S_ISFIFO(mode) or stat.S_ISREG(mode):
                names.add(Path(f"/proc/{pid}/comm").read_text(errors="replace").strip())
    return sorted(names)


def _open_flags(pid: int, fd: str) -> int:
    """Read the line ``flags: 0100001``. Raises OSError or ValueError."""
    _, _, after_label = Path(f"/proc/{pid}/fdinfo/{fd}").read_text().partition("flags:")
    octal, *_ = after_label.split()
    return int(octal, 8)
