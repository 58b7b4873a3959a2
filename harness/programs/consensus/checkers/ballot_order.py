"""Lists the orders that a program may give to its printed ballots.

The text does not say whether ``1.10`` is a pair or a fraction, or how ids such as ``n10``, ``9f3c`` and ``alice`` are
compared. A rule fails only if it fails in every reading.
"""

import re
from collections.abc import Collection, Iterator
from decimal import Decimal
from itertools import permutations

from harness.host.run_cache import cached_for_run
from nemesis.triggers.printed_ballots import Ballot, Reading, as_fraction, likeliest_reading, parts_of, textual_ids

__all__ = ["Ballot", "Reading", "readings"]

MAX_PERMUTED_IDS = 5
_HEXADECIMAL = re.compile(r"(?:0[xX])?[0-9a-fA-F]+")


def readings(texts: Collection[str]) -> list[Reading]:
    """Each gives another order. The likeliest comes first."""
    return cached_for_run((readings, frozenset(texts)), lambda: _distinct_readings(texts))


def _distinct_readings(texts: Collection[str]) -> list[Reading]:
    by_order: dict[tuple[int, ...], Reading] = {}
    for reading in _candidates(texts):
        ranks = {ballot: rank for rank, ballot in enumerate(sorted(set(reading.values())))}
        by_order.setdefault(tuple(ranks[reading[text]] for text in texts), reading)
    return list(by_order.values())


def _candidates(texts: Collection[str]) -> Iterator[Reading]:
    yield likeliest_reading(texts)
    yield {text: as_fraction(text) for text in texts}
    if all(map(_HEXADECIMAL.fullmatch, texts)):
        yield {text: ((Decimal(int(text, 16)), ""),) for text in texts}
    found = textual_ids(texts)
    if found is None:
        return
    yield found.ordered_by(lambda node_id: node_id)
    yield found.ordered_by(lambda node_id: parts_of(" ".join(node_id)))
    yield found.ordered_by(lambda node_id: [(len(word), word) for word in node_id])  # as numbers, in any base
    if not found.are_numbered and len(found.ids) <= MAX_PERMUTED_IDS:  # by a hash, or by a list of the members
        for order in permutations(found.ids):
            yield found.ordered_by(order.index)
