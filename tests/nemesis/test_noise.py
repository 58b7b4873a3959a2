"""The faults for a consensus program stay within its fault model."""

import random

from nemesis.fault_model import USUAL_KINDS, FaultModel, allowed_kinds
from nemesis.noise import one_by_one, search_faults
from nemesis.plan import SECOND, Cluster, Plan, SystemUsed, validate


def generated_model(rng):
    counts = {role: rng.randint(1, 5) for role in ("proposer", "acceptor", "learner")[: rng.randint(1, 3)]}
    roles = {role: tuple(f"{role}{number + 1}" for number in range(count)) for role, count in counts.items()}
    return FaultModel(
        roles=roles,
        needed={role: rng.randint(1, count) for role, count in counts.items()},
        restarting=tuple(node for nodes in roles.values() if rng.random() < 0.5 for node in nodes),
        kinds=allowed_kinds(rng.sample(sorted(USUAL_KINDS), rng.randint(0, 3))),
        takers=roles["proposer"],
        likely_learners=roles.get("learner", ()),
        has_declared_quorum=rng.random() < 0.5,
    )


def check_within(model, faults):
    counts = tuple((role, len(nodes)) for role, nodes in model.roles.items())
    cluster = Cluster("system", len(model.nodes), roles=counts)
    validate(Plan(cluster=cluster, system=SystemUsed("mine.py"), faults=faults, duration_ns=20 * SECOND))
    assert {fault.kind for fault in faults} <= model.kinds
    crashes = [fault for fault in faults if fault.kind in ("kill", "power")]
    crashed = {
        node for fault in crashes if not fault.process for node in fault.target.removeprefix("agent:").split(",")
    }
    for role, nodes in model.roles.items():
        assert len(set(nodes) & crashed - set(model.restarting)) <= model.spare(role)
    assert model.restarting or sum(bool(fault.process) for fault in crashes) <= 1


def test_generated_faults_respect_generated_models():
    used = set()
    for seed in range(300):
        model = generated_model(random.Random(seed))
        faults = search_faults(model, seed, 20 * SECOND, 5 * SECOND)
        check_within(model, faults)
        check_within(model, one_by_one(model, sorted(model.kinds), seed, 20 * SECOND))
        used |= {fault.kind for fault in faults}
    assert used == USUAL_KINDS - {"delay"}
