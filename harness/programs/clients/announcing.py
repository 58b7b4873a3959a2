"""Tells the kernel of virtual time which operation a client performs, so that it can attribute the nodes' requests."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from harness.programs.clients.client import Client
from harness.workloads.workload import Request

MAX_ARGUMENT_CHARACTERS = 2000


class Announcement(NamedTuple):
    operation: str
    key: str
    process: int
    seq: int
    arguments: str
    """The strings among them."""


_tell_kernel: Callable[[Announcement | None], None] | None = None


def connect(tell_kernel: Callable[[Announcement | None], None]) -> None:
    """``tell_kernel`` gets None when the calling thread's operation has ended."""
    global _tell_kernel
    _tell_kernel = tell_kernel


@contextmanager
def announced(client: Client, request: Request) -> Iterator[None]:
    if _tell_kernel is None:
        yield
        return
    key = "" if request.key is None else str(request.key)
    arguments = " ".join(_strings_in([request.key, request.arguments]))[:MAX_ARGUMENT_CHARACTERS]
    _tell_kernel(Announcement(request.f, key, client.process, client.seq, arguments.encode(errors="replace").decode()))
    try:
        yield
    finally:
        _tell_kernel(None)


def _strings_in(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list | tuple):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _strings_in(item)
