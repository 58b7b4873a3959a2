"""Wrap prose to the width of the terminal. Piped output is never wrapped, so that it has one fact on each line."""

import re
import shutil
import sys

lazy from rich.cells import cell_len

MAX_COLUMNS = 120
"""Longer lines are hard to read, however wide the terminal is."""
MIN_TEXT_COLUMNS = 20
_WORD = re.compile(
    r"""\s*(?:
        `torture\ [^`]*` | `[^`]{1,40}`  # a command, or a short quotation
        | \[[^][]{1,40}\]
        | \d\ (?:s|ms|µs|ns|%)(?!\w)     # a number stays with its unit
        | \S
    )+""",
    re.VERBOSE,
)


def terminal_columns() -> int | None:
    """None if standard output is not a terminal."""
    if sys.stdout is None or not sys.stdout.isatty():
        return None
    return min(shutil.get_terminal_size().columns, MAX_COLUMNS)


def wrapped(label: str, text: str, *, hang: int = 0) -> str:
    """The label and the text. Further lines start ``hang`` columns to the right of the label's end.

    No word or path is broken.
    """
    columns = terminal_columns()
    if columns is None:
        return label + text
    return wrapped_to(columns, label, text, hang=hang)


def wrapped_step(indent: str, step: str) -> str:
    """A numbered step of a shrunk plan. Further lines leave the columns of its number and its client free."""
    label = re.match(r" *\d+\. (client \d+( at \S+)?)? +", step)
    width = label.end() if label else 0
    return wrapped(indent + step[:width], step[width:], hang=2)


def wrapped_to(columns: int, label: str, text: str, *, hang: int = 0) -> str:
    """As ``wrapped``, for a given width."""
    indent = cell_len(label) + hang
    room = max(columns - cell_len(label), MIN_TEXT_COLUMNS)
    lines = [""]
    for word in _WORD.findall(text):
        if lines[-1] and cell_len(lines[-1] + word) > room:
            lines.append(word.lstrip())
            room = max(columns - indent, MIN_TEXT_COLUMNS)
        else:
            lines[-1] += word
    return label + ("\n" + " " * indent).join(lines)
