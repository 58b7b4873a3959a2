"""The names of the nodes, from Maelstrom's flags ``--node-count``, ``--nodes``, ``--node`` and ``--nodes-file``."""

import re
from collections.abc import Callable, Sequence
from pathlib import Path

from harness.errors import UserError
from harness.maelstrom.messages import SERVICES

DEFAULT_COUNT = 5


def node_names(count: int | None, listed: Sequence[str], file: Path | None, note: Callable[[str], None]) -> list[str]:
    """Return the node names. Each item of ``listed`` may hold several, separated by commas. Raises UserError."""
    if file is not None:
        listed = [*listed, file.read_text(encoding="utf-8-sig", errors="replace")]
    names = [name for text in listed for name in re.split(r"[,\s]+", text) if name]
    if count is not None or not listed:
        if listed:
            note("--node-count overrides --nodes, as it does in Maelstrom")
        return [f"n{number}" for number in range(count or DEFAULT_COUNT)]
    if not names or (len(names) == 1 and names[0].isdecimal()):
        raise UserError("--nodes takes names, such as n1,n2,n3; for a number of nodes, use --node-count")
    for name in names:
        if name in SERVICES or re.fullmatch(r"c\d+", name):
            raise UserError(f"--nodes {name}: that is the name of a client or a service; use names such as n1,n2,n3")
    return names
