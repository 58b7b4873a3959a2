"""A runner whose bugs are functions of the plan, for testing what follows a failure in milliseconds."""

import random
import tempfile
from pathlib import Path

from msgspec.structs import replace

from harness.failures.findings.symptoms import CRASH, WRONG_DATA, Failure
from harness.failures.reproducing.recorded_runner import RecordedRunner
from harness.failures.reproducing.runner import Anchor, Attempt, Begun
from harness.record.results import Verdict, Violation
from nemesis.faults import Fault
from nemesis.plan import SECOND, Cluster, Plan, SystemUsed, encode_plan
from nemesis.plan.reproducer import Symptom

LOST = Symptom("durability/lost-write", WRONG_DATA, "Lost write")
PANIC = Symptom("crash/panic", CRASH, "Panic", "log not found")
SITE = "file:rename snapshot"
BUGS = {
    "clock": (LOST, {"clock_jump", "partition"}),
    "disk": (LOST, {"sync_error", "kill"}),
    "clock and action": (LOST, {"clock_jump", "action"}),
    "action": (LOST, {"action"}),
    "full": (PANIC, {"disk_full"}),
    "window": (PANIC, {"kill"}),
}
"""Name -> the symptom, and the kinds of fault that one episode must have. The last bug needs its kill right after ``SITE``."""
LUCKY_SEED = -7
"""Under this seed, a timed kill hits that window."""


def plan_of(*episodes, seed=0):
    faults = []
    for number, kinds in enumerate(episodes):
        from_ns = (1 + 5 * number) * SECOND
        for place, kind in enumerate(kinds.split()):
            times = {"from_ns": from_ns, "at_ns": from_ns + 1000 * (place + 1), "duration_ns": SECOND + place}
            params = {"name": "transfer"} if kind == "action" else {}
            faults.append(Fault(kind, "agent:@leader", params=params, scenario=str(number), **times))
    duration_ns = 5 * (len(episodes) + 1) * SECOND
    system = {"cluster": Cluster("system", 3), "system": SystemUsed("raft_kv")}
    return Plan(seed=seed, faults=tuple(faults), duration_ns=duration_ns, **system)


class BugModel(RecordedRunner):
    def __init__(self, *bugs, rate=1.0, has_site=True):
        super().__init__("virtual")
        self.bugs = bugs
        self.rate = rate
        self.has_site = has_site

    def attempt(self, plan, scratch, **_):
        directory = tempfile.mkdtemp(dir=scratch)
        Path(directory, "plan.json").write_bytes(encode_plan(plan))
        begun = {
            index: Begun(_start_ns(fault), ("n1",), "n1", anchors=(Anchor("n1", SITE, 10, 0),))
            for index, fault in enumerate(plan.faults)
            if self.has_site or not fault.trigger
        }
        passed = Attempt("", "", begun=begun, digest=str(plan.seed), directory=directory, final_cut_ns=None)
        failures = tuple(self._failures(plan))
        if not failures or random.Random(plan.seed).random() > self.rate:
            return passed
        rule = failures[0].symptom.rule
        return replace(passed, rule=rule, verdict=Verdict.FAIL, symptoms=failures, violations=(Violation(rule, ""),))

    def _failures(self, plan):
        for from_ns in dict.fromkeys(fault.from_ns for fault in plan.faults):
            episode = [fault for fault in plan.faults if fault.from_ns == from_ns]
            is_aimed = any(fault.kind == "kill" and SITE in str(fault.trigger) for fault in episode)
            for name in self.bugs:
                symptom, kinds = BUGS[name]
                if kinds <= {fault.kind for fault in episode} and (
                    name != "window" or is_aimed or plan.seed == LUCKY_SEED
                ):
                    time_ns = max(map(_start_ns, episode)) + 1
                    yield Failure(symptom, name, time_ns, time_ns)

    def keep(self, plan, attempt, directory):
        Path(attempt.directory).rename(directory)


def _start_ns(fault):
    return fault.at_ns or (fault.from_ns or 0) + fault.wait_ns + fault.after_ns
