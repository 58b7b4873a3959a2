"""Pairs of planted bugs that fail only together."""

from typing import NamedTuple


class Pair(NamedTuple):
    """Two bugs that are planted together. ``ids``: their ids, joined by ``+``; ``why``: how they interact."""

    ids: str
    why: str


PAIRS: tuple[Pair, ...] = (
    Pair("LQ1+P28", "a second chosen value silently replaces the first, so only an external check sees it"),
    Pair("TQ1+A03", "an unsynced message from an earlier incarnation is accepted"),
    Pair("E14+P03", "without pre-vote a ballot used before the restart is prepared again"),
)
