"""Gives a class the old members that ``old_members.py`` lists for it. Each form of entry has its descriptor.

    "alone": "apply_isolated"     _RenamedMember   ``x.alone`` is ``x.apply_isolated``
    "old": "quorums.new"          MovedMember      ``x.old`` is ``x.quorums.new``; ``x.quorums`` is a *part* of ``x``
    "old": "module:function"      _OldMethod       ``x.old()`` is ``function(x)``

Forwarding alone is not enough for a user's subclass that overrides ``alone``, because the harness calls only
``apply_isolated``. So when such a subclass is defined, it gets an ``_Override`` under the new name. A call then runs:

    x.apply_isolated() -> _Override -> the user's alone() -> super().alone() -> _RenamedMember -> the original method

``paxos_roles.py`` does the same for overrides of moved members.
"""

from __future__ import annotations

from harness._compat.module_names import resolve

TYPE_CHECKING = False  # importing `typing` would double the time of `import harness`
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any


def add_old_member(owner: type[Any], old: str, new: str) -> None:
    """Make ``owner.old`` mean ``new``: another member, ``field.member``, or a function given as ``module:name``."""
    if ":" in new:
        setattr(owner, old, _OldMethod(new))
    elif "." in new:
        is_first_moved_member = not any(isinstance(member, MovedMember) for member in vars(owner).values())
        if is_first_moved_member:
            _on_subclass(owner, lambda subclass: _forward_overrides_to_parts(owner, subclass))
        field, name = new.split(".")
        setattr(owner, old, MovedMember(field, name))
    else:
        setattr(owner, old, _RenamedMember(old, new))
        _on_subclass(owner, lambda subclass: _forward_override(owner, subclass, old, new))


def _on_subclass(owner: type[Any], adapt: Callable[[type[Any]], None]) -> None:
    """Call ``adapt`` on each future subclass of ``owner``, after the hooks that it already has."""
    previous = vars(owner).get("__init_subclass__")

    def init_subclass(subclass: type[Any], /, **options: Any) -> None:
        if previous:
            bound_to_subclass = previous.__get__(None, subclass)  # it is a classmethod
            bound_to_subclass(**options)
        else:
            super(owner, subclass).__init_subclass__(**options)
        adapt(subclass)

    owner.__init_subclass__ = classmethod(init_subclass)  # type: ignore[assignment]


def _forward_override(owner: type, subclass: type, old: str, new: str) -> None:
    """If the subclass overrides a member only under its old name, make the new name lead to that override."""
    nearest = next(base for base in subclass.__mro__ if old in vars(base) or new in vars(base))
    if nearest is not owner and new not in vars(nearest):
        setattr(subclass, new, _Override(nearest, old))


def _forward_overrides_to_parts(owner: type, subclass: type[Any]) -> None:
    """If the subclass overrides moved members, make it build components that call them; see ``paxos_roles.py``."""
    if overridden_old_members(owner, subclass):
        subclass.make = _OldMethod("harness._compat.paxos_roles:make")


def overridden_old_members(owner: type, subclass: type) -> dict[str, object]:
    """Name -> forwarding descriptor, for the old members that ``subclass`` overrides.

    These are the members that have moved out of ``owner``.
    """
    derived_classes = subclass.__mro__[: subclass.__mro__.index(owner)]
    names = (name for derived in derived_classes for name in vars(derived))
    return {name: vars(owner)[name] for name in names if isinstance(vars(owner).get(name), MovedMember | _OldMethod)}


class MovedMember:
    """Forwards an old member to the attribute ``name`` of the component that is stored in ``field``."""

    def __init__(self, field: str, name: str) -> None:
        self.field = field
        self.name = name

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:
            return resolve("harness._compat.paxos_roles:unbound")(self)
        part = getattr(instance, self.field)
        # `super().old()` in an override must reach the part's own method, not the hook that calls the override.
        is_hooked = self.name in getattr(part, "hooked_methods", ())
        return getattr(super(type(part), part) if is_hooked else part, self.name)

    def __set__(self, instance: object, value: object) -> None:
        setattr(getattr(instance, self.field), self.name, value)


class _OldMethod:
    """A method or property that is given as ``module:name``, and imported when it is first used."""

    def __init__(self, function: str) -> None:
        self._function = function

    def __get__(self, instance: object, owner: type) -> Any:
        return resolve(self._function).__get__(instance, owner)


class _Override:
    """Leads from a new name to a subclass's override of the old one. The lookup is late, so that patching works."""

    def __init__(self, owner: type, old: str) -> None:
        self._owner = owner
        self._old = old

    def __get__(self, instance: object, owner: type) -> Any:
        member = vars(self._owner)[self._old]
        return member.__get__(instance, owner) if hasattr(member, "__get__") else member


class _RenamedMember:
    """Forwards a member's old name to its new name on the same object."""

    def __init__(self, old: str, new: str) -> None:
        self._old = old
        self._new = new

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:
            return getattr(owner, self._new, self)
        overriding = [base for base in owner.__mro__ if vars(base).get(self._old, self) is not self]
        if not overriding:
            return getattr(instance, self._new)
        # This is `super().old()` in an override. Skip all overriding classes, whose new name leads back to it.
        return getattr(super(overriding[-1], instance), self._new)

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self._new, value)
