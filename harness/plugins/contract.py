"""The interface between generic code and one kind of system under test.

Generic code never branches on the kind of system. It gets the plan's plug-in from ``registry.py``, and reads a capability or
calls a method. Every plug-in is loaded at start-up, so its methods import what they need only when they are called.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from harness.api.planning import TaskMaker
    from harness.backends.entry import BackendEntry
    from harness.checkers.case import Case
    from harness.record.results import CheckResult
    from harness.regression.measure import Measured
    from harness.runs.run import Procedure
    from harness.search.runner import Runner
    from nemesis.plan import Plan, SystemUsed


class Plugin(ABC):
    deployments: tuple[str, ...]
    """The values of ``plan.cluster.deployment`` that its systems use."""
    chained_faults = False
    """Whether faults can depend on how the run unfolds (``until``, ``from_ns``, ``storm``)."""
    traces_protocol = False
    """Whether nodes report each protocol step, so that triggers wait for steps instead of system calls and log lines."""
    has_simulator = False
    """Whether deterministic runs happen in memory and start no programs."""
    has_planted_bugs = False
    sends_malformed_requests = False
    history_model: str | None = None
    """The model that an exported history names. None means the workload's model."""
    strategies: Sequence[tuple[str, str, float]] = ()
    """The name, description and portfolio weight of each strategy that only this plug-in's systems use."""
    strategy_package = ""
    """The package that has a module for each of these strategies, unless ``nemesis.strategies`` has it."""

    @abstractmethod
    def handles(self, plan: Plan) -> bool: ...

    @abstractmethod
    def system(self, plan: Plan) -> SystemUsed:
        """Return the system as the user would name it."""

    def title(self, plan: Plan) -> str:
        """Return the system's name in results.json."""
        return self.system(plan).name

    # Planning. ``given`` holds the normalized options of the public API.

    @abstractmethod
    def tasks(self, system: str | SystemUsed, given: dict[str, Any], backend: str | None, simulated: bool) -> TaskMaker:
        """Return a function that generates the task for a seed. ``simulated`` is set for ``torture simulate``."""

    @abstractmethod
    def with_options(self, plan: Plan, given: dict[str, Any], note: Callable[[str], None]) -> Plan:
        """Apply the remaining options to a plan that the user wrote. Raises UserError for options that do not fit."""

    def warnings(self, plan: Plan) -> Iterable[str]:
        """Return likely mistakes in the system's definition."""
        return ()

    # Running.

    def backends(self) -> Sequence[BackendEntry]:
        """Return the backends that this plug-in adds to the generic ones, the default first."""
        return ()

    @abstractmethod
    def procedure(self) -> type[Procedure]: ...

    @abstractmethod
    def runner(self, backend: str) -> Runner: ...

    @abstractmethod
    def measure(self, plan: Plan) -> Measured:
        """Run the plan deterministically, and measure it for the regression gate."""

    # Checking.

    @abstractmethod
    def check(self, case: Case) -> Sequence[CheckResult]: ...

    def counts(self, case: Case) -> Mapping[str, Any]:
        """Return additional counts for results.json."""
        return {}

    def excused_calls(self, case: Case) -> frozenset[int]:
        """Return the indexes of the calls whose wrong results are explained by an injected fault and so are not violations."""
        return frozenset()

    def coverage_points(self) -> dict[str, str]:
        """Return the name and description of each coverage point that is known before any run."""
        return {}
