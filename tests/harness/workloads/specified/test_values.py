"""Arguments survive the plan and the record."""

import enum

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from harness.checkers.linearizability.history import freeze
from harness.programs.servers.specifications.checking.invocations import thaw
from harness.workloads.specified.values import decode, encode
from tests.any_text import any_text
from tests.harness.programs.servers.specifications.specifications import Job, Jobs


class Colour(enum.Enum):
    RED = 1
    BLUE = 2


HASHABLE = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(),
    st.floats(allow_nan=False),
    any_text(max_size=3) | st.just("<int>"),
    st.binary(max_size=3),
    st.decimals(allow_nan=False),
    st.uuids(),
    st.dates(),
    st.datetimes(),
    st.timedeltas(),
    st.sampled_from(Colour),
)
VALUES = st.recursive(
    HASHABLE | st.builds(Job, any_text(max_size=3)) | st.frozensets(HASHABLE, max_size=2),
    lambda inner: st.lists(inner, max_size=2) | st.tuples(inner, inner) | st.dictionaries(HASHABLE, inner, max_size=2),
    max_leaves=4,
)


@given(VALUES)
def test_argument_comes_back_from_a_plan_and_from_a_history(value):
    from_plan = msgspec.json.decode(msgspec.json.encode(encode(value)))
    from_history = thaw(freeze(msgspec.msgpack.decode(msgspec.msgpack.encode(from_plan))))
    restored = decode(from_history, Jobs)
    assert restored == value
    assert type(restored) is type(value)
