"""Keeps a renamed member of a class working under its old name, also where a user's subclass overrides it.

Suppose that ``Machine.alone`` is now ``Machine.apply_isolated``, and that a user has written::

    class Mine(Machine):
        def alone(self):
            return super().alone()

The harness calls only the new name. Two descriptors lead that call through the user's code:

1. ``Mine.apply_isolated`` is an ``_Override``, which returns ``Mine.alone``.
2. ``Machine.alone``, which ``super()`` finds, is a ``RenamedMember``. It returns ``Machine.apply_isolated``.
"""

from __future__ import annotations

TYPE_CHECKING = False  # importing `typing` would double the time of `import harness`
if TYPE_CHECKING:
    from typing import Any


def forward_override(owner: type, subclass: type, old: str, new: str) -> None:
    """If the subclass overrides a member only under its old name, make the new name lead to that override."""
    nearest = next(base for base in subclass.__mro__ if old in vars(base) or new in vars(base))
    if nearest is not owner and new not in vars(nearest):
        setattr(subclass, new, _Override(nearest, old))


class _Override:
    """Leads from a new name to a subclass's override of the old one. The lookup is late, so that patching works."""

    def __init__(self, owner: type, old: str) -> None:
        self._owner = owner
        self._old = old

    def __get__(self, instance: object, owner: type) -> Any:
        member = vars(self._owner)[self._old]
        return member.__get__(instance, owner) if hasattr(member, "__get__") else member


class RenamedMember:
    """Forwards a member's old name to its new name on the same object."""

    def __init__(self, old: str, new: str) -> None:
        self._old = old
        self._new = new

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:
            return getattr(owner, self._new, self)
        overriding = [base for base in owner.__mro__ if self._old in vars(base) and vars(base)[self._old] is not self]
        if not overriding:
            return getattr(instance, self._new)
        # This is `super().old()` in an override. Skip all overriding classes, whose new name leads back to it.
        closest_to_original = overriding[-1]
        return getattr(super(closest_to_original, instance), self._new)

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self._new, value)
