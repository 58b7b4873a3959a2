"""The base class of the roles, and of the parts that the proposer and the learner are made of."""

from collections.abc import Callable
from dataclasses import dataclass

from paxos_impl.runtime.context import Context
from paxos_impl.runtime.local_roles import LocalRoles


@dataclass(eq=False, repr=False)
class Component:
    """Base of the roles and their parts: access to the context."""

    context: Context

    def __post_init__(self) -> None:
        self.config = self.context.config
        self.node = self.config.node
        self.send = self.context.gate.send
        self.trace = self.context.trace

    @property
    def local(self) -> LocalRoles:
        return self.context.local

    def set_timer(self, name: str, delay_ns: int) -> None:
        self.context.timers[name] = self.context.now_ns + delay_ns

    def clear_timer(self, name: str) -> None:
        self.context.timers.pop(name, None)

    def on_timer(self, name: str, handler: Callable[[], None]) -> None:
        self.context.timer_handlers[name] = handler
