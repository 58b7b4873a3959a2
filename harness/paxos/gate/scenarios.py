"""The scenarios whose costs the gate compares, and the plans that it checks on real processes.

A plan names only what its scenario is about. Everything else, above all the timeouts, is each revision's own default.
"""

from random import Random
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from harness.paxos.meters import requests
from harness.paxos.meters.requests import Measure, MeasureLibrary, MeasureServer
from harness.regression.samples import Cost
from nemesis.plan import MILLISECOND

Json = dict[str, Any]

SIMULATED_COSTS = (
    Cost(requests.SYNCS, "", 0.05, slack=0.01, is_mean=True),
    Cost(requests.WRITTEN, "bytes", 0.05, is_mean=True),
    Cost(requests.READ, "bytes", 0.10, slack=10),
    Cost(requests.MESSAGES, "", 0.03, is_mean=True),
    Cost(requests.SENT, "bytes", 0.05, is_mean=True),
    Cost(requests.WORK, "", 0.10, is_mean=True),
    Cost(requests.ALLOCATED, "bytes", 0.15),
    Cost(requests.PROCESSOR, "", 0.40, exact=False),
    Cost(requests.SLEEPS, "", 0.10),
    Cost(requests.MEMORY, "bytes", 0.15),
    Cost(requests.LEAK, "bytes", 0.25, slack=2000),
    Cost(requests.DISK, "bytes", 0.15),
    Cost(requests.MEDIAN, "ns", 0.05),
    Cost(requests.MEAN, "ns", 0.08),
    Cost(requests.LAG, "ns", 0.20, slack=MILLISECOND),
    Cost(requests.GAP, "ns", 0.20, slack=10 * MILLISECOND, steady=False),
    Cost(requests.RECOVERY, "ns", 0.20, slack=15 * MILLISECOND, steady=False),
    Cost(requests.LOST, "share", 0.10, slack=0.01),
)
REAL_COSTS = (
    Cost(requests.SYNCS, "", 0.25, exact=False),
    Cost(requests.SLEEPS, "", 0.25, slack=0.02, exact=False),
    Cost(requests.WORK, "", 0.25, exact=False),
    Cost(requests.MEMORY, "bytes", 0.20, exact=False),
    Cost(requests.OPEN_FILES, "", 0.10, exact=False),
    Cost(requests.MEDIAN, "ns", 0.50, exact=False),
)
LIBRARY_COSTS = (
    *REAL_COSTS,
    Cost(requests.LEAK, "bytes", 0.25, slack=10_000, exact=False),
    Cost(requests.GROWING, "", 0.0, slack=0.5, exact=False),
    Cost(requests.MEAN, "ns", 0.50, exact=False),
    Cost(requests.MESSAGES, "", 0.25, exact=False),
    Cost(requests.SENT, "bytes", 0.15, exact=False),
    Cost(requests.DELAYABLE, "", 0.25, slack=0.01, exact=False),
    Cost(requests.GAP, "ns", 0.20, steady=False),
    Cost(requests.RECOVERY, "ns", 0.20, slack=200 * MILLISECOND, steady=False),
)


class CostScenario(NamedTuple):
    name: str
    plan: Json
    from_ms: int = 300
    """The end of the warm-up, which includes the first election."""
    traced_ms: int = 250
    """For how long allocations are measured, which is slow."""
    headlines: tuple[str, ...] = ()
    real_timeouts: bool = False
    erratic: bool = False
    """Its costs vary with the random delays although it has no faults."""

    @property
    def steady(self) -> bool:
        return not self.erratic and not self.plan.get("faults")

    def encoded(self, seed: int) -> bytes:
        return msgspec.json.encode({"seed": seed} | self.plan)

    def request(self, seed: int, store: str = "") -> Measure:
        from_ns = self.from_ms * MILLISECOND
        traced_until_ns = from_ns + self.traced_ms * MILLISECOND
        return Measure(self.encoded(seed), from_ns, traced_until_ns, store, real_timeouts=self.real_timeouts)


class LibraryScenario(NamedTuple):
    name: str
    load: MeasureLibrary | Json
    """A plan runs on the TCP server in virtual time."""
    headlines: tuple[str, ...] = ()
    steady: bool = False

    def request(self, seed: int, store: str = "") -> MeasureLibrary | MeasureServer:
        if isinstance(self.load, MeasureLibrary):
            return replace(self.load, store=store)
        return MeasureServer(msgspec.json.encode({"seed": seed} | self.load), store)


