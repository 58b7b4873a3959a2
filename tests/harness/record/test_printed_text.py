import re

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.record.printed_text import captured, captured_numbers, decoded, searchable

PIECES = [b"\xfc", "ü".encode(), b"\xc3", b"\x85", "ą".encode(), "\ufffd".encode(), rb"\x{fc}", rb"\xfc", b"\\", b"x{"]
values = st.lists(st.sampled_from(PIECES), max_size=3).map(b"".join)


def read(value, group=".*"):
    return captured(re.search(f"<(?P<value>{group})>", searchable(decoded(b"\xff<%b>" % value))), ["value"])


@given(st.sets(values, min_size=8, max_size=20))
def test_different_bytes_stay_different_and_fit_into_json(distinct):
    texts = set(map(read, distinct))
    assert len(texts) == len(distinct)
    assert msgspec.json.encode(texts)


def test_every_stray_byte_is_a_word_character():
    assert {read(bytes([byte]), r"\w") for byte in range(0x80, 0x100)} == {rf"\x{{{n:x}}}" for n in range(0x80, 0x100)}


@pytest.mark.parametrize(
    ("text", "plain"),
    [("03", "3"), ("000", "0"), ("+3", "3"), ("-03", "-3"), ("0x1F", "31"), ("1,003", "1003"), ("3.0", "3")]
    + [(text, text) for text in ("1.03", "1,3", "0a", "slot03", "9" * 5000)],
    ids=lambda text: text[:8],
)
def test_instance_is_read_as_a_number(text, plain):
    assert captured_numbers(re.match("(?P<instance>.*)", text), ["instance"]) == plain
