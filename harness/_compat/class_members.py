"""Gives a class the old members that ``old_members.py`` lists for it. Each form of entry has its descriptor.

    "alone": "apply_isolated"     RenamedMember    ``x.alone`` is ``x.apply_isolated``
    "old": "quorums.new"          MovedMember      ``x.old`` is ``x.quorums.new``; ``x.quorums`` is a *part* of ``x``
    "old": "timing.a.new"         TimingMember     ``x.old`` is ``x.timing.a.new`` (``timing_members.py``)
    "old": "module:function"      _OldMethod       ``x.old()`` is ``function(x)``

A user's subclass may also override an old member, which the harness no longer calls. Such a subclass is adapted when it
is defined: by ``renamed_members.py`` for a renamed member, and by ``paxos_hooks.py`` for a moved one. The latter is
named in strings here, so that importing ``harness`` does not load the built-in Paxos.
"""

from __future__ import annotations

from harness._compat.module_names import resolve
from harness._compat.renamed_members import RenamedMember, forward_override
from harness._compat.timing_members import TimingMember

TYPE_CHECKING = False  # importing `typing` would double the time of `import harness`
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any


def add_old_member(owner: type[Any], old: str, new: str) -> None:
    """Make ``owner.old`` mean ``new``: another member, ``field.member``, or a function given as ``module:name``."""
    if ":" in new:
        setattr(owner, old, _OldMethod(new))
    elif new.startswith("timing."):
        member = TimingMember(old, new)
        setattr(owner, old, member)
        _on_subclass(owner, member.adapt_subclass)
    elif "." in new:
        is_first_moved_member = not any(isinstance(member, MovedMember) for member in vars(owner).values())
        if is_first_moved_member:
            _on_subclass(owner, lambda subclass: _forward_overrides_to_parts(owner, subclass))
        field, name = new.split(".")
        setattr(owner, old, MovedMember(field, name))
    else:
        setattr(owner, old, RenamedMember(old, new))
        _on_subclass(owner, lambda subclass: forward_override(owner, subclass, old, new))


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


def _forward_overrides_to_parts(owner: type, subclass: type[Any]) -> None:
    """If the subclass overrides moved members, make it build parts that call them; see ``paxos_hooks.py``."""
    if overridden_old_members(owner, subclass):
        subclass.make = _OldMethod("harness._compat.paxos_hooks:make")


def overridden_old_members(owner: type, subclass: type) -> dict[str, object]:
    """Name -> forwarding descriptor, for the old members that ``subclass`` overrides.

    These are the members that have moved out of ``owner``.
    """
    derived_classes = subclass.__mro__[: subclass.__mro__.index(owner)]
    overridden: dict[str, object] = {}
    for derived in derived_classes:
        for name in vars(derived):
            member = vars(owner).get(name)
            if isinstance(member, MovedMember | _OldMethod):
                overridden[name] = member
    return overridden


class MovedMember:
    """Forwards an old member to the attribute ``name`` of the part that is stored in ``field``."""

    def __init__(self, field: str, name: str) -> None:
        self.field = field
        self.name = name

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:
            return resolve("harness._compat.paxos_hooks:unbound")(self)
        return self.of(instance)

    def of(self, instance: object) -> Any:
        """The member of ``instance``'s part."""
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