def _plan(duration_ms: int, workload: Json, **fields: Any) -> Json:
    load = {"rate": 200.0, "keys": 5, "value_bytes": 64, "mix": _STEADY_MIX} | workload
    return {"duration_ns": duration_ms * MILLISECOND, "workload": load} | fields


def _fault(kind: str, target: str, at_ms: int, duration_ms: int, **params: Any) -> Json:
    times = {"at_ns": at_ms * MILLISECOND, "duration_ns": duration_ms * MILLISECOND}
    return {"kind": kind, "target": target, "params": params} | times


def _repeated(kind: str, target: str, times: int, every_ms: int, duration_ms: int, **params: Any) -> list[Json]:
    return [_fault(kind, target, 400 + number * every_ms, duration_ms, **params) for number in range(times)]


def _at_a_follower(kind: str, times: int, every_ms: int, duration_ms: int, **params: Any) -> list[Json]:
    """The node misses the first election, so it does not lead."""
    first = _fault("partition", "agent:r2", 0, 280, shape="isolate")
    return [first, *_repeated(kind, "agent:r2", times, every_ms, duration_ms, **params)]


def _slow_later(name: str, kind: str, target: str, **params: Any) -> CostScenario:
    """The fault begins after twenty election timeouts under load, and lasts. Only that part is measured."""
    plan = _plan(3500, {"rate": 150.0}, disk=_BLOCKING, faults=[_fault(kind, target, 2000, 1500, **params)])
    return CostScenario(name, plan, from_ms=2000, traced_ms=700)


_STEADY_MIX = {"read": 0.3, "local-read": 0.05, "write": 0.4, "cas": 0.15, "delete": 0.1}
"""It has no appends, so the state does not grow."""
_WRITES = {"write": 1.0}
_READS = {"read": 0.9, "write": 0.1}
_MULTI_KEY = {"txn-register": 0.3, "bank": 0.3, "counter": 0.1, "append": 0.1, "guarded": 0.2}
_OFTEN = {"snapshot_every": 40, "keep_slots": 10}
"""Limits with which a short run has many snapshots."""
_BLOCKING = {"sync_blocks": True}
_FAR_APART = {"latency_ns": 10 * MILLISECOND}
_WORK = (requests.WORK, requests.ALLOCATED)

