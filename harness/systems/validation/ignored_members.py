"""Warns of the entries of a user's ``undoes`` and ``excluded_faults`` that have no effect."""

from collections.abc import Iterator

from harness.systems.loading import hooks
from harness.systems.system import System
from nemesis.faults import KINDS
from nemesis.suggest import did_you_mean


def ignored_members(system: System) -> Iterator[str]:
    owner = type(system).__name__
    for undo, done in system.undoes.items():
        if hooks.undoing_actions(system).get(undo) != done and "undoes" in vars(type(system)):
            yield f"the harness ignores {owner}.undoes[{undo!r}], because actions does not list both {undo} and {done}"
    excluded = system.excluded_faults
    if isinstance(excluded, str) and excluded:
        yield f"{owner}.excluded_faults must be a tuple to take full effect: ({excluded!r},)"
    else:
        for kind in (kind for kind in excluded if kind not in KINDS):
            yield f"{owner}.excluded_faults names {kind!r}, which is no kind of fault{did_you_mean(str(kind), KINDS)}"
