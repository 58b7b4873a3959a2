"""The classes from which old planted bugs derive.

``Proposer`` and ``Learner`` (the *roles*) were once chains of base classes, and a bug was a subclass of one of these.
Now a role is composed of *parts*, and a bug replaces a part. This module stands in for the base classes' modules (see
``old_modules.py``), and ``paxos_hooks.py`` makes the parts call an old bug's overrides.
"""

from collections.abc import Callable
from typing import Any

from harness._compat.paxos_hooks import make
from paxos_impl.learner import Learner
from paxos_impl.learning.tally import Tally
from paxos_impl.mutants.registry import all_mutants
from paxos_impl.parts import CORRECT
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.promises import PromiseBook
from paxos_impl.runtime.context import Context
from paxos_impl.state.sessions import StateMachine


def bundled_bug(id_: str) -> type:
    """Return a bundled planted bug in its old form, a subclass of the role.

    Its current form is a replacement for one part.
    """
    part_name, bug = all_mutants()[id_].classes[-1]
    part = getattr(CORRECT, part_name)
    role = Learner if part_name == "checksums" or part.__module__.startswith("paxos_impl.learning.") else Proposer
    return type(bug.__name__, (role,), {"planted_parts": {part: bug}, "make": make})


# The old base classes. Each name now refers to a subclass of the complete role.


class _OnClockSetBack:
    """Bugs call ``Election.on_clock_set_back(self, ...)`` to skip the overrides in the other base classes.

    So through the class, the method adjusts only the election's times. Through an instance, it adjusts all of them.
    """

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is not None:
            return Proposer.on_clock_set_back.__get__(instance)
        return lambda self, by_ns: self.followers.on_clock_set_back(by_ns)


class Election(Proposer):
    on_clock_set_back = _OnClockSetBack()


class Quorums(Proposer):
    def __init__(self, context: Context, promises: PromiseBook | Callable[[], PromiseBook]) -> None:
        super().__init__(context, promises if callable(promises) else type(promises))


class Applier(Learner):
    def __init__(self, context: Context, machine: StateMachine, make_tally: Any = Tally) -> None:
        super().__init__(context, machine, make_tally)


Requests = Reads = Leases = Changes = OwnDecrees = LearnerWatch = Quorums
Snapshots = SnapshotTransfer = Checksums = Applier
