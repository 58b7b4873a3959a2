"""Lets the system's hooks and workload, which also run in the worker itself, read the pinned files.

A worker has no mount namespace of its own, so this wraps ``open`` for the length of a run.
"""

import builtins
import io
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from harness.backends.restored_files import Original, links_and_target
from harness.failures.reproducing.pinning.pins import PinList
from harness.record.redaction.secret_files import IS_SEARCHING


@contextmanager
def reading_pinned_files(pins: PinList, restored: Mapping[str, Original], sought: set[str]) -> Iterator[None]:
    """Redirect reads of the ``restored`` files to their copies, and add the copied files that are read to ``sought``."""
    real_open = io.open
    names = {path.rpartition("/")[2] for path, pin in pins.pins.items() if not pin.obstacle}

    def open_pinned(file: Any, mode: str = "r", *arguments: Any, **options: Any) -> Any:
        is_read = isinstance(file, str | os.PathLike) and set(mode) <= set("rbt")
        if is_read and os.path.basename(file) in names:  # noqa: PTH119
            name = os.path.abspath(file)  # noqa: PTH100
            *_, path = links_and_target(name, restored)
            if path in pins.pins and not pins.pins[path].obstacle and not IS_SEARCHING.get():
                sought.add(name)
            if path in restored and restored[path].copy:
                file = restored[path].copy
        return real_open(file, mode, *arguments, **options)

    before = builtins.open
    builtins.open = io.open = open_pinned
    try:
        yield
    finally:
        builtins.open = before
        io.open = real_open
