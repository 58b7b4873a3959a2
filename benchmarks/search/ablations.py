"""Switches mechanisms of the search off in a copy of the source, so that the product needs no option for that."""

import shutil
from collections.abc import Iterable
from pathlib import Path

import click

SOURCE = ("harness", "nemesis", "paxos_impl", "reports", "benchmarks", "tests/blind_bugs")


def _without_stimuli(*names: str) -> dict[str, str]:
    return {"harness/programs/servers/storm/catalogue.py": "\n".join(f"del STIMULI[{name!r}]" for name in names)}


def _without_sweeps(*names: str) -> dict[str, str]:
    return {"harness/programs/servers/storm/selection.py": "\n".join(f"del SWEEPS[{name!r}]" for name in names)}


ABLATIONS = {
    "table": {"harness/programs/servers/storm/table/filler.py": "def allowed_ways(offer, kinds): return []"},
    "line-sweep": _without_sweeps("line sweep"),
    "race-sweep": _without_sweeps("race sweep"),
    "send-sweep": _without_sweeps("send sweep"),
    "broken-connections": {"nemesis/search_memory/kinds.py": "ONLY_ON_REQUEST |= {SEVER}"},
    "writes-in-doubt": _without_stimuli("writes in doubt"),
    "forgotten-vote": _without_stimuli("forgotten vote"),
    "disturbed-transfers": _without_sweeps("crashed join", "live transfer"),
    "joins": _without_stimuli("replaced member"),
    "favourites": {"harness/programs/servers/storm/turns.py": "FAVOURED_SHARE = 1"},
    "needed-disk": _without_stimuli("needed disk fails"),
    "comeback": _without_stimuli("comeback"),
    "at-rest": {"harness/programs/servers/storm/strikes.py": "del STRIKES['at rest']"},
    "endurance": _without_stimuli("minority away", "growing lag", "large batch"),
    "lost-tail": _without_stimuli("lost tail"),
    "old-messages": {"nemesis/search_memory/kinds.py": "ONLY_ON_REQUEST |= {WITHHOLD}"},
    "interleaving": {"nemesis/search_memory/kinds.py": "ONLY_ON_REQUEST |= {INTERLEAVE}"},
    "surges": {
        "nemesis/search_memory/kinds.py": "ONLY_ON_REQUEST |= {'surge'}",
        "nemesis/strategies/loads.py": "LIGHT_RATES = VIRTUAL_RATES; FEW_CLIENTS = CLIENTS",
    },
}
"""Mechanism -> a file -> the code to append to it."""


def copy_without(tree: Path, mechanisms: Iterable[str], copy: Path) -> Path:
    """Copy the source in ``tree`` to the new directory ``copy``, and switch the mechanisms off there."""
    for folder in SOURCE:
        shutil.copytree(tree / folder, copy / folder, ignore=shutil.ignore_patterns("__pycache__"))
    for mechanism in mechanisms:
        for name, code in ABLATIONS[mechanism].items():
            path = copy / name
            if not path.exists():
                raise click.UsageError(f"--without {mechanism}: that revision has no {name}")
            path.write_text(f"{path.read_text()}\n{code}\n")
    return copy
