"""Written against the manual of release 0bcf380, where it also passes. Never update it."""

from harness import (
    Checker,
    Fault,
    HarnessFault,
    Inconclusive,
    Plan,
    Refused,
    System,
    UserError,
    Workload,
    check,
    simulate,
)
from harness.checkers.case import Case, conclude
from harness.examples import small_store
from harness.examples.my_store import Client
from harness.record.results import CheckResult, Violation
from harness.systems.etcd import Etcd
from nemesis.faults.disks import DiskCondition
from nemesis.faults.fault import LONGEST_NS, Parameter, ParameterSpec
from nemesis.faults.kind import Kind
from nemesis.faults.messages import WHICH_MESSAGES, OnMessages

assert all(issubclass(one, Exception) for one in (HarnessFault, Inconclusive, Refused, UserError))
assert all(
    isinstance(one, type) for one in (Case, CheckResult, Checker, Client, ParameterSpec, Plan, Violation, Workload)
)
assert issubclass(Etcd, System) and all(isinstance(one, type) for one in (DiskCondition, Kind, OnMessages))
assert callable(conclude) and small_store.__file__ and LONGEST_NS and Parameter and WHICH_MESSAGES
assert Fault("kill", "one", at_ns=10**9).at_ns == 10**9

campaign = simulate(runs=2, mutant="P01", jobs=1)
assert campaign.verdict == "FAIL"
assert check(campaign.failed_runs[0]).verdict == "FAIL"
