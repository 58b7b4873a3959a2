"""A result is kept for one run, and no longer."""

from itertools import count

from harness.host.run_cache import cached_for_run, caching_for_run, mapped_for_run


def test_result_lasts_as_long_as_the_outermost_block():
    compute = count().__next__
    assert [cached_for_run("key", compute) for _ in range(2)] == [0, 1]
    with caching_for_run():
        with caching_for_run():
            assert cached_for_run("key", compute) == 2
        assert cached_for_run("key", compute) == 2
        assert cached_for_run("other", compute) == 3
    with caching_for_run():
        assert cached_for_run("key", compute) == 4


def test_growing_list_is_converted_once():
    converted = []

    def doubled(number):
        converted.append(number)
        return 2 * number

    with caching_for_run():
        assert mapped_for_run("key", doubled, [1, 2]) == [2, 4]
        assert mapped_for_run("key", doubled, [1, 2, 3]) == [2, 4, 6]
        assert converted == [1, 2, 3]
        assert mapped_for_run("key", doubled, [1, 5, 3]) == [2, 10, 6]
        assert mapped_for_run("key", doubled, [1]) == [2]
