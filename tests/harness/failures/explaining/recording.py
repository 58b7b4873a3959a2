"""Runs that exist only to be explained."""

from harness.api.listener import Listener
from harness.api.planning import given_plan
from harness.runs.execute import execute


def record(system, store, backend="virtual", **options):
    """Like ``harness.run`` for a written plan, but without reports and without reruns that look for the cause."""
    return execute(given_plan(system, {"seed": 1} | options, Listener()), store, backend=backend, report=False)
