"""Builds a plan from the options of `torture maelstrom`."""

import time
from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from harness.errors import UserError
from harness.foreign.maelstrom.command_line import command_at, node_names
from harness.foreign.maelstrom.setting import Setting
from nemesis.draws import choice, stream
from nemesis.faults import KINDS, Fault
from nemesis.plan import SECOND, SHORT_BACKLOG, Cluster, Plan, SystemUsed, Workload, validate
from nemesis.suggest import did_you_mean
lazy from harness.systems.bundled.maelstrom import WORKLOADS, Maelstrom
lazy from harness.workloads.catalogue import find_workload
lazy from nemesis.strategies.torture import TIMING

LEVELS = ("read-uncommitted", "read-committed", "snapshot-isolation", "serializable", "strict-serializable")
FAULTS = ("partition", "kill", "pause", "drop", "duplicate", "reorder", "delay", "throttle", "stutter", "hog")
"""The fault kinds that apply to Maelstrom nodes: those that affect processes and messages."""
ECHO_S = 1.0
OTHERS_S = 60.0
"""The default durations of the load: for the echo workload, and for all others."""
LOCAL_WORKLOADS = ("echo", "unique-ids")
LOCAL_SETTLE_S = 2.0
"""Workloads that need no communication between nodes, and how long their fault-free runs wait for the last replies."""
PARTITIONS = ("isolate", "halves", "majority", "ring")
"""Maelstrom's partition shapes.

These are one isolated node, two halves, a majority and a minority, and overlapping majorities.
"""
SINGLE_REQUEST_RATE = 1e-6
"""The rate used for --rate 0, so low that only the first request is sent."""
SETTINGS = {"key_count": "keys", "max_txn_length": "steps", "max_writes_per_key": "writes"}
"""Maps Maelstrom's option names to the equivalent settings of the built-in workloads."""


def maelstrom_plan(options: dict[str, Any], note: Callable[[str], None]) -> Plan:
    """The plan for the options. ``note`` reports options that have no effect. Raises UserError."""
    listed = [*options.get("nodes", ()), *options.get("node", ())]
    names = tuple(node_names(options["node_count"], listed, options.get("nodes_file"), note))
    workload = options["workload"]
    nodes = len(names)
    has_own_names = names != tuple(f"n{number}" for number in range(nodes))
    command = (*command_at(options["program"]), *options["arguments"])
    log_net = _logged_messages(sent=options["log_net_send"], received=options["log_net_recv"])
    setting = Setting(
        workload=workload,
        command=command,
        topology=options["topology"],
        latency_ms=options["latency"],
        latency_dist=options["latency_dist"],
        log_net=log_net,
        one_mistake=options["like_maelstrom"],
    )
    seed = options["seed"] if options["seed"] is not None else int(time.time()) % 1_000_000
    concurrency = options["concurrency"]
    clients = int(concurrency.removesuffix("n")) * nodes if concurrency.endswith("n") else int(concurrency)
    duration_s = options["time_limit"] or (ECHO_S if workload == "echo" else OTHERS_S)
    duration_ns = int(duration_s * SECOND)
    faults = tuple(_faults(options | {"node_count": nodes}, seed, duration_ns, note))
    plan = Plan(
        name=workload,
        seed=seed,
        duration_ns=duration_ns,
        settle_ns=int(_settle_s(workload, bool(faults)) * SECOND),
        final_power_cut=False,
        cluster=Cluster("maelstrom", nodes, names=names if has_own_names else ()),
        timing=replace(TIMING, operation_timeout_ns=int(Maelstrom.operation_timeout_s * SECOND)),
        workload=Workload(
            clients=clients,
            rate=options["rate"] or SINGLE_REQUEST_RATE,
            max_waiting=SHORT_BACKLOG,
            surveys_nodes=False,
            quick_ending=True,
        ),
        system=SystemUsed("maelstrom", setting.words(), workload=_workload_spec(WORKLOADS[workload], options, note)),
        faults=faults,
    )
    validate(plan)
    return plan


def _logged_messages(*, sent: bool, received: bool) -> str:
    if sent and received:
        return "both"
    if sent:
        return "send"
    return "recv" if received else "no"


def _settle_s(workload: str, faulted: bool) -> float:
    """How long clients may wait for an answer when the load is over."""
    if faulted:
        return Maelstrom.recovery_s
    return LOCAL_SETTLE_S if workload in LOCAL_WORKLOADS else Maelstrom.recovery_s / 2


def _workload_spec(name: str, options: dict[str, Any], note: Callable[[str], None]) -> str:
    """The built-in workload with its settings, such as ``append@serializable,keys=20``."""
    words = []
    if options["consistency_models"]:
        if options["workload"].startswith("txn-"):
            words.append(options["consistency_models"])
        else:
            note(f"--consistency-models has no effect on {options['workload']}, which has no transactions")
    for option, setting in SETTINGS.items():
        if options[option] is None:
            continue
        if setting in find_workload(name).settings:
            words.append(f"{setting}={options[option]}")
        else:
            note(f"--{option.replace('_', '-')} has no effect on {options['workload']}")
    return f"{name}@{','.join(words)}" if words else name


def _faults(options: dict[str, Any], seed: int, duration_ns: int, note: Callable[[str], None]) -> list[Fault]:
    """Alternate between an interval without faults and an interval with one fault."""
    words = [word.strip() for word in (options["nemesis"] or "").split(",")]
    kinds = [word for word in words if word not in ("", "none")]
    for kind in kinds:
        if kind not in FAULTS:
            raise UserError(f"--nemesis {kind}{did_you_mean(kind, FAULTS)}: the choices are {', '.join(FAULTS)}")
    on_links = [kind for kind in kinds if KINDS[kind].device == "link"]
    if options["node_count"] == 1 and on_links:
        note(f"--nemesis {','.join(on_links)} has no effect on a single node")
        kinds = [kind for kind in kinds if kind not in on_links]
    if not kinds:
        return []
    draw = stream(f"{seed}/maelstrom")
    interval_ns = min(int(options["nemesis_interval"] * 1e9), duration_ns // 3)
    faults = []
    last_ns = duration_ns - interval_ns // 2  # a later fault would be too short to have an effect
    for at_ns in range(interval_ns, last_ns, 2 * interval_ns):
        kind = choice(draw, kinds)
        shape = choice(draw, PARTITIONS)
        params: Any = {"shape": shape} if kind == "partition" and options["node_count"] > 2 else {}
        on_messages = KINDS[kind].device == "link" and kind != "partition"
        target = "all" if on_messages else "one"
        lasts_ns = min(interval_ns, duration_ns - at_ns)
        faults.append(Fault(kind, target, at_ns=at_ns, duration_ns=lasts_ns, params=params))
    return faults