SIMULATED = (
    CostScenario(
        "small state",
        _plan(2700, {"rate": 250.0}, limits=_OFTEN),
        headlines=(
            requests.MEDIAN,
            requests.SYNCS,
            requests.WRITTEN,
            requests.MESSAGES,
            requests.SENT,
            *_WORK,
            requests.MEMORY,
            requests.LEAK,
        ),
    ),
    CostScenario(
        "large state",
        _plan(
            1500,
            {"rate": 3000.0, "keys": 10_000, "clients": 500, "mix": {"write": 0.85, "read": 0.1, "cas": 0.05}},
            limits={"snapshot_every": 0},
            disk=_BLOCKING,
        ),
        from_ms=1350,
        traced_ms=40,
        headlines=_WORK,
    ),
    _slow_later("the leader's links become slow", "delay", "leader", delay_ns=15 * MILLISECOND),
    CostScenario(
        "saturated",
        _plan(450, {"rate": 0.0, "clients": 64, "keys": 100}, disk=_BLOCKING),
        traced_ms=40,
    ),
    CostScenario(
        "catch-up from the log",
        _plan(1900, {}, limits={"page_bytes": 4096}, faults=_at_a_follower("kill", 2, 750, 400)),
        from_ms=700,
        traced_ms=300,
    ),
    CostScenario(
        "catch-up from a snapshot",
        _plan(
            1900,
            {"keys": 1000, "value_bytes": 2000, "mix": _WRITES},
            limits=_OFTEN,
            faults=_at_a_follower("kill", 2, 750, 400),
        ),
        from_ms=700,
        traced_ms=300,
    ),
    CostScenario(
        "leader changes",
        _plan(4000, {"rate": 50.0}, limits=_OFTEN, faults=_repeated("pause", "leader", 6, 600, 350)),
        traced_ms=700,
    ),
    CostScenario(
        "outages of the majority",
        _plan(24_400, {"rate": 20.0}, faults=_repeated("drop", "all", 20, 1200, 700, probability=1.0)),
        traced_ms=700,
    ),
    _slow_later("the leader's disk becomes slow", "slow_sync", "leader", delay_ns=30 * MILLISECOND),
    CostScenario(
        "timeouts of real processes",
        _plan(9000, {"rate": 15.0}, faults=_repeated("kill", "leader", 6, 1450, 1000)),
        real_timeouts=True,
    ),
    CostScenario("idle", _plan(3300, {"rate": 3.0}), traced_ms=700, erratic=True),
    CostScenario("default limits", _plan(2800, {"rate": 250.0}), traced_ms=100),
    CostScenario("separate roles", _plan(1300, {}, cluster={"deployment": "classic"}, limits=_OFTEN)),
    CostScenario("lease reads", _plan(1300, {"mix": _READS}, cluster={"reads": "lease"})),
    CostScenario("index reads", _plan(1300, {"mix": _READS}, cluster={"reads": "index"})),
    CostScenario("large values", _plan(1300, {"keys": 50, "value_bytes": 30_000}, limits=_OFTEN)),
    CostScenario(
        "five distant nodes",
        _plan(1000, {"rate": 400.0, "clients": 64}, cluster={"nodes": 5}, network=_FAR_APART),
        from_ms=500,
        traced_ms=80,
    ),
    CostScenario(
        "lossy links", _plan(2300, {"rate": 100.0}, faults=[_fault("drop", "all", 300, 2000, probability=0.1)])
    ),
    CostScenario(
        "multi-key commands and checksums",
        _plan(1300, {"mix": _MULTI_KEY, "keys": 50, "bound": 0.2}, limits=_OFTEN | {"checksum_every": 20}),
    ),
    CostScenario(
        "power cuts", _plan(2200, {"rate": 100.0}, faults=_repeated("power", "all", 3, 600, 50)), traced_ms=700
    ),
    CostScenario(
        "member changes",
        _plan(
            2000,
            {"rate": 60.0},
            cluster={"spares": 1},
            limits=_OFTEN,
            faults=[*_at_a_follower("wipe", 1, 0, 100), _fault("members", "agent:r2", 1200, 500, change="replace")],
        ),
        traced_ms=700,
    ),
    CostScenario(
        "session turnover",
        _plan(1300, {"rate": 100.0, "clients": 200}, limits=_OFTEN | {"max_sessions": 20}),
        erratic=True,
    ),
    CostScenario(
        "catch-up over lossy links",
        _plan(
            2400,
            {"rate": 100.0, "keys": 200, "value_bytes": 500, "mix": _WRITES},
            limits={"snapshot_every": 20, "keep_slots": 5, "page_bytes": 4096},
            faults=[*_at_a_follower("kill", 2, 1000, 400), _fault("drop", "all", 300, 2100, probability=0.1)],
        ),
    ),
    CostScenario(
        "catch-up that is slower than snapshots",
        _plan(
            5000,
            {"rate": 100.0, "keys": 100, "value_bytes": 1000, "mix": _WRITES},
            limits={"snapshot_every": 20, "keep_slots": 5, "page_bytes": 1024},
            faults=[
                *_at_a_follower("kill", 1, 0, 1100),
                _fault("delay", "agent:r2", 1400, 3600, delay_ns=15 * MILLISECOND),
            ],
        ),
        from_ms=1400,
    ),
    CostScenario(
        "isolated nodes",
        _plan(2400, {"rate": 60.0}, faults=_at_a_follower("partition", 3, 650, 450, shape="isolate")),
    ),
    _slow_later("all links become slow", "delay", "all", delay_ns=15 * MILLISECOND),
    _slow_later("a follower's disk becomes slow", "slow_sync", "follower", delay_ns=60 * MILLISECOND),
)
"""The most telling scenarios come first. That order decides between those that execute the same changed lines."""
ALWAYS_FIRST = 9


def simulated_in_order(seed: int) -> list[CostScenario]:
    """The later scenarios are shuffled, so that the budget does not leave out the same ones for every change."""
    later = SIMULATED[ALWAYS_FIRST:]
    return [*SIMULATED[:ALWAYS_FIRST], *Random(seed).sample(later, len(later))]


