"""A fault-injection harness for distributed systems.

``docs/reference/api.md`` describes the names that this module exports.

They are imported on first use, so that ``import harness`` stays fast.
"""

lazy from harness.api.bundling import bundle
lazy from harness.api.checking import check
lazy from harness.api.explaining import explain
lazy from harness.api.listener import Interrupted
lazy from harness.api.loading import load
lazy from harness.api.reproducing import replay, shrink
lazy from harness.api.retesting import add_known, retest
lazy from harness.api.running import run, simulate
lazy from harness.checkers.checker import Checker, Inconclusive
lazy from harness.errors import HarnessFault, UserError
lazy from harness.programs.consensus.system import Consensus
lazy from harness.record.quantiles import quantile
lazy from harness.systems.image import Image
lazy from harness.systems.service import Service
lazy from harness.systems.settings import Between, OneOf
lazy from harness.systems.system import Refused, System
lazy from harness.systems.variables.variables import Variables
lazy from harness.workloads.specified.declarations import ANY, Specification, earlier, invariant, key, operation, unique
lazy from harness.workloads.workload import Workload
lazy from nemesis.faults import Fault
lazy from nemesis.plan import Plan

__all__ = [
    "ANY",
    "Between",
    "Checker",
    "Consensus",
    "Fault",
    "HarnessFault",
    "Image",
    "Inconclusive",
    "Interrupted",
    "OneOf",
    "Plan",
    "Refused",
    "Service",
    "Specification",
    "System",
    "UserError",
    "Variables",
    "Workload",
    "add_known",
    "bundle",
    "check",
    "earlier",
    "explain",
    "invariant",
    "key",
    "load",
    "operation",
    "quantile",
    "replay",
    "retest",
    "run",
    "shrink",
    "simulate",
    "unique",
]
