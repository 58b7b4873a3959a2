"""Simulates a plan for its violations alone."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from harness.paxos.backends.simulated.simulation import Simulation

in_both_modes = pytest.mark.parametrize("adaptive", [False, True], ids=["fixed timeouts", "adaptive"])


def in_mode(plan, adaptive):
    return replace(plan, timing=replace(plan.timing, adaptive=adaptive))


def violations_of(plan):
    """Runs every check, but computes no digest: plans with large values spend much of their time hashing."""
    simulation = Simulation(plan)
    simulation.observer.digest = SimpleNamespace(update=lambda encoded: None, hexdigest=lambda: "")
    return simulation.run().violations
