"""Every replica makes the same arguments from a call."""

import itertools
import random
import time
import uuid
from dataclasses import field, make_dataclass
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from functools import partial
from types import SimpleNamespace

import pytest

from paxos_impl import NotExecuted
from paxos_impl.library.arguments import pack_arguments
from paxos_impl.library.methods import Method
from tests.paxos_impl.library.one_store import OneStore
from tests.paxos_impl.library.test_typed_machines import Colour, Point, Row, Seat, Tree, holder_of

OPENING = SimpleNamespace(time="9:00")


def jobs_with(factory, **members):
    return holder_of(make_dataclass("Job", [("key", object, field(default_factory=factory))], namespace=members))


def year():
    return date.today().year


@pytest.mark.parametrize(
    "factory",
    [uuid.uuid4, uuid.uuid1, time.time, partial(datetime.now, UTC), lambda: year() + 1, lambda: random.choice("ab")],
)
def test_varying_default_is_not_left_to_the_replicas(factory):
    jobs = OneStore(jobs_with(factory), knows_class=False)
    with pytest.raises(NotExecuted, match=r"supply Job\.key"):
        jobs.call("put", {})
    jobs.call("put", {"key": 1})
    with pytest.raises(ValueError, match=r"supply Job\.key"):
        jobs.store.machine.restore({"held": [{}]})


@pytest.mark.parametrize(("factory", "key"), [(lambda: OPENING.time, "9:00"), (itertools.count().__next__, 0)])
def test_other_factory_runs_once_whatever_it_names(factory, key):
    jobs = OneStore(jobs_with(factory, __post_init__=lambda self: time.time()), knows_class=False)
    jobs.call("put", {})
    assert jobs.call("take") == {"key": key}


Line = make_dataclass("Line", [("count", int), ("price", float, 0)])
SEAT = Seat(1, frozenset("a"))
HINTS = [int, float, str, bytes, Decimal, datetime, Colour | None, Point, Row, Tree, Line, list[int], dict[Seat, int]]
VALUES = [
    *(None, True, 1, 2**70, 1.5, "1", "red", b"1", Decimal("1.0"), Colour.RED, [1], (1,), {8, 0}, {SEAT: 1}),
    *(Point(1, date.min), Row(SEAT), Tree([Tree([])]), Line(1), Line(1, 2.0), {"count": 1}, {"count": 1, "more": 2}),
    datetime(2020, 1, 1, tzinfo=timezone(timedelta(hours=2))),
]


@pytest.mark.parametrize("hint", HINTS, ids=str)
def test_argument_is_the_same_by_position_and_by_name(hint):
    """Only positional arguments take the short way through msgspec."""
    method = Method(holder_of(hint).put)

    def received(encode, *args, **kwargs):
        try:
            return repr(list(method.decode_arguments(encode(args, kwargs))[0]))
        except ValueError as error:
            return str(error)

    for value, encode in itertools.product(VALUES, (method.encode_arguments, pack_arguments)):
        assert received(encode, value) == received(encode, value=value)
