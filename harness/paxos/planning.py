"""Plans for the built-in Paxos, from the normalized options of the public API."""

import contextlib
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from harness.api.planning import SET_BY_PLAN, TaskMaker, refuse
from harness.campaigns.tasks import Task
from harness.errors import UserError
from harness.host.time_limit import loading
from harness.workloads.catalogue import find_workload
from nemesis.plan import SECOND, Cluster, Deployment, Plan, Plant, Workload, validate
from nemesis.strategies import WITH_OWN_LOAD, generate
from nemesis.strategies.frame import Frame, settle_share
lazy from harness.paxos.workload import MIXES
lazy from paxos_impl.mutants.registry import files_of, find, hash_of, pinned_sources

DURATION_NS = 60 * SECOND
LARGE_STATE_BYTES = 1 << 20
"""With a larger state, the tiny pages that strategies choose are not used: no replica could catch up."""
SEEDS_TRIED = 50
"""Without a seed, this many plans are generated until one has a fault of the requested kinds."""
LOAD = ("rate", "clients", "keys", "value_bytes")

Given = dict[str, Any]
"""The options that the user has set, by name. The others are absent."""


def tasks(named: object, given: Given, backend: str | None, simulated: bool) -> TaskMaker:
    """Return a function that makes the task (one run) for a seed."""
    refuse(given, ("settings",), "this option needs --system")
    return simulated_tasks(given) if simulated else real_time_tasks(given)


def simulated_tasks(given: Given) -> TaskMaker:
    """Return tasks for short plans. The workers generate the plans, and choose at random whatever is not given."""
    if "kinds" in given:
        raise UserError("--faults needs --system; for the built-in Paxos, choose the faults with --strategy")
    load = _load(given)
    frame = Frame(
        _base(given),
        deployment=_deployment(given),
        nodes=given.get("nodes"),
        duration_ns=given.get("duration_ns"),
        settle_ns=given.get("settle_ns"),
        workload=load and replace(load, settle_rate=settle_share(load.rate)),
        reads=given.get("reads"),
    )
    return lambda seed: Task(given.get("strategy", "portfolio"), seed or 0, frame)


def real_time_tasks(given: Given) -> TaskMaker:
    strategy = given.get("strategy", "torture")
    nodes = given.get("nodes", 3)
    deployment = _deployment(given) or "collapsed"
    load = _load(given)
    base = replace(_base(given), workload=load or Workload(), cluster=Cluster(deployment, nodes, acceptors=nodes))
    frame = Frame(
        base,
        deployment=deployment,
        nodes=nodes,
        duration_ns=given.get("duration_ns", DURATION_NS),
        settle_ns=given.get("settle_ns"),
        workload=load if strategy in WITH_OWN_LOAD else base.workload,
        reads=given.get("reads"),
        real_time=True,
    )

    def task(seed: int | None) -> Task:
        plan = _real_time_plan(strategy, seed, frame, given.get("kinds"))
        return Task(strategy, plan.seed, plan=plan, generated=True)

    return task


def steady_plan(named: object, given: Given) -> Plan:
    """The plan of ``torture run`` without its faults. In the simulator, its nodes block as processes do."""
    if "workload" not in given:
        given = {"mix": "write=1"} | given
    plan = tasks(named, given | {"kinds": ()}, None, simulated=False)(0).make_plan()
    return replace(plan, strategy="", disk=replace(plan.disk, sync_blocks=True))


