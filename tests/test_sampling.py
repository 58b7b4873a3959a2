import pytest

from tests.sampling import SHARE, cases_that_stay


@pytest.mark.parametrize("is_slow", [False, True])
def test_a_fifth_of_each_table_stays_in_any_order(is_slow):
    for count in range(2, 40):
        names = [f"test[{number}]" for number in range(count)]
        kept = cases_that_stay(names, is_slow=is_slow)
        assert count / SHARE <= len(kept) < count / SHARE + 1
        assert kept == cases_that_stay(names[::-1], is_slow=is_slow)


def test_single_case_stays_only_if_it_is_quick():
    assert cases_that_stay(["test"], is_slow=False) == {"test"}
    assert cases_that_stay(["test"], is_slow=True) == set()
