"""The schedulers under their old class names. In earlier releases, their backend parameter was called ``world``."""

from collections.abc import Callable

from nemesis.backend_interface import FaultHost
from nemesis.plan import Plan
from nemesis.scheduling.retrying_scheduler import RetryingScheduler
from nemesis.scheduling.scheduler import Record, Scheduler


class Conductor(Scheduler):
    def __init__(self, plan: Plan, world: FaultHost, record: Record) -> None:
        super().__init__(plan, world, record)


class PatientConductor(RetryingScheduler, Conductor):
    def __init__(self, plan: Plan, world: FaultHost, record: Record, served: Callable[[], bool]) -> None:
        super().__init__(plan, world, record, served)
