"""Generates edits that change a Paxos's timing and leave its bug in: other timeouts, added sleeps and batching."""

import itertools
import random
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from benchmarks.children import ROOT
from benchmarks.own_paxos.catalogue import PROGRAMS
from benchmarks.own_paxos.edit import Edit


def _before(file: str, line: str, *added: str) -> Edit:
    """An edit that inserts lines, at the indentation of ``line``."""
    indent = line.removesuffix(line.lstrip())
    return Edit(file, f"\n{line}", "".join(f"\n{indent}{one}" for one in added) + f"\n{line}")


AMOUNTS = {
    "longer timeouts": (4, 7, 12, 30, 100),
    "shorter timeouts": (0.1, 0.2, 0.4),
    "sleep for each message": (0.002, 0.01, 0.03),
    "sleep for each sync": (0.005, 0.02, 0.05),
    "sleep in a takeover": (0.5, 1.5, 4),
    "batching": (0.01, 0.03, 0.1),
}
"""The kind of an edit -> its factors, or its times in seconds."""
_SLEEP = '__import__("time").sleep({amount})'
_UNTIL_TICK = '{amount} - __import__("time").monotonic() % {amount}'


def _read_in_batches(socket: str) -> list[str]:
    """After an idle time, wait for the next tick, and then handle all that has arrived."""
    is_readable = f'__import__("select").select([{socket}], [], [], %s)[0]'
    return [
        f"if not {is_readable % 0} and {is_readable % f'{socket}.gettimeout()'}:",
        f'    __import__("time").sleep({_UNTIL_TICK})',
    ]


class Program(NamedTuple):
    source: Path
    system: str
    timeouts: Edit
    edits: dict[str, Edit]

    def edit(self, kind: str) -> Edit:
        return self.timeouts if kind.endswith("timeouts") else self.edits[kind]


UDP = Program(
    PROGRAMS / "udp",
    "system.py",
    Edit("proposer.py", "\nTIMEOUT = ", "\nTIMEOUT = {amount} * "),
    {
        "sleep for each message": _before("transport.py", '        return message if message["to"]', _SLEEP),
        "sleep for each sync": _before("transport.py", '        if BUG != "no_fsync":', _SLEEP),
        "sleep in a takeover": _before("proposer.py", "        self.phase = 2", "if accepted:", f"    {_SLEEP}"),
        "batching": _before("transport.py", "        try:\n            message", *_read_in_batches("self.sock")),
    },
)
LEADER = Program(
    PROGRAMS / "leader",
    "system.py:MultiPaxos",
    Edit("core.py", "\nSLOWER = ", "\nSLOWER = {amount} * "),
    {
        "sleep for each message": _before("server.py", "                self.replica.receive(", _SLEEP),
        "sleep for each sync": _before("server.py", "        os.fsync(self.file.fileno())", _SLEEP),
        "sleep in a takeover": Edit("core.py", "    def lead(self):\n", f"    def lead(self):\n        {_SLEEP}\n"),
        "batching": Edit(
            "server.py",
            "            link.write(encode(message))\n",
            '            batch = vars(link).setdefault("batch", [])\n'
            "            batch.append(encode(message))\n"
            "            if len(batch) == 1:\n"
            '                flush = lambda: link.write(b"".join(vars(link).pop("batch")))\n'
            f"                asyncio.get_running_loop().call_later({_UNTIL_TICK}, flush)\n",
        ),
    },
)
EXAMPLE = Program(
    ROOT / "harness/examples/own_paxos",
    "my_paxos.py",
    Edit("agents.py", "\nTIMEOUT_S = ", "\nTIMEOUT_S = {amount} * "),
    {
        "sleep for each message": _before("agents.py", '                getattr(self, "on_"', _SLEEP),
        "sleep for each sync": _before("agents.py", "        os.fsync(self.file.fileno())", _SLEEP),
        "sleep in a takeover": _before(
            "agents.py", '            self.broadcast("acceptor", "accept"', "if votes:", f"    {_SLEEP}"
        ),
        "batching": _before(
            "agents.py", "            with contextlib.suppress(TimeoutError):", *_read_in_batches("self.socket")
        ),
    },
)


class Subject(NamedTuple):
    """A program with one mistake. The setting ``bug`` or the edit ``mistake`` plants it."""

    program: Program
    bug: str = ""
    mistake: Edit | None = None
    nodes: int | None = None

    def write(self, folder: Path, *, is_fixed: bool = False) -> None:
        shutil.copytree(self.program.source, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("__pycache__"))
        if self.mistake is not None and not is_fixed:
            self.mistake.apply(folder)


SUBJECTS = {
    "udp-ignore_accepted": Subject(UDP, "ignore_accepted"),
    "udp-promise_not_saved": Subject(UDP, "promise_not_saved"),
    "leader-omit_decided": Subject(LEADER, "omit_decided"),
    "leader-promise_volatile": Subject(LEADER, "promise_volatile"),
    "leader-even_majority": Subject(LEADER, "even_majority", nodes=4),
    "example-ignores_votes": Subject(EXAMPLE, mistake=Edit("agents.py", "max(votes)[1] if votes else ", "")),
}


def timing_edits(seed: str) -> Iterator[tuple[str, float]]:
    """The kind and the amount of each. Longer timeouts come first, and then the other kinds take turns."""
    draw = random.Random(seed)
    first, *others = AMOUNTS
    draw.shuffle(others)
    for kind in itertools.cycle([first, *others]):
        yield kind, draw.choice(AMOUNTS[kind])
