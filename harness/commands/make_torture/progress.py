"""The progress of `make torture`: the list of its parts, above the usual view of the one that is running."""

import sys
from collections.abc import Sequence
from dataclasses import dataclass

lazy from rich.console import Group, RenderableType
lazy from rich.text import Text

from harness.commands.control_characters import one_line
from harness.commands.display import View, can_redraw
from harness.commands.make_torture.outcome import FAILED, Outcome
from harness.commands.make_torture.parts import Part
from harness.commands.make_torture.screen import STATUSES, TITLE_COLUMNS, brief
from harness.commands.progress import Terminal


@dataclass(frozen=True)
class PartsView:
    parts: Sequence[Part]
    finished: Sequence[Outcome]
    current: View

    def line(self) -> str:
        return self.current.line()

    def frame(self, width: int) -> RenderableType:
        rows = []
        for outcome in self.finished:
            status = STATUSES[outcome.exit_code]
            rows.append(Text(_row(status.mark, outcome.title, brief(outcome)), status.colour))
        running, *waiting = self.parts[len(self.finished) :]
        rows.append(Text(_row(">", running.title, running.about), "bold"))
        rows += [Text(_row(" ", part.title, part.about), "dim") for part in waiting]
        if any(outcome.exit_code == FAILED for outcome in self.finished):
            rows.append(Text("Press Ctrl-C to skip the rest and see the failure.", "magenta"))
        return Group(*rows, Text(), self.current.frame(width))


class PartProgress(Terminal):
    """Listens to the first part that has not finished. On a terminal it prints nothing that would stay there."""

    def __init__(self, parts: Sequence[Part], finished: Sequence[Outcome]) -> None:
        super().__init__()
        self._parts = parts
        self._finished = tuple(finished)

    def note(self, text: str) -> None:
        self.warning(text)

    def warning(self, text: str) -> None:
        super().warning(text)
        self.step(f"warning: {text}")  # the result has room for only one, but a log has room for all

    def step(self, text: str) -> None:
        if not can_redraw(sys.stderr):
            super().step(text)

    def _show(self, view: View, *, first_at_once: bool = False) -> None:
        super()._show(PartsView(self._parts, self._finished, view), first_at_once=first_at_once)


def _row(mark: str, title: str, text: str) -> str:
    return f"{mark} {title:{TITLE_COLUMNS}}  {one_line(text)}"
