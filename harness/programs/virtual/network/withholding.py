"""The fault ``withhold``: messages to one machine stay in the network until they are released."""

import random
from collections.abc import Callable
from typing import Protocol


class Sender(Protocol):
    """The sending side of one connection."""

    def deliver_withheld(self) -> None: ...
    def lose_connection(self) -> None: ...
    def go_silent(self) -> None: ...


class Withholding:
    """Collects the connections that carry a message within ``window_ns`` of the first one.

    ``senders`` is the fault's parameter of that name. ``after(delay_ns, function)`` schedules a call.
    """

    def __init__(self, window_ns: int, senders: str, after: Callable[[int, Callable[[], None]], object]) -> None:
        self.is_open = True
        """Whether further connections may join."""
        self.senders: list[Sender] = []
        self._window_ns = window_ns
        self._resets_senders = senders == "reset"
        self._silences_senders = senders == "silence"
        self._after = after

    def add(self, sender: Sender) -> None:
        if not self.senders:
            self._after(self._window_ns, self._close_window)
        self.senders.append(sender)
        if self._silences_senders:
            sender.go_silent()

    def _close_window(self) -> None:
        if self.is_open and self._resets_senders:
            for sender in self.senders:
                sender.lose_connection()
        self.is_open = False

    def release(self, spread_ns: int, seed: int) -> None:
        """One connection delivers now, and each other one within ``spread_ns``."""
        self.is_open = False
        draw = random.Random(seed)
        for position, sender in enumerate(draw.sample(self.senders, len(self.senders))):
            self._after(draw.randint(0, spread_ns) if position else 0, sender.deliver_withheld)
