"""Turn a system and its options into the tasks to run. A task stands for one run's plan.

Throughout, ``given`` holds the options that the user gave, as ``options.normalized`` returns them. ``named`` is the
system that the user named, or "" for the built-in Paxos. The functions with ``black_box`` in their names are called
through ``AnyProgram``.
"""

import os
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.api.listener import Listener
from harness.api.options import SystemLike, flags
from harness.backends.registry import BACKENDS, EITHER
from harness.campaigns.tasks import Task
from harness.errors import UserError
from harness.host.time_limit import loading
from harness.runs.system_plan import PlanOptions, plan_for, system_used
from harness.system_kind import kind_for, kind_named
from harness.systems.loading.find import DEFAULT_SYSTEM
from harness.systems.loading.from_plan import named_system
from harness.systems.loading.pickling import stored
from harness.systems.own_code.own_files import name_of
from harness.systems.system import System
from harness.workloads.specified.loading import is_state_machine
from nemesis.plan import Plan, SystemUsed
from nemesis.targets import depends_on_leader
from nemesis.user_code import UserCode
lazy from harness.checkers.recorded.missed_targets import LeaderEvidence, is_generated
lazy from harness.runs.plan_file import complete_plan, read_plan, stale_copy_note, without_defaults

SET_BY_PLAN = "the plan already sets this; change it in the plan, or leave out --plan"
PAXOS_ONLY = ("deployment", "reads", "mutant", "value_bytes", "disk")
PAXOS_FIELDS = {
    "cluster": ("nodes", "deployment", "reads"),
    "workload": ("workload", "mix", "clients", "rate", "keys", "value_bytes"),
    "disk": ("disk",),
    "name": ("name",),
}
"""A field of a plan of the built-in Paxos -> the options that set it."""

TaskMaker = Callable[[int | None], Task]
"""Returns the task for a seed. With None, it uses the plan's own seed, or one from the clock."""


def task_maker(
    system: SystemLike | SystemUsed,
    given: dict[str, Any],
    listener: Listener,
    *,
    backend: str | None = None,
    simulated: bool = False,
    campaign: bool = False,
) -> TaskMaker:
    """Return the source of tasks. A system file is read once, so edits do not affect a running campaign."""
    if "checkers" in given:
        usual = _without(given, "checkers")
        usual_task = task_maker(system, usual, listener, backend=backend, simulated=simulated, campaign=campaign)
        return lambda seed: _with_checkers(usual_task(seed), given["checkers"])
    named = _system_spec(system)
    if "plan" in given or "faults" in given:
        # In a campaign, the seed option is the first of many seeds, which replace that of the plan.
        plan = given_plan(system, _without(given, "seed") if campaign else given, listener)
        _must_find_leader(plan)
        return lambda seed: task_of(plan if seed is None else replace(plan, seed=seed), generated=False)
    return kind_named(named).tasks(named, given, backend, simulated)


def _must_find_leader(plan: Plan) -> None:
    """A handwritten fault that misses its target cannot pass. The leader of one program may be an agent within it."""
    for index, fault in enumerate(plan.faults if plan.cluster.nodes > 1 else ()):
        triggering_node = 0 if fault.trigger else None
        is_aimed = depends_on_leader(fault.target, triggering_node) and not is_generated(plan, fault)
        if is_aimed and not kind_for(plan).finds_leader(plan):
            advice = kind_for(plan).leader_advice(LeaderEvidence(is_polled=False, is_logged=False, has_pattern=False))
            raise UserError(
                f"fault {index} ({fault.kind}) has the target {fault.target}, but the leader cannot be found; {advice}"
            )


def _with_checkers(task: Task, checkers: tuple[UserCode, ...]) -> Task:
    """They replace the plan's checkers of the same names."""
    plan = task.plan or task.frame.base
    names = {checker.name for checker in checkers}
    plan = replace(plan, checkers=(*(old for old in plan.checkers if old.name not in names), *checkers))
    return replace(task, plan=plan) if task.plan else replace(task, frame=replace(task.frame, base=plan))


def black_box_tasks(named: str | SystemUsed, given: dict[str, Any], backend: str | None, simulated: bool) -> TaskMaker:
    refuse(given, PAXOS_ONLY, "this option applies only to the built-in Paxos; remove it, or remove --system")
    plan_options = _plan_options(named, given)
    virtual = simulated or backend == EITHER or (backend in BACKENDS and BACKENDS[backend].deterministic)
    plan_options = replace(plan_options, system=system_used(plan_options), settings=(), virtual=virtual)

    def task(seed: int | None) -> Task:
        has_run = plan_options.progress is not None and plan_options.progress.runs > 0
        with loading(system_used(plan_options).name):
            plan = plan_for(replace(plan_options, seed=seed), validates_episodes=not has_run)
        plan = replace(plan, settle_ns=given.get("settle_ns", plan.settle_ns))
        # The scheduler adapts generated plans during the run. Avoid that in virtual time, where replays must be exact.
        return task_of(plan, generated=False) if virtual else kind_for(plan).real_time_task(plan)

    return task