def _real_time_plan(strategy: str, seed: int | None, frame: Frame, kinds: tuple[str, ...] | None) -> Plan:
    base = frame.base
    first = int(time.time()) % 1_000_000 if seed is None else seed
    for candidate in range(first, first + (SEEDS_TRIED if seed is None else 1)):
        plan = generate(strategy, candidate, frame)
        if base.workload.keys * base.workload.value_bytes > LARGE_STATE_BYTES:
            page_bytes = max(plan.limits.page_bytes, base.limits.page_bytes)
            plan = replace(plan, limits=replace(plan.limits, page_bytes=page_bytes))
        if kinds is not None:
            plan = replace(plan, faults=tuple(fault for fault in plan.faults if fault.kind in kinds))
        if plan.faults or not kinds:
            validate(plan)
            return plan
    named = "" if seed is None else f" with seed {seed}"
    other = "another --strategy, such as fast_uniform," if seed is None else "another seed"
    raise UserError(
        f"strategy {strategy}{named} generates no {' or '.join(sorted(kinds or ()))} in this run; choose {other} or a "
        "longer --duration"
    )


def _base(given: Given) -> Plan:
    base = Plan(name=given.get("name", "torture"), mutant=plant_of(given.get("mutant")))
    return replace(base, disk=replace(base.disk, kind=_one_of(given, "disk", ("disk", "memory")) or "disk"))


def _deployment(given: Given) -> Deployment | None:
    """The requested deployment, or the one that the read mode needs."""
    deployment: Deployment | None = _one_of(given, "deployment", ("collapsed", "classic"))
    reads = _one_of(given, "reads", ("log", "index", "lease"))
    if reads in (None, "log"):
        return deployment
    if deployment == "classic":
        raise UserError(
            f"--reads {reads} needs --deployment collapsed, because a separate proposer has no state to read"
        )
    return "collapsed"


def _one_of(given: Given, name: str, choices: tuple[str, ...]) -> Any:
    if name in given and given[name] not in choices:
        raise UserError(f"{name}: {given[name]!r} is not one of {', '.join(choices)}")
    return given.get(name)


def _load(given: Given) -> Workload | None:
    """Return the workload that the options describe, or None if they set no part of it."""
    fields = {name: given[name] for name in LOAD if name in given}
    if "workload" in given and "mix" in given:
        raise UserError("--workload and --mix both choose the clients' operations; leave one out")
    if "workload" in given:
        fields["mix"] = _mix_of_workload(given["workload"])
    if "mix" in given:
        fields["mix"] = _parse_mix(given["mix"])
    return Workload(**fields) if fields else None


def _mix_of_workload(workload: str) -> dict[str, float]:
    if workload not in MIXES:
        find_workload(workload)  # raises if no system knows this name
        raise UserError(
            f"--workload {workload}: the built-in Paxos serves {', '.join(MIXES)}; another --system may serve this one"
        )
    return dict(MIXES[workload])


def _parse_mix(text: str) -> dict[str, float]:
    mix = {}
    for part in text.split(","):
        f, _, share = part.partition("=")
        try:
            mix[f.strip()] = float(share)
        except ValueError:
            raise UserError(f"--mix {text!r}: {part!r} is not F=SHARE, for example read=0.5,write=0.5") from None
    return mix


def plant_of(mutant: str | None) -> Plant | None:
    """Return the planted bug as a plan stores it: its id, the hash of its source, and the text of its files."""
    if mutant is None:
        return None
    with loading(mutant), pinned_sources([mutant]):
        return Plant(mutant, hash_of(find(mutant)), files_of(mutant))


def with_options(plan: Plan, given: Given, note: Callable[[str], None]) -> Plan:
    """Apply ``--mutant`` to a user's plan. Without it, warn if the source file of the plan's stored bug has changed."""
    refuse(given, ("settings",), "this option needs --system")
    if "plan" in given:
        refuse(given, [name for name in given if name not in ("plan", "mutant")], SET_BY_PLAN)
    if given.get("mutant") is not None:
        return replace(plan, mutant=plant_of(given["mutant"]))
    if plan.mutant is not None:
        for path, text in plan.mutant.texts.items():
            with contextlib.suppress(OSError, UnicodeDecodeError):
                if Path(path).read_text() != text:
                    advice = f"to use the current file, add --mutant {plan.mutant.id}"
                    note(f"{path} has changed, but this run uses the copy stored in the plan; {advice}")
    return plan
