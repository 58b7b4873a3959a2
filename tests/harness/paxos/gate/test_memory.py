"""The gate measures the memory that the library keeps."""

from collections import Counter

from harness.paxos.meters.memory import always_growing, kept_bytes, longest_collections
from tests.paxos_impl.library.safety.nodes import Nodes, Till


def test_parts_of_the_librarys_learner_are_measured():
    learner = Nodes(Till).learner(0)
    learner.applier.leak = {"nested": [None] * 1000}
    holder = "SlicingApplier.leak in paxos_impl/library/safety/slices.py"
    assert kept_bytes([learner])[holder] > 4000
    assert longest_collections([learner])[holder] == 1000


def test_collection_that_is_trimmed_or_full_is_not_growing():
    samples = [Counter(leak=length, trimmed=length % 30, full=min(length, 20)) for length in range(0, 50, 10)]
    assert always_growing(samples, least=10) == {"leak"}
