import re

import pytest

from harness.record.line_matches import allowing_padding, matches_from


@pytest.mark.parametrize(
    ("pattern", "line", "values"),
    [
        (r"learned \d+ (?P<value>\w+)", "learned 1 a and then learned 2 b in 3 ms", ["a", "b"]),
        (r"(?<=learned )(?P<value>\w+)", "learned a; learned b", ["a", "b"]),
        (r"\d+: (?P<value>\w+)", "batch [1: a, 2: b]", ["a", "b"]),
        (r"(?P<value>\d+)", "1000007 1000008", ["1000007", "1000008"]),
        (r"(?P<value>\d+)", "1000007 (took 12 ms)", ["1000007"]),
        (r"(?i)(?P<value>v[a-z0-9]+)", "v7, before it v6", ["v7"]),
        (r"(?P<instance>\d+) (?P<value>\w+)", "3 a after 12 ms", ["a"]),
        (r"(?P<value>.*)", "a b", ["a b"]),
        (r"(?P<value>\d*)", "7 ", ["7"]),
        (r"^learned (?P<value>\w+)", "learned a; learned b", ["a"]),
    ],
)
def test_every_step_of_a_line_is_read_but_no_remark(pattern, line, values):
    first = re.search(pattern, f"{line}\n")
    assert [match["value"] for match in matches_from(first)] == values


@pytest.mark.parametrize(
    ("pattern", "line", "is_padded"),
    [
        (r"slot=(?P<key>\d+): (?P<value>\w+)$", "slot= 3  :\tx ", True),
        (r"slot\ (?P<key>\d+)\s(?P<value>[^ ]+)\n", "slot  3  x ", True),
        (r"^(?P<key>\d+) x", "  3 x", True),
        (r"^(?P<agent>\w+) learned", "  n1 learned", False),
        (r"^learned (?P<key>\d+)", "  learned 3", False),
        (r"(?<=learned )(?P<key>\d+)", "learned x 3", False),
        (r"learned (?P<key>\d+)", "learned3", False),
    ],
)
def test_padding_is_recognized_around_fields(pattern, line, is_padded):
    assert not re.search(pattern, f"{line}\n")
    assert bool(allowing_padding(re.compile(pattern)).search(f"{line}\n")) == is_padded
