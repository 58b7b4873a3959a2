"""What the default load adds to its registers if the client has the methods: deletes, open watches and a held lease.

``register@+delete,+watch`` names a workload with extras. Deletes act on the registers. The others are *side loads*:
each has its own key, clients and model (``harness/programs/clients/side_loads.py``).

While a node lags, the watched key changes more often. In runs with watches, the search makes a running follower install
a snapshot. In runs with leases, it freezes the leader for longer than a lease lasts.
"""

from typing import NamedTuple

from harness.workloads import lease, watch
from harness.workloads.workload import Workload
from nemesis.draws import stream

PREFIX = "+"


class SideLoad(NamedTuple):
    key: str
    workload: type[Workload]


SIDE_LOADS = {
    "watch": SideLoad(watch.STREAM_KEY, watch.Watches),
    "coalesced-watch": SideLoad(watch.STREAM_KEY, watch.CoalescedWatches),
    "lease": SideLoad(lease.KEY, lease.RenewedLeases),
}
NEEDS = {"delete": ("delete",)} | {name: side.workload.needs for name, side in SIDE_LOADS.items()}
"""Extra -> the client methods that it needs."""
SHARES = {"delete": 0.7, "watch": 0.7, "lease": 0.5}
"""The share of generated plans with each extra. A feature may hide a bug, or end every run with a shallow one."""


def drawn_extras(seed: int) -> tuple[str, ...]:
    return tuple(name for name, share in SHARES.items() if stream(f"{seed}/extras/{name}")() < share)


def side_loads_of(workload: Workload | type[Workload]) -> dict[str, type[Workload]]:
    """The workload's side loads, by key."""
    return dict(SIDE_LOADS[name] for name in workload.extra_names if name in SIDE_LOADS)


def has_watchers(workload: type[Workload]) -> bool:
    return any(issubclass(load, watch.Watches) for load in (workload, *side_loads_of(workload).values()))


def lease_ms(workload: type[Workload]) -> int:
    """The time to live of the leases that the clients hold; 0 if they hold none."""
    loads = (workload, *side_loads_of(workload).values())
    return max((load.settings["ttl_ms"] for load in loads if issubclass(load, lease.Leases)), default=0)
