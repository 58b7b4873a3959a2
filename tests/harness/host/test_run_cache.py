"""A result is kept for one run, and no longer."""

from itertools import count

from harness.host.run_cache import cached_for_run, caching_for_run, folded_for_run, latest_for_run, mapped_for_run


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


def test_growing_list_is_folded_from_where_it_had_ended():
    added = []

    def extended(total, numbers):
        added.append(numbers)
        return total + sum(numbers)

    with caching_for_run():
        numbers = [1, 2]
        assert folded_for_run("key", extended, 0, numbers) == 3
        numbers.append(3)
        assert [folded_for_run("key", extended, 0, numbers) for _ in range(2)] == [6, 6]
        assert added == [[1, 2], [3]]
        assert folded_for_run("key", extended, 0, [1, 5, 3]) == 9
        assert folded_for_run("key", extended, 0, []) == 0


def test_result_is_computed_again_when_its_inputs_change():
    compute = count().__next__
    with caching_for_run():
        assert [latest_for_run("key", inputs, compute) for inputs in ("a", "a", "b", "a")] == [0, 0, 1, 2]
