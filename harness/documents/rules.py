"""``docs/reference/rules.md``: every rule that a checker or an oracle may call broken, from the docstrings of their files."""

from __future__ import annotations

import inspect
import pkgutil
import re
from collections.abc import Iterator
from importlib import import_module

import msgspec

from harness import checkers
from harness.checkers import blackbox, recorded
from harness.checkers.linearizability.explain import RULES
from harness.checkers.linearizability.outcome import NAME
from harness.checkers.recorded import linearizable
from harness.paxos import checkers as paxos_checkers
from harness.paxos import oracles

_INTRO = """# Rules

Written by `make docs` from the docstrings of `harness/checkers/`; do not edit.

Each violation is reported with one of these rule ids. Campaigns, the shrinker and the mutation matrix group failures by them.
The rules in `blackbox/` and `linearizable.py` apply to your system, the others to the built-in Paxos. *Online* rules need
the exact order of the steps, so they are checked only during a run in the simulator or in lockstep.
"""
_SECTION = re.compile(r"\n\nRules?\b[^\n]*\n-+\n(.*?)(?=\n\n|\Z)", re.DOTALL)
_BULLET = re.compile(r"^\* (?P<names>[^:]+): (?P<text>.*?)(?=^\* |\Z)", re.DOTALL | re.MULTILINE)
_NAME = re.compile(r"[a-z0-9-]+/[A-Za-z0-9-]+")
_OVERVIEW = "all_oracles"
"""Its docstring says which file judges which rules."""


class Rule(msgspec.Struct, frozen=True):
    """Rules that are told of together."""

    names: tuple[str, ...]
    text: str


def rules_of(docstring: str) -> list[Rule]:
    """The bullets of its section "Rules", or "Rule"."""
    section = _SECTION.search(docstring)
    if section is None:
        return []
    return [
        Rule(tuple(_NAME.findall(bullet["names"])), " ".join(bullet["text"].split()))
        for bullet in _BULLET.finditer(section[1])
    ]


def judges() -> Iterator[tuple[str, str, list[Rule]]]:
    """(file, its first paragraph, its rules) of each checker and oracle that has any."""
    modules = {
        (module.name, package.__name__)
        for package in (checkers, oracles, paxos_checkers, recorded, blackbox)
        for module in pkgutil.iter_modules(package.__path__)
        if not module.ispkg and module.name != _OVERVIEW
    }
    for name, package in sorted(modules):
        docstring = inspect.getdoc(import_module(f"{package}.{name}")) or ""
        rules = rules_of(docstring)
        if rules:
            yield (
                f"blackbox/{name}" if package == blackbox.__name__ else name,
                " ".join(docstring.split("\n\n")[0].split()),
                rules,
            )


def document() -> str:
    """The text of docs/reference/rules.md."""
    lines = [_INTRO]
    for name, about, rules in judges():
        lines += [f"## `{name}.py`", "", about, "", "| rule | what must hold |", "|---|---|"]
        for rule in rules:
            names = "<br>".join(f"`{one}`" for one in rule.names)
            lines.append(f"| {names} | {rule.text.replace('|', chr(92) + '|')} |")
        if name == linearizable.__name__.rpartition(".")[2]:
            lines += ["", "| rule | what was found |", "|---|---|"]
            lines += [f"| `{NAME}/{one}` | {found} |" for one, found in RULES.items()]
        lines.append("")
    return "\n".join(lines)
