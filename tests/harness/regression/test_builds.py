"""The workers of a build."""

from harness.regression.builds import BuildWorkers, Place


def test_batch_may_be_larger_than_the_pool_and_follow_an_abandoned_one():
    with BuildWorkers(Place.here(), 1) as workers:
        workers.begin(abs, [-100])
        assert workers.map(abs, range(0, -12, -1)) == list(range(12))