_REAL_TIMING = {
    "heartbeat_ns": 50 * MILLISECOND,
    "election_timeout_ns": 300 * MILLISECOND,
    "retransmit_ns": 100 * MILLISECOND,
    "client_retry_ns": 200 * MILLISECOND,
    "operation_timeout_ns": 2000 * MILLISECOND,
}
_PATIENT_TIMING = {name: 2 * value for name, value in _REAL_TIMING.items()}
"""For measured runs, in which an election or a retry would be noise."""


def _real_plan(duration_ms: int, workload: Json, *faults: Json, **fields: Any) -> Json:
    usual = {"timing": _REAL_TIMING, "settle_ns": 10_000 * MILLISECOND, "limits": _OFTEN, "faults": faults}
    return _plan(duration_ms, workload, **(usual | fields))


def _measured_real_plan(workload: Json) -> Json:
    return _real_plan(3500, workload | {"rate": 0.0}, timing=_PATIENT_TIMING, final_power_cut=False)


REAL = (
    CostScenario("real processes, one client", _measured_real_plan({"clients": 1, "operations": 150})),
    CostScenario(
        "real processes, 32 clients", _measured_real_plan({"clients": 32, "operations": 1000, "value_bytes": 4000})
    ),
)

_LIBRARY_LOADS = {
    "one call at a time": MeasureLibrary(over_tcp=False, clients=20, bursts=10, burst=1, at_once=1),
    "short bursts": MeasureLibrary(over_tcp=False, clients=1, bursts=30, burst=24, at_once=8),
    "slow disks": MeasureLibrary(over_tcp=False, clients=1, bursts=25, burst=1, at_once=1, sync_ns=20 * MILLISECOND),
    "large values": MeasureLibrary(over_tcp=False, clients=1, bursts=1, burst=300, at_once=64, value_bytes=30_000),
}


def _server_plan(duration_ms: int, *faults: Json) -> Json:
    times = {"duration_ns": duration_ms * MILLISECOND}
    return times | {"workload": {"rate": 10.0}, "final_power_cut": False, "faults": faults}


_OWN_CLASS = MeasureLibrary(over_tcp=False, clients=1, bursts=60, burst=8, at_once=8, own_class=True)

LIBRARY = (
    LibraryScenario("library, a user's class", _OWN_CLASS),
    LibraryScenario("TCP, a user's class with a large state", replace(_OWN_CLASS, over_tcp=True, labels=3000)),
    LibraryScenario(
        "TCP, a long network outage", _server_plan(14_000, _fault("drop", "all", 500, 8000, probability=1.0))
    ),
    LibraryScenario("TCP, a majority restarts", _server_plan(11_000, _fault("power", "majority", 500, 7000))),
    *(
        LibraryScenario(f"{kind}, {name}", replace(load, over_tcp=kind == "TCP"))
        for name, load in _LIBRARY_LOADS.items()
        for kind in ("TCP", "library")
    ),
)
"""Those that differ most come first."""

REAL_CHECKS: dict[str, Json] = {
    "power cuts": _real_plan(
        6000,
        {},
        _fault("power", "all", 1500, 200),
        _fault("kill", "leader", 3000, 700),
        _fault("power", "all", 4800, 200, unsynced="torn"),
    ),
    "failing disks": _real_plan(
        7000,
        {"value_bytes": 2000},
        _fault("disk_full", "one", 1200, 500),
        _fault("sync_error", "leader", 2500, 500),
        _fault("slow_sync", "one", 3500, 700),
        _fault("power", "all", 4500, 200, unsynced="garbled"),
        _fault("wipe", "one", 5800, 200),
    ),
    "large values": _real_plan(
        5000,
        {"rate": 100.0, "keys": 100, "value_bytes": 60_000, "clients": 32},
        _fault("pause", "one", 1200, 1200),
        _fault("kill", "leader", 3200, 700),
    ),
    "separate roles": _real_plan(
        5000,
        {"malformed": 0.05},
        _fault("partition", "leader", 1200, 900, shape="isolate"),
        _fault("clock_jump", "one", 2300, 500),
        _fault("power", "all", 3300, 200, unsynced="scattered"),
        cluster={"deployment": "classic"},
    ),
}
"""Plans for real processes, by name."""