def steady_plan(system: SystemLike, given: dict[str, Any]) -> Plan:
    """Return a plan without faults in which nothing varies with the seed, for measurements."""
    named = _system_spec(system)
    return kind_named(named).steady_plan(named, given)


def steady_black_box_plan(named: str | SystemUsed, given: dict[str, Any]) -> Plan:
    refuse(given, PAXOS_ONLY, "this option applies only to the built-in Paxos; remove it, or remove --system")
    options = _plan_options(named, given)
    with loading("the system file"):
        plan = complete_plan(b"{}", "the plan", options)
    load = replace(plan.workload, quick_ending=True)
    virtual = replace(plan.virtual, lazy_leader=True, typical_speeds=True)
    return replace(plan, workload=load, virtual=virtual)


def given_plan(system: SystemLike | SystemUsed, given: dict[str, Any], listener: Listener) -> Plan:
    """Return the plan that the option ``plan`` or ``faults`` gives, completed from the system and the other options."""
    named = _system_spec(system)
    source = given.get("plan")
    if source is None:
        refuse(given, ("strategy",), "it generates faults, but you have listed them; leave out one of the two")
    else:
        refuse(given, ("strategy", "kinds", "settle_ns", "faults"), SET_BY_PLAN)
    plan_options = _plan_options(named, given)
    with loading("the system file"):
        if source is None:
            plan = complete_plan(msgspec.json.encode(_plan_of_faults(given, named)), "the list of faults", plan_options)
        elif isinstance(source, Plan):
            plan = complete_plan(msgspec.json.encode(_explicit_fields(source, named)), "the plan", plan_options)
        else:
            plan = read_plan(Path(source), plan_options)
    if system == DEFAULT_SYSTEM and named_system(plan).name != DEFAULT_SYSTEM:
        raise UserError(f"this plan runs another system, so --system {DEFAULT_SYSTEM} cannot run it")
    return kind_for(plan).with_options(plan, given, listener.note)


def check_black_box_options(plan: Plan, given: dict[str, Any], note: Callable[[str], None]) -> Plan:
    refuse(given, PAXOS_ONLY, "this option applies only to the built-in Paxos, but the plan runs another system")
    if text := stale_copy_note(plan):
        note(text)
    return plan


def _plan_of_faults(given: dict[str, Any], named: object) -> dict[str, Any]:
    """Return a partial plan. For a user's system, the other options complete it later."""
    names = ("faults", "settle_ns") if named else ("faults", "settle_ns", "duration_ns", "seed")
    fields = {name: given[name] for name in names if name in given}
    set_by_options = [name for name, options in PAXOS_FIELDS.items() if not given.keys().isdisjoint(options)]
    if named or not set_by_options:
        return fields
    without_faults = task_maker(None, _without(given, "faults") | {"kinds": ()}, Listener())(0).make_plan()
    return fields | {name: getattr(without_faults, name) for name in set_by_options}


def _without(given: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in given.items() if name not in names}


def _explicit_fields(plan: Plan, named: object) -> dict[str, Any]:
    """The plan's fields. If only the caller names a system, omit default values, so that the system's own apply."""
    fields: dict[str, Any] = msgspec.to_builtins(plan)
    return without_defaults(fields, msgspec.to_builtins(Plan())) if named and not fields.get("system") else fields


def _system_spec(system: SystemLike | SystemUsed) -> str | SystemUsed:
    """Return the system in the form that ``PlanOptions`` takes; "" for the built-in Paxos."""
    if isinstance(system, SystemUsed):
        return system
    if isinstance(system, System) or (isinstance(system, type) and issubclass(system, System)):
        return stored(system)
    if isinstance(system, type) and is_state_machine(system):
        return shlex.quote(name_of(system, str(Path.cwd())))
    if isinstance(system, os.PathLike):
        return shlex.quote(os.fspath(system))
    if system is not None and not isinstance(system, str):
        raise UserError(
            f"{system!r} is not a system; pass a name, a file, a System class or object, or a StateMachine class"
        )
    if system == "":
        raise UserError("--system is empty; `torture list systems` lists the bundled systems")
    return "" if system is None or system == DEFAULT_SYSTEM else system


def _plan_options(named: str | SystemUsed, given: dict[str, Any]) -> PlanOptions:
    return PlanOptions(named, **{name: value for name, value in given.items() if name in PlanOptions.__struct_fields__})


def task_of(plan: Plan, *, generated: bool) -> Task:
    return Task(plan.strategy or "given", plan.seed, plan=plan, generated=generated)


def refuse(given: dict[str, Any], names: Any, why: str) -> None:
    """Raise UserError if any of these options was given."""
    refused = [name for name in names if name in given]
    if refused:
        raise UserError(f"{flags(refused)}: {why}")
