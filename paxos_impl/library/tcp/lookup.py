"""Lookup: resolves a host name in a thread, because a slow name server must not delay heartbeats or commands."""

import threading
from contextlib import suppress

from paxos_impl.library.tcp.addresses import Address, Resolved


class Lookup:
    def __init__(self, address: Address) -> None:
        self.address = address
        self.found: list[Resolved] = []
        """The result of the last lookup that succeeded."""
        self.problem = "its name is still being looked up"
        """Why ``found`` is empty."""
        self._thread: threading.Thread | None = None
        with suppress(OSError):
            self.found = address.resolve(numeric_only=True)
        self._is_name = not self.found
        self.refresh()

    def __reduce__(self) -> tuple[type[Lookup], tuple[Address]]:
        return Lookup, (self.address,)

    def refresh(self) -> None:
        if self._is_name and not (self._thread and self._thread.is_alive()):
            thread = threading.Thread(target=self._look_up, daemon=True)
            with suppress(RuntimeError):  # there are too many threads, or Python is exiting
                thread.start()
                self._thread = thread

    def wait(self, timeout_s: float) -> None:
        if self._thread is not None:
            self._thread.join(timeout_s)

    def _look_up(self) -> None:
        try:
            self.found = self.address.resolve()
        except OSError as error:
            self.problem = error.strerror or str(error)
