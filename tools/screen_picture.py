"""Takes the README's picture: `make torture` in a terminal, once during the run and once at its end.

Run ``python -m tools.screen_picture docs/make-torture.svg`` in a checkout. It needs tmux.
"""

import io
import re
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from rich.console import Console
from rich.terminal_theme import MONOKAI
from rich.text import Text

COMMAND = "make torture"
COLUMNS = 80
ROWS = 24
DURING = re.compile(r"0:[23]\d of 0:35.*\n.*\nfaults +(?!none)\w")
"""A moment late in the run at which a fault is active."""
ENDED = "the command has ended"
LIMIT_S = 900


def _tmux(socket: Path, *arguments: str) -> str:
    return subprocess.run(["tmux", "-S", socket, *arguments], check=True, capture_output=True, text=True).stdout


def capture_screens() -> tuple[Text, Text]:
    subprocess.run(["make", "--silent", "set-up"], check=True)  # installing would fill the screen
    during = None
    with tempfile.TemporaryDirectory() as folder:
        tmux = partial(_tmux, Path(folder, "socket"))
        script = f"echo '$ {COMMAND}'; env -u MAKELEVEL -u MAKEFLAGS {COMMAND}; echo {ENDED}; sleep {LIMIT_S}"
        tmux("new-session", "-d", "-x", str(COLUMNS), "-y", str(ROWS), script)
        try:
            deadline_s = time.monotonic() + LIMIT_S
            while time.monotonic() < deadline_s:
                shown = tmux("capture-pane", "-p", "-e")
                screen = Text.from_ansi(shown.partition(ENDED)[0].rstrip())
                if during is None and DURING.search(screen.plain):
                    during = screen
                if during is not None and ENDED in shown:
                    return during, screen
                if ENDED in shown:
                    break
                time.sleep(0.3)
        finally:
            tmux("kill-server")
    raise SystemExit(f"`{COMMAND}` did not show an active fault, or did not end; run it by hand to see why")


def picture(during: Text, at_end: Text) -> str:
    console = Console(file=io.StringIO(), width=COLUMNS, record=True, force_terminal=True)
    console.print(during, end="\n\n")
    console.rule("at the end", style="dim")
    console.print()
    console.print(at_end)
    svg = console.export_svg(title=COMMAND, theme=MONOKAI, unique_id="screen")
    return re.sub(r"@font-face \{.*?\}", "", svg, flags=re.DOTALL)  # the picture must not fetch a font


if __name__ == "__main__":
    Path(sys.argv[1]).write_text(picture(*capture_screens()), encoding="utf-8")
