"""Words agree with their number."""

import pytest

from harness.text.plurals import count, plural


@pytest.mark.parametrize(
    ("number", "expected"),
    [(0, "0 runs"), (1, "1 run"), (2, "2 runs"), (12_345, "12,345 runs"), (None, "— runs")],
)
def test_a_count_has_its_noun(number: int | None, expected: str) -> None:
    assert count(number, "run") == expected


def test_a_count_needs_no_noun() -> None:
    assert count(1024) == "1,024"


def test_an_irregular_plural_is_given() -> None:
    assert [count(number, "try", "tries") for number in (1, 2)] == ["1 try", "2 tries"]
    assert [plural(number, "was", "were") for number in (0, 1, 2)] == ["were", "was", "were"]
