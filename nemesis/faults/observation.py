"""How a backend checks that a fault really happens, without relying on the code that injects it.

The scheduler asks for an ``Observer`` before it injects a fault. The observer adds nothing to the evidence if it sees the
effect, and otherwise ``CONTRADICTED`` or ``NOT_OBSERVED`` (``evidence.py``).
"""

from typing import Protocol, runtime_checkable

from nemesis.backend_interface import Evidence
from nemesis.faults.steps import Active


class Observer:
    """Watches one fault. This base class watches nothing, as in a simulation."""

    def after_inject(self) -> Evidence:
        """Not called if the injection has raised an exception."""
        return {}

    def before_heal(self) -> Evidence:
        return {}

    def after_heal(self, evidence: Evidence) -> Evidence:
        """``evidence`` is what the healing has returned."""
        return {}


@runtime_checkable
class ObservingHost(Protocol):
    def observer_for(self, active: Active) -> Observer:
        """Start to watch a fault that is about to be injected."""
