"""Runs planted bugs that override a method which has since moved out of ``Proposer`` or ``Learner`` (the *roles*).

The method now belongs to one of the role's components (*parts*), so nothing would call the override. For example::

    class Bug(Proposer):
        def counts_vote(self, source, slot, proposal): ...    # now Quorums.counts_vote

1. When ``Bug`` is defined, ``class_members.py`` sees the override, and sets ``Bug.make`` to ``make`` below.
2. ``make`` builds each part from a subclass in which that method is a *hook*: it calls the override, on the ``Bug``
   object that the part keeps as ``old_role``.
3. If the override calls ``super()``, a ``MovedMember`` leads it past the hook, to the part's own method.
"""

import functools
from collections.abc import Callable, Collection
from typing import Any

from harness._compat.class_members import MovedMember, overridden_old_members
from paxos_impl.learner import Learner
from paxos_impl.parts import CORRECT
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.quorums import Quorums
from paxos_impl.proposing.slots import Proposal


def make(role: Any, part: type, *args: Any, **kwargs: Any) -> Any:
    """Replaces ``Agent.make`` in a role that overrides moved methods: builds a part that calls those overrides."""
    # The part's class may be a planted bug too: one from ``paxos_roles.bundled_bug``, or one from the plan.
    bundled_bugs = getattr(role, "planted_parts", {})
    base = bundled_bugs.get(part) or role.context.planted.get(part, part)
    # The part's `__init__` may already call a hook, so it needs `old_role` before that.
    made: Any = object.__new__(_subclass_with_hooks(role.__class__, base))
    made.old_role = role
    made.__init__(role.context, *args, **kwargs)
    return made


@functools.cache
def _subclass_with_hooks(role: type, part: type) -> type:
    """A subclass of ``part`` whose methods call the role's overrides. ``hooked_methods`` lists their names."""
    overridden = overridden_old_members(Proposer if issubclass(role, Proposer) else Learner, role)
    hooks: dict[str, Any] = {}
    for old_name, member in overridden.items():
        if not isinstance(member, MovedMember):
            continue
        new_owner = getattr(CORRECT, member.field)  # the class of that part, without any bug
        moved_here = issubclass(part, new_owner)
        if moved_here and callable(getattr(part, member.name, None)):
            hooks[member.name] = _hook(old_name)
    if issubclass(part, Quorums):  # their interface has changed too; see below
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
        method_of_part = member.of(role)
        return method_of_part(*args, **kwargs)

    return call_on_part


# In the old interface, the quorum size was an attribute of the role, set before votes were counted. ``counts_vote`` and
# ``knows_members_of`` were called only if the membership could change.


def is_quorum(self: Any, members: Collection[int]) -> bool:
    """The old ``Proposer.is_quorum``, which had no parameter for the size."""
    method_of_part = MovedMember("quorums", "is_quorum").of(self)
    return bool(method_of_part(members, self.quorum_size))


def _is_quorum_hook(quorums: Any, nodes: Collection[int], size: int) -> Any:
    quorums.old_role.quorum_size = size
    return quorums.old_role.is_quorum(nodes)


def _counts_vote_hook(quorums: Any, source: int, slot: int, proposal: Proposal) -> Any:
    quorums.old_role.quorum_size = quorums.majority_of(proposal.members) if proposal.members else quorums.fixed_size
    return quorums.fixed or quorums.old_role.counts_vote(source, slot, proposal)


def _is_ready_for_hook(quorums: Any, slot: int) -> Any:
    return quorums.fixed or quorums.old_role.knows_members_of(slot)
