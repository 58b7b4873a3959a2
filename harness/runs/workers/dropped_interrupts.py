"""Python prints and drops an exception that is raised in a finalizer, a weak reference's callback or a fork hook.

A signal handler can run there too. So its KeyboardInterrupt is raised again, at the thread's next call.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType


@contextmanager
def raising_dropped_interrupts() -> Iterator[None]:
    """No KeyboardInterrupt is dropped in this block. Only the main thread should use it."""
    usual_hook = sys.unraisablehook

    def on_dropped(unraisable: sys.UnraisableHookArgs) -> None:
        if unraisable.exc_type is KeyboardInterrupt:
            sys.setprofile(_raise_at_call)  # a flag that every call checks, in our code and in the user's
        else:
            usual_hook(unraisable)

    sys.unraisablehook = on_dropped
    try:
        yield
    finally:
        sys.unraisablehook = usual_hook


def _raise_at_call(_frame: FrameType, event: str, _argument: object) -> None:
    """Python removes a profile function that raises. If this call is a finalizer too, the hook installs it again."""
    if event in ("call", "c_call"):
        raise KeyboardInterrupt
