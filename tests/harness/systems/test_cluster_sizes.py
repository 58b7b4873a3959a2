"""Generated plans vary the number of nodes among the sizes that a system declares."""

import pytest

from harness import UserError
from harness.runs.system_plan import PlanOptions, plan_for

SUBCLASS = """
from harness.systems.bundled.etcd import Etcd

class Store(Etcd):
    {}
"""


def sizes(system="etcd", seeds=range(8), **options):
    return [plan_for(PlanOptions(system, seed=seed, **options)).cluster.nodes for seed in seeds]


@pytest.fixture
def subclass(tmp_path):
    def write(body):
        file = tmp_path / "store.py"
        file.write_text(SUBCLASS.format(body))
        return str(file)

    return write


@pytest.mark.slow
def test_other_sizes_take_turns_at_every_fourth_seed():
    assert sizes() == [3, 3, 3, 1, 3, 3, 3, 5]


@pytest.mark.parametrize(
    "options", [{"nodes": 3}, {"kinds": ("partition",)}, {"kinds": ()}, {"strategy": "lost_disks"}]
)
def test_size_stays_if_the_user_has_chosen_it_or_the_faults(options):
    assert sizes(seeds=(3, 7), **options) == [3, 3]


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("pass", [1, 5]),
        ("nodes = 4", [4, 4]),
        ("roles = {'store': 2}", [2, 2]),
        ("cluster_sizes = (2, 3)", [2, 2]),
    ],
)
def test_subclass_keeps_a_size_that_it_may_depend_on(subclass, body, expected):
    assert sizes(subclass(body), seeds=(3, 7)) == expected


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ("cluster_sizes = (0, 3)", "cluster_sizes must"),
        ("cluster_sizes = 5", "cluster_sizes must"),
        ("roles = {'store': 2, 'proxy': 1}\n    cluster_sizes = (1, 3)", "at least 2"),
    ],
)
def test_impossible_size_is_refused_with_any_seed(subclass, body, message):
    with pytest.raises(UserError, match=message):
        sizes(subclass(body), seeds=(0,))
