"""With ``--like-maelstrom`` the verdict is Maelstrom's, even where this harness is stricter."""

import pytest

from harness.checkers.calls import Call
from harness.foreign.maelstrom.like_maelstrom import INVALID, UNKNOWN, VALID, _never_polled, _set


def add(value: str, call_ns: int, ret_ns: int | None) -> Call:
    kind = "ok" if ret_ns else "info"
    return Call(0, 0, 0, "add", "set", value, call_ns, call_ns, kind, ret_ns)


def read(call_ns: int, *found: str) -> Call:
    return Call(0, 0, 0, "read", "set", None, call_ns, call_ns, "ok", call_ns + 1, list(found))


@pytest.mark.parametrize(
    ("calls", "code"),
    [
        ([add("v1", 0, 1), read(5), read(9, "v1")], VALID),  # one node never got it, and nobody asks there last
        ([add("v1", 0, 1), read(5, "v1"), read(9)], INVALID),
        ([add("v1", 0, 1), add("v2", 0, 10), read(9, "v1")], VALID),  # its answer came after the read began
        ([add("v1", 0, 1), add("v2", 0, None), read(9, "v1")], VALID),  # nobody knows whether it is there
        ([add("v1", 0, 1), add("v2", 0, None), read(5, "v2"), read(9, "v1")], INVALID),  # but this one was seen
        ([add("v1", 0, None), read(9)], UNKNOWN),
        ([add("v1", 0, 1)], UNKNOWN),
    ],
)
def test_set_is_checked_against_the_last_started_read_in_maelstrom_mode(calls: list[Call], code: int) -> None:
    assert _set(calls).exit_code == code


def test_value_that_no_poll_returns_is_lost() -> None:
    sent = [
        Call(0, 0, 0, "send", "t0", value, 0, 0, kind, 1, 0)
        for value, kind in (("v1", "ok"), ("v2", "ok"), ("v3", "info"))
    ]
    polls = [Call(0, 0, 0, "poll", "t0", 0, 2, 2, "ok", 3, found) for found in ([], [[0, "v1"]], None)]
    assert _never_polled(sent + polls) == ["v2"]
