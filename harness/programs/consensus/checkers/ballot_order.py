"""Lists the orders that a program may give to its printed ballots.

The text does not say whether ``1.10`` is a pair or a fraction, or how ids such as ``n10``, ``9f3c`` and ``alice`` are
compared. A rule fails only if it fails in every reading.
"""

import re
from collections.abc import Collection, Iterator
from decimal import Decimal
from itertools import permutations

from harness.host.run_cache import cached_for_run
from nemesis.triggers import printed_ballots
from nemesis.triggers.printed_ballots import as_fraction, likeliest_reading, parts_of, textual_ids

Ballot = tuple[int, ...]
"""Its rank among the ballots of a reading. The empty tuple is below all."""
Reading = dict[str, Ballot]

MAX_PERMUTED_IDS = 5
_HEXADECIMAL = re.compile(r"(?:0[xX])?[0-9a-fA-F]+")


def readings(texts: Collection[str]) -> Iterator[Reading]:
    """Each gives another order. The likeliest comes first, and is usually the only one that is needed."""
    key = frozenset(texts)
    likeliest = cached_for_run((likeliest_reading, key), lambda: _ranked(likeliest_reading(texts)))
    yield likeliest
    yield from cached_for_run((readings, key), lambda: _other_readings(likeliest))


def _ranked(reading: printed_ballots.Reading) -> Reading:
    ranks = {ballot: (rank,) if ballot else () for rank, ballot in enumerate(sorted(set(reading.values())))}
    return {text: ranks[ballot] for text, ballot in reading.items()}


def _other_readings(likeliest: Reading) -> list[Reading]:
    distinct = [likeliest]
    for reading in map(_ranked, _candidates(list(likeliest))):
        if reading not in distinct:
            distinct.append(reading)
    return distinct[1:]


def _candidates(texts: Collection[str]) -> Iterator[printed_ballots.Reading]:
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
