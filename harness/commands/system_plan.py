"""`torture run --system …`: the plan of a run of a program that is not ours."""

from __future__ import annotations

from typing import Any

import click

from harness.commands.options import asked_for, loading
from harness.errors import UserError
from nemesis.plan import Plan

OURS = ("deployment", "reads", "mutant", "value_bytes", "disk")
"""Options that mean something for our Paxos only."""


def system_plan(options: dict[str, Any]) -> Plan:
    """What the options ask for. Raises UserError if the system cannot be used."""
    from harness.runs.system_plan import DEFAULT_STRATEGY, Asked, plan_for

    if ignored := asked_for(*OURS):
        raise UserError(f"{', '.join(ignored)}: only for our own Paxos, not with --system")
    with loading(options["system"]):
        return plan_for(
            Asked(
                options["system"],
                options["settings"],
                options["workload"],
                options["strategy"] if asked_for("strategy") else DEFAULT_STRATEGY,
                options["seed"],
                options["nodes"],
                options["duration"] if asked_for("duration") else None,
                options["kinds"],
                options["clients"],
                options["rate"],
                options["name"],
                options["keys"],
                options["mix"],
            )
        )


def note_unsupported(plan: Plan) -> None:
    """Say which faults of the plan this machine cannot inject, why, and what would help."""
    from harness.backends.boxes.world import unsupported
    from harness.systems.hooks import near_misses
    from harness.systems.resolve import system_of

    for remark in near_misses(system_of(plan)):
        click.echo(f"note: {remark}", err=True)
    why: dict[str, list[str]] = {}
    for kind, reason in unsupported().items():
        if kind in {*(fault.kind for fault in plan.faults), *((plan.storm.kinds or ["power"]) if plan.storm else ())}:
            why.setdefault(reason, []).append(kind)
    for reason, kinds in why.items():
        click.echo(f"note: no {', '.join(kinds)} here: {reason}", err=True)
