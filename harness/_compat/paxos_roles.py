"""Runs planted bugs written for the old ``Proposer`` and ``Learner`` (the *roles*), each a chain of base classes.

Such a bug overrides a method that has since moved from the role to one of its components (*parts*); see
``old_members.py``. The role then builds that part from a subclass that calls the override. This module also replaces
the old base classes' modules.

For a subclass ``Bug(Proposer)`` that overrides one moved method:

1. The import hook sees the override, and sets ``Bug.make`` to ``make`` below.
2. ``make`` builds each part from a subclass (``_hooked``), in which that method is a *hook*: it calls the override.
3. If the override calls ``super()``, a ``MovedMember`` leads it past the hook, to the part's own method.
"""

import functools
from collections.abc import Callable, Collection
from typing import Any

from harness._compat.class_members import MovedMember, overridden_old_members
from paxos_impl.agent import Context
from paxos_impl.learner import Learner
from paxos_impl.mutants.registry import all_mutants
from paxos_impl.parts import CORRECT
from paxos_impl.promises import PromiseBook
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.quorums import Quorums as NewQuorums
from paxos_impl.proposing.slots import Proposal
from paxos_impl.sessions import StateMachine
from paxos_impl.tally import Tally


def make(role: Any, part: type, *args: Any, **kwargs: Any) -> Any:
    """Replaces ``Agent.make`` in a role that overrides moved methods: builds a part that calls those overrides."""
    base = getattr(role, "planted_parts", {}).get(part) or role.context.planted.get(part, part)
    # The part's `__init__` may already call a hook, so it needs `old_role` before that.
    made: Any = object.__new__(_hooked(role.__class__, base))
    made.old_role = role
    made.__init__(role.context, *args, **kwargs)
    return made


@functools.cache
def _hooked(role: type, part: type) -> type:
    """A subclass of ``part`` whose methods call the role's overrides."""
    overridden = overridden_old_members(Proposer if issubclass(role, Proposer) else Learner, role)
    hooks: dict[str, Any] = {}
    for old_name, member in overridden.items():
        if not isinstance(member, MovedMember):
            continue
        moved_here = issubclass(part, getattr(CORRECT, member.field))
        if moved_here and callable(getattr(part, member.name, None)):
            hooks[member.name] = _hook(old_name)
    if issubclass(part, NewQuorums):
        hooks |= {"is_quorum": _is_quorum_hook, "counts_vote": _counts_vote_hook, "is_ready_for": _is_ready_for_hook}
    return type(part.__name__, (part,), {**hooks, "hooked_methods": frozenset(hooks)})


def _hook(old: str) -> Callable[..., Any]:
    def call_override(part: Any, *args: Any, **kwargs: Any) -> Any:
        override = getattr(part.old_role, old)
        return override(*args, **kwargs)

    return call_override


def unbound(member: MovedMember) -> Any:
    """The value of ``Proposer.old_method``: a function that takes the role as its first argument."""
    method = getattr(getattr(CORRECT, member.field, None), member.name, None)
    if method is None:
        return member  # an attribute of instances

    @functools.wraps(method)
    def call_on_part(role: Any, *args: Any, **kwargs: Any) -> Any:
        method_of_part = member.__get__(role, type(role))
        return method_of_part(*args, **kwargs)

    return call_on_part


# In the old interface, the quorum size was an attribute of the role, set before votes were counted. ``counts_vote`` and
# ``knows_members_of`` were called only if the membership could change.


def is_quorum(self: Any, members: Collection[int]) -> bool:
    """The old ``Proposer.is_quorum``, which had no parameter for the size."""
    method_of_part = MovedMember("quorums", "is_quorum").__get__(self, type(self))
    return bool(method_of_part(members, self.quorum_size))


def _is_quorum_hook(quorums: Any, nodes: Collection[int], size: int) -> Any:
    quorums.old_role.quorum_size = size
    return quorums.old_role.is_quorum(nodes)


def _counts_vote_hook(quorums: Any, source: int, slot: int, proposal: Proposal) -> Any:
    quorums.old_role.quorum_size = quorums.majority_of(proposal.members) if proposal.members else quorums.fixed_size
    return quorums.fixed or quorums.old_role.counts_vote(source, slot, proposal)


def _is_ready_for_hook(quorums: Any, slot: int) -> Any:
    return quorums.fixed or quorums.old_role.knows_members_of(slot)


def bundled_bug(id_: str) -> type:
    """Return a bundled planted bug in its old form, a subclass of the role.

    Its current form is a replacement for one part.
    """
    place, bug = all_mutants()[id_].classes[-1]
    part = getattr(CORRECT, place)
    role = Proposer if part.__module__.startswith("paxos_impl.proposing.") else Learner
    return type(bug.__name__, (role,), {"planted_parts": {part: bug}, "make": make})


# The old base classes. Each name now refers to a subclass of the complete role.


class _OnlyTheElectionsTimes:
    """Bugs call ``Election.on_clock_set_back(self, ...)`` to skip the overrides in the other base classes."""

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is not None:
            return Proposer.on_clock_set_back.__get__(instance)
        return lambda self, by_ns: self.followers.on_clock_set_back(by_ns)


class Election(Proposer):
    on_clock_set_back = _OnlyTheElectionsTimes()


class Quorums(Proposer):
    def __init__(self, context: Context, promises: PromiseBook | Callable[[], PromiseBook]) -> None:
        super().__init__(context, promises if callable(promises) else type(promises))


class Applier(Learner):
    def __init__(self, context: Context, machine: StateMachine, make_tally: Any = Tally) -> None:
        super().__init__(context, machine, make_tally)


Requests = Reads = Leases = Changes = OwnDecrees = LearnerWatch = Quorums
Snapshots = SnapshotTransfer = Checksums = Applier
