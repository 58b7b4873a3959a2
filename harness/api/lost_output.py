"""Turns the loss of a listener's output into an interrupt, so that the work is saved as after Ctrl-C."""

import errno
from collections.abc import Callable
from functools import partial
from typing import Any, cast

from harness.api.listener import Listener
from harness.runs.workers.interrupt import interrupt_once

LOST_OUTPUT = (errno.EPIPE, errno.ECONNRESET, errno.EIO, errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
"""The errors of writing to a closed pipe or socket, to a closed terminal, and to a full disk."""


class _Guard:
    def __init__(self, listener: Listener) -> None:
        self._listener = listener
        self._is_lost = False

    def __getattr__(self, name: str) -> Callable[..., None]:
        return partial(self._call, getattr(self._listener, name))

    def _call(self, method: Callable[..., None], *arguments: Any, **options: Any) -> None:
        try:
            method(*arguments, **options)
        except OSError as error:
            if error.errno not in LOST_OUTPUT:
                raise
            if not self._is_lost:
                self._is_lost = True
                interrupt_once()


def guarded(listener: Listener | None) -> Listener:
    """The listener, or the default one. Its first failed write raises KeyboardInterrupt, and later ones are ignored."""
    return cast(Listener, _Guard(listener or Listener()))
