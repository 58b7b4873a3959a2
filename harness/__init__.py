"""A fault-injection harness for distributed systems.

``docs/reference/api.md`` describes the names that this module exports.

They are imported on first use, so that ``import harness`` stays fast.
"""

from importlib import import_module

TYPE_CHECKING = False  # type checkers take this name as true; importing it from `typing` would be slow
if TYPE_CHECKING:
    from harness.api.bundling import bundle as bundle
    from harness.api.checking import check as check
    from harness.api.explaining import explain as explain
    from harness.api.listener import Interrupted as Interrupted
    from harness.api.loading import load as load
    from harness.api.reproducing import replay as replay
    from harness.api.reproducing import shrink as shrink
    from harness.api.retesting import add_known as add_known
    from harness.api.retesting import retest as retest
    from harness.api.running import run as run
    from harness.api.running import simulate as simulate
    from harness.checkers.checker import Checker as Checker
    from harness.checkers.checker import Inconclusive as Inconclusive
    from harness.errors import HarnessFault as HarnessFault
    from harness.errors import UserError as UserError
    from harness.programs.consensus.system import Consensus as Consensus
    from harness.record.quantiles import quantile as quantile
    from harness.systems.image import Image as Image
    from harness.systems.service import Service as Service
    from harness.systems.settings import Between as Between
    from harness.systems.settings import OneOf as OneOf
    from harness.systems.system import Refused as Refused
    from harness.systems.system import System as System
    from harness.systems.variables.variables import Variables as Variables
    from harness.workloads.specified.declarations import ANY as ANY
    from harness.workloads.specified.declarations import Specification as Specification
    from harness.workloads.specified.declarations import earlier as earlier
    from harness.workloads.specified.declarations import invariant as invariant
    from harness.workloads.specified.declarations import key as key
    from harness.workloads.specified.declarations import operation as operation
    from harness.workloads.specified.declarations import unique as unique
    from harness.workloads.workload import Workload as Workload
    from nemesis.faults import Fault as Fault
    from nemesis.plan import Plan as Plan

_EXPORTS = {
    "harness.api.bundling": ("bundle",),
    "harness.api.checking": ("check",),
    "harness.api.explaining": ("explain",),
    "harness.api.listener": ("Interrupted",),
    "harness.api.loading": ("load",),
    "harness.record.quantiles": ("quantile",),
    "harness.api.reproducing": ("replay", "shrink"),
    "harness.api.retesting": ("add_known", "retest"),
    "harness.api.running": ("run", "simulate"),
    "harness.checkers.checker": ("Checker", "Inconclusive"),
    "harness.systems.variables.variables": ("Variables",),
    "harness.errors": ("HarnessFault", "UserError"),
    "harness.programs.consensus.system": ("Consensus",),
    "harness.systems.image": ("Image",),
    "harness.systems.service": ("Service",),
    "harness.systems.settings": ("Between", "OneOf"),
    "harness.systems.system": ("Refused", "System"),
    "harness.workloads.specified.declarations": (
        "ANY",
        "Specification",
        "earlier",
        "invariant",
        "key",
        "operation",
        "unique",
    ),
    "harness.workloads.workload": ("Workload",),
    "nemesis.faults": ("Fault",),
    "nemesis.plan": ("Plan",),
}
_WRITE_REPORTS = ("explain", "replay", "retest", "run", "shrink", "simulate")
__all__ = sorted(name for names in _EXPORTS.values() for name in names)


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})


if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        module = next((module for module, names in _EXPORTS.items() if name in names), None)
        if module is None:
            raise AttributeError(f"module 'harness' has no attribute {name!r}")
        from harness.host.hidden_packages import explaining_hidden_packages

        with explaining_hidden_packages():
            if name in _WRITE_REPORTS:
                import_module("reports.text")  # they would find that it is hidden only after their runs
            return getattr(import_module(module), name)
