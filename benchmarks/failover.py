"""Failover: how long clients wait when the leader of three replicas is killed (SIGKILL), in units of election timeouts.

The wait lasts from the killed leader's last reply to its successor's first reply, as seen by the clients. The unit is
the minimum election timeout; each actual timeout is between one and two times that.
"""

import statistics
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

from benchmarks.measure import Report, Table, busy_share
from benchmarks.peers import PeerFailed
from harness.paxos.runners import in_real_time
from harness.record.rows import FaultEvent, Operation, RecordedRun
from harness.runs.run import record_run
from nemesis.faults import Fault
from nemesis.plan import SECOND, Plan, Workload

KILLS = 20
QUICK_KILLS = 3
FIRST_NS = 1 * SECOND
PERIOD_NS = 1_250_000_000
DOWN_NS = 600_000_000
"""In virtual time; real time is longer by ``timing.scale``."""
DEFAULT_WORKLOAD = Workload(clients=16, rate=400.0, keys=16, mix={"write": 1.0})


def report(quick: bool, say: Callable[[str], None]) -> Report:
    plan = in_real_time(kill_plan(QUICK_KILLS if quick else KILLS))
    timeout_ns = round(plan.timing.election_timeout_ns * plan.timing.scale)
    busy = busy_share(0.5)
    with tempfile.TemporaryDirectory(prefix="paxos-benchmark-", ignore_cleanup_errors=True) as store:
        ran = record_run(plan, Path(store))
        if ran.errors or ran.interrupted:
            raise PeerFailed(f"failover: {'; '.join(ran.errors) or 'interrupted'}")
        record = RecordedRun(ran.directory)
        names = [f"r{node}" for node in range(plan.cluster.nodes)]
        waits_ns = outages_ns(record.faults(), record.history(), names)
    if not waits_ns:
        raise PeerFailed("failover: no kill hit a leader that had answered")
    units = sorted(wait_ns / timeout_ns for wait_ns in waits_ns)
    median = statistics.median(units)
    say(f"failover: median {median:.2f} election timeouts over {len(units)} kills")
    row = (
        str(len(units)),
        f"{timeout_ns / 1e6:.0f} ms",
        f"{median:.2f}",
        f"{units[0]:.2f}",
        f"{units[-1]:.2f}",
        f"{statistics.median(waits_ns) / 1e6:.0f} ms",
        f"{busy:.0%}",
    )
    columns = ("kills", "election timeout", "median (timeouts)", "minimum", "maximum", "median", "CPUs busy before")
    note = "Time from the killed leader's last reply to the new leader's first reply. Logs are synced to disk."
    return Report((Table("Failover", columns, (row,), (note,)),), {"election_timeouts": units})


def kill_plan(kills: int, workload: Workload = DEFAULT_WORKLOAD, period_ns: int = PERIOD_NS) -> Plan:
    """A plan that kills the leader ``kills`` times, far enough apart for the cluster to recover in between."""
    return Plan(
        name="failover",
        duration_ns=FIRST_NS + kills * period_ns,
        final_power_cut=False,
        workload=workload,
        faults=tuple(
            Fault("kill", "leader", at_ns=FIRST_NS + number * period_ns, duration_ns=DOWN_NS) for number in range(kills)
        ),
    )


def outages_ns(faults: Sequence[FaultEvent], history: Sequence[Operation], names: Sequence[str]) -> list[int]:
    """For each kill, the time from the victim's last reply to the first reply from another node."""
    answers = [(operation.time_ns, operation.node) for operation in history if operation.type == "ok"]
    waits: list[int] = []
    for fault in faults:
        if fault.kind != "kill" or fault.edge != "begin" or len(fault.targets) != 1:
            continue
        victim = names.index(fault.targets[0])
        last = max((time_ns for time_ns, node in answers if node == victim and time_ns <= fault.time_ns), default=None)
        if last is None:
            continue
        following = [time_ns for time_ns, node in answers if time_ns > last and node != victim]
        if following:
            waits.append(min(following) - last)
    return waits
