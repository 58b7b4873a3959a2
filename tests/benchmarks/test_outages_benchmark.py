"""The benchmark of outages refuses to compare revisions under different conditions."""

from hashlib import sha256

import click
import msgspec
import pytest
from msgspec.structs import replace

from benchmarks.outages.__main__ import require_same_conditions
from benchmarks.outages.record import plan_of


def test_revisions_may_differ_in_limits_but_not_in_faults_or_timeouts():
    plan = plan_of(0)
    require_same_conditions(plan, replace(plan, limits=replace(plan.limits, window=1)))
    hasty = replace(plan.timing, election_timeout_ns=plan.timing.election_timeout_ns // 2)
    for changed in (replace(plan, faults=plan.faults[1:]), replace(plan, timing=hasty)):
        with pytest.raises(click.ClickException):
            require_same_conditions(plan, changed)


@pytest.mark.slow
def test_plans_have_the_faults_that_earlier_releases_were_measured_with():
    faults = msgspec.json.encode([plan_of(seed).faults for seed in range(40)])
    assert sha256(faults).hexdigest().startswith("dc7b8716a8dacb31")
