"""Keeps the members that have moved from the protocol's classes into their timing, for old planted bugs.

With the entry ``"on_votes_overdue": "timing.proposals.on_votes_overdue"``, the old name leads along that path.
If a subclass overrides the old name, each of its instances puts that override in place of the timing's method.
"""

from __future__ import annotations

from functools import reduce, wraps
from types import FunctionType

from harness._compat.module_names import resolve

TYPE_CHECKING = False  # importing `typing` would double the time of `import harness`
if TYPE_CHECKING:
    from typing import Any


class TimingMember:
    def __init__(self, old: str, path: str) -> None:
        self._old = old
        _, *self._fields, self._name = path.split(".")

    def __get__(self, instance: Any, owner: type) -> Any:
        if instance is None:
            return lambda part, *arguments, **options: self.__get__(part, owner)(*arguments, **options)
        holder = self._holder(instance)
        method = getattr(type(holder), self._name, None)
        if isinstance(method, FunctionType):
            return method.__get__(holder)  # `super().old()` must not lead back to the override
        return getattr(holder, self._name)

    def __set__(self, instance: Any, value: object) -> None:
        setattr(self._holder(instance), self._name, value)

    def adapt_subclass(self, subclass: Any) -> None:
        nearest = next(base for base in subclass.__mro__ if self._old in vars(base))
        if not isinstance(vars(nearest)[self._old], FunctionType):
            return
        own_init = vars(subclass).get("__init__")

        @wraps(subclass.__init__)
        def init(instance: Any, *arguments: Any, **options: Any) -> None:
            if own_init is None:
                super(subclass, instance).__init__(*arguments, **options)
            else:
                own_init(instance, *arguments, **options)
            self._install_override(instance)

        subclass.__init__ = init

    def _install_override(self, instance: Any) -> None:
        holder = self._holder(instance)
        replaced = getattr(holder, self._name)
        override = getattr(instance, self._old)
        setattr(holder, self._name, override)
        handlers = instance.context.timer_handlers if hasattr(instance, "context") else {}  # a client has no timers
        handlers.update({timer: override for timer, handler in handlers.items() if handler == replaced})
        if self._old == "limit_flight":  # the constructor used to call it
            override(instance.flight_bytes)

    def _holder(self, instance: Any) -> Any:
        """The object that has the member now."""
        timing = instance.timing
        config = getattr(instance, "context", instance).config
        is_in_fixed_timing = not self._fields and hasattr(timing, self._old)
        if not config.adaptive and not is_in_fixed_timing:
            timing = resolve("harness._compat.idle_timing:adaptive_twin")(timing)
        return reduce(getattr, self._fields, timing)
