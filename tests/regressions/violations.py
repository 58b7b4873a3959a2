"""Simulates a plan for its violations alone."""

from types import SimpleNamespace

from harness.paxos.backends.simulated.simulation import Simulation


def violations_of(plan):
    """Runs every check, but computes no digest: plans with large values spend much of their time hashing."""
    simulation = Simulation(plan)
    simulation.observer.digest = SimpleNamespace(update=lambda encoded: None, hexdigest=lambda: "")
    return simulation.run().violations
