"""Progress and interrupts of the public functions."""

from __future__ import annotations

import contextlib
import signal
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from harness.runs.progress import Status
    from harness.search.tally import CampaignState
    from nemesis.plan import Plan


class Listener:
    """Receives progress. This one prints notes and warnings to standard error and ignores the rest."""

    def note(self, text: str) -> None:
        print(f"note: {text}", file=sys.stderr)

    def warning(self, text: str) -> None:
        """A file could not be written. The verdict stands."""
        print(f"warning: {text}", file=sys.stderr)

    def step(self, text: str) -> None:
        """A line about what is being done."""

    def run_started(self, plan: Plan) -> None:
        pass

    def run_progress(self, status: Status) -> None:
        pass

    def run_recorded(self, directory: Path) -> None:
        """The run is over, and checking begins."""

    def campaign_progress(self, state: CampaignState) -> None:
        pass


class Interrupted(KeyboardInterrupt):
    """Ctrl-C ended the work. ``result`` is what was done by then; it is saved already."""

    def __init__(self, result: Any) -> None:
        super().__init__()
        self.result = result


@contextlib.contextmanager
def signal_handlers_restored() -> Iterator[None]:
    """After an interrupt, a pool makes the next one end the process. That must not outlast the call."""
    in_main = threading.current_thread() is threading.main_thread()
    before = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM) if in_main}
    try:
        yield
    finally:
        for number, handler in before.items():
            if handler is not None:
                signal.signal(number, handler)
