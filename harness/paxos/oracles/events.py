"""Reads the ``extra`` field of those events in which it has a structure.

All events have the same fields, and what ``extra`` holds depends on the kind (``EVENT_KINDS`` in
``harness/record/rows.py``). It is plain data, because it is stored. A tuple comes back from a file as a list.
"""

from typing import Any, NamedTuple

from harness.record.rows import Ballot


class ToldPromise(NamedTuple):
    """The ``extra`` of a ``told_promise`` event: one page of a promise."""

    is_last_page: bool
    votes: list[tuple[int, Any, bool]]
    """(slot, ballot, whether the value is known to be chosen)."""
    since: Any = None
    """Set if the acceptor claims that its votes have not changed since it promised this ballot."""


def recovered_commit(started: Any) -> int | None:
    """The last slot of the state that an agent starts with; None if the event does not say.

    ``started`` is the ``extra`` of that event, such as ``{"role": "replica", "commit": 40}``.
    """
    if isinstance(started, dict) and "commit" in started:
        return int(started["commit"])
    return None


def recovered_votes(recovered: Any) -> list[tuple[int, Ballot]]:
    """The (slot, ballot) of each vote that an acceptor has read from its log.

    ``recovered`` is the ``extra`` of that event, such as ``[[41, [3, 0]], [42, [3, 0]]]``.
    """
    return [(slot, (round_, owner)) for slot, (round_, owner) in recovered or ()]


def skipped_commands(applied: Any) -> dict[int, str]:
    """Why a learner did not execute some commands of a slot, keyed by their indexes in the slot's batch.

    ``applied`` is the ``extra`` of that event, such as ``[7315, [[2, "duplicate"]]]``.
    """
    if not applied:
        return {}
    _results_checksum, skipped = applied
    return dict(skipped)
