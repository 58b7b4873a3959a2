"""The *arms* of the search: the ways in which the gate runs the built-in Paxos."""

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import islice
from typing import NamedTuple, NoReturn

import msgspec

from harness.paxos.gate.scenarios import REAL_CHECKS, SIMULATED, CostScenario
from harness.paxos.meters import requests
from harness.paxos.meters.requests import AnyCheck, Check
from harness.regression.aim import Choice
from harness.regression.gate import SALT_SEED_STEP


def source_of(scenario: CostScenario) -> str:
    return f"scenario {scenario.name!r}"


STRATEGIES = {
    "portfolio": 12.0,
    "combined-features": 1.5,
    "large-values": 1.5,
    "reads": 1.5,
    "members": 1.5,
    "damaged-disk": 1.5,
    "checksums": 1.0,
    "multi_ops": 1.0,
    "epochs": 0.7,
    "sizes": 1.0,
    "lasting-faults": 1.0,
    "malformed": 0.4,
    "resumed-election": 0.6,
    "long_promise": 0.6,
    "snapshot-catch-up": 0.6,
    "leader-behind-compaction": 0.4,
    "extreme-sizes": 0.6,
    "lost-replies": 0.6,
    "bad-clocks": 0.4,
    "crash-before-first-sync": 0.4,
}
"""Strategy -> its weight. The portfolio contains the others too, but has each feature in only a few of its plans."""
SCENARIOS = {source_of(scenario): scenario for scenario in SIMULATED}
"""The cost scenarios are checked too: they are longer than generated plans, and have larger states."""
SCENARIO_WEIGHT = 0.02
ORDERS_AT_ONCE = 40
_TOURS = {
    "a Cluster with a long log": requests.CheckTour(requests.CLUSTER, is_large=False, snapshot_every=5000),
    "TCP servers with a large state": requests.CheckTour(requests.TCP, is_large=True, snapshot_every=40),
    "a Cluster with many snapshots": requests.CheckTour(requests.CLUSTER, is_large=False, snapshot_every=15),
    "TCP servers with a long log": requests.CheckTour(requests.TCP, is_large=False, snapshot_every=5000),
    "a Cluster with a large state": requests.CheckTour(requests.CLUSTER, is_large=True, snapshot_every=40),
    "separate roles": requests.CheckTour(requests.SEPARATE_ROLES, is_large=True, snapshot_every=40),
}

_TCP = ("paxos_impl/library/tcp/", "paxos_impl/__main__.py")
_LIBRARY_API = ("paxos_impl/library/clients/", "paxos_impl/library/cluster.py", "paxos_impl/settings.py")
_PROCESS_BACKEND = ("harness/host/children.py", "harness/paxos/launcher.py", "harness/paxos/backends/processes/")
_REAL_ONLY = ("paxos_impl/process/", "paxos_impl/ipc/", "paxos_impl/library/", *_TCP, *_LIBRARY_API, *_PROCESS_BACKEND)


class Arm(NamedTuple):
    name: str
    weight: float
    """Its share of the time, relative to the other arms, for a line that all of them execute."""
    sources: Mapping[str, float]
    """The sources of its runs, and their weights. Each is tried once before any is repeated."""
    request: Callable[[Choice, str], AnyCheck]
    """Takes the directory for the run's files too."""
    can_run: Callable[[str], bool]
    """False for a file that it certainly does not use. For the others, the probes show what it executes."""
    typical_s: float
    """About how much of the budget one request takes."""
    is_real_time: bool = False
    """It mostly waits, and a stalled machine can make it miss a deadline."""


def scenario_check(scenario: CostScenario, seed: int, salt: int = 0) -> Check:
    return Check(plan=scenario.encoded(seed), salt=salt, real_timeouts=scenario.real_timeouts)


def _simulated(choice: Choice, _store: str) -> Check:
    salt = choice.salt * SALT_SEED_STEP
    if choice.source in SCENARIOS:
        return scenario_check(SCENARIOS[choice.source], choice.seed, salt)
    return Check(choice.source, choice.seed, salt=salt)


def _seed_of(choice: Choice) -> int:
    """For runs whose delays have no seed of their own. Repeating one would find nothing new, so it gets another seed."""
    return choice.seed + choice.salt * SALT_SEED_STEP


def _orders(choice: Choice, _store: str) -> requests.CheckOrders:
    return requests.CheckOrders(_seed_of(choice) * ORDERS_AT_ONCE, ORDERS_AT_ONCE)


def variations_of(arm: Arm, parents: Iterator[bytes], seed: int) -> requests.CheckOrders | Check:
    """A request that varies these plans. Only the two simulated arms report their plans."""
    if arm is ORDERS:
        return requests.CheckOrders(seed, ORDERS_AT_ONCE, parents=tuple(islice(parents, ORDERS_AT_ONCE)))
    return Check(plan=next(parents), variation=seed)


def _on_processes(choice: Choice, store: str) -> Check:
    plan = REAL_CHECKS[choice.source] | {"seed": _seed_of(choice)}
    return Check(plan=msgspec.json.encode(plan), store=store)


def _on_files(choice: Choice, store: str) -> requests.CheckFiles:
    return requests.CheckFiles(_seed_of(choice), store)


def _as_library(choice: Choice, store: str, *, over_tcp: bool) -> requests.CheckLibrary:
    return requests.CheckLibrary(over_tcp, choice.source, _seed_of(choice), store)


def _tour(choice: Choice, store: str) -> requests.CheckTour:
    return msgspec.structs.replace(_TOURS[choice.source], seed=_seed_of(choice), store=store)


def _tests(_choice: Choice, _store: str) -> NoReturn:
    raise NotImplementedError("no seed chooses the tests")


def _server(choice: Choice, store: str) -> requests.CheckServer:
    return requests.CheckServer(_seed_of(choice), store)


def _is_simulated(path: str) -> bool:
    return not path.startswith(_REAL_ONLY)


def _is_in_library(path: str) -> bool:
    return path.startswith(("paxos_impl/", "constraints.txt"))


ORDERS = Arm("message orders", 4.0, {"message orders": 1.0}, _orders, _is_simulated, 0.5)
SIMULATOR = Arm(
    "simulator", 10.0, STRATEGIES | dict.fromkeys(SCENARIOS, SCENARIO_WEIGHT), _simulated, _is_simulated, 1.0
)
PROCESSES = Arm(
    "real processes",
    1.2,
    dict.fromkeys(REAL_CHECKS, 1.0),
    _on_processes,
    lambda path: not path.startswith((*_TCP, *_LIBRARY_API)),
    5.0,
    is_real_time=True,
)
CLUSTER = Arm(
    "library's Cluster",
    0.3,
    dict.fromkeys(requests.NODE_FAULTS, 1.0),
    partial(_as_library, over_tcp=False),
    lambda path: _is_in_library(path) and not path.startswith(_TCP),
    1.2,
    is_real_time=True,
)
FILES = Arm("real files", 0.1, {"random operations": 1.0}, _on_files, CLUSTER.can_run, 1.0)
TCP = Arm(
    "TCP servers",
    0.8,
    dict.fromkeys(requests.TCP_FAULTS, 1.0),
    partial(_as_library, over_tcp=True),
    _is_in_library,
    3.5,
    is_real_time=True,
)
SERVER = Arm("TCP servers in virtual time", 0.5, {"generated faults": 1.0}, _server, _is_in_library, 25.0)
TOURS = Arm("tours of the library", 1.5, dict.fromkeys(_TOURS, 1.0), _tour, _is_in_library, 10.0, is_real_time=True)
ARMS = (ORDERS, SIMULATOR, PROCESSES, TOURS, CLUSTER, FILES, TCP, SERVER)
"""The arms that make a new run from each seed."""
TESTS = Arm("unit tests", 0.0, {}, _tests, lambda _: True, 10.0, is_real_time=True)
"""Its runs come from ``unit_tests``."""
MODELS = Arm("models", 0.0, {}, _tests, lambda _: True, 10.0)
"""Its runs come from ``model_tests``. Hypothesis repeats a failing example itself, so the gate does not."""
TEST_ARMS = (MODELS, TESTS)
