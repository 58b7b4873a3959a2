"""Finds the messages with which a proposer has asked for votes, also those that an acceptor has refused in silence.

A vote proves that one such request has arrived. The proposer's other requests for that vote look like it, and were sent
with it. A request is recognized by its value, so none is found in messages that are encrypted or compressed.
"""

import base64
import math
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, cached_property, partial
from typing import NamedTuple

from harness.programs.consensus.checkers.printed_record import Step
from harness.record.arrivals import Arrivals, Transmission, sent_between
from nemesis.plan import MILLISECOND

BROADCAST_NS = 25 * MILLISECOND
"""The copies of a request, and the proposer's own vote, come within this time. A later one is not found."""
BACKLOG = 100
"""A vote's request is searched for among so many messages."""
SAMPLES = 200
"""So many votes show what the requests look like."""
_NUMBER = re.compile(r"\d+")
_NAME = re.compile(r"\b[A-Za-z_]+\b")

_Content = tuple[str, str, int, str]
"""(source, target, size, preview), which the copies of a message share."""


class Phase2(NamedTuple):
    """The time in which a ballot can have asked for votes in an instance."""

    begin_ns: float
    """Its quorum of promises."""
    chosen_ns: float
    """Its quorum of votes. From then on, a message with the value may announce the decision."""
    end_ns: float
    """The first promise for a later ballot that may be its proposer's."""


class VoteRequests:
    def __init__(
        self,
        arrivals: Arrivals,
        votes: Sequence[Step],
        proposers: Mapping[str, str],
        items_of: Callable[[str], list[str]],
    ) -> None:
        """``proposers``: ballot -> its node, as far as that is known."""
        self._arrivals = arrivals
        self._proposers = proposers
        self._spellings_of = cache(partial(_spellings, items_of))
        self._requests: dict[Step, Transmission | None] = {}
        asked = [vote for vote in votes if self._was_asked(vote)]
        # A Raft votes for an older entry again, although the request has only newer ones.
        firsts = list({(vote.instance, vote.value): vote for vote in reversed(asked)}.values())
        samples = firsts[:: len(firsts) // SAMPLES + 1]
        requests = list(filter(None, map(self._request_of, samples)))
        self._known_requests = requests
        self._known_sizes = {request.size for request in requests}
        self.are_recognized = 2 * len(requests) >= len(samples)

    def arrivals_ns(self, votes: Sequence[Step], phase: Phase2, node: str) -> list[float]:
        """When the request for these votes, which are those of one ballot and instance, has reached another node."""
        vote = next(filter(self._was_asked, votes), votes[0])
        proposer = self._proposers.get(vote.ballot)
        if proposer is None:
            return []
        original = self._request_of(vote) if self._was_asked(vote) else self._sent_with_own(vote, phase, node)
        if original is None:
            return []
        begin_ns = max(phase.begin_ns, original.sent_ns - BROADCAST_NS)

        def last_request_ns(one: Transmission) -> float:
            return phase.end_ns if _is_same_text(one, original) else min(phase.chosen_ns, phase.end_ns)

        sent = self._arrivals.sent(proposer, node, begin_ns, original.sent_ns + BROADCAST_NS)
        broadcast = [one for one in self._with_value(sent, vote) if one.sent_ns <= last_request_ns(one)]
        if not any(one.size == original.size or _form(one) == _form(original) for one in broadcast):
            return []
        distinct = {(proposer, node, one.size, one.preview): one for one in broadcast}
        copies = [sent_between(self._copies[key], begin_ns, last_request_ns(one)) for key, one in distinct.items()]
        return _certain_arrivals_ns(copies)

    def unanswered_arrivals_ns(self, promise: Step, phase: Phase2, node: str) -> list[float]:
        """The same for a ballot that nobody has voted in. Its request must name the ballot and the instance."""
        proposer = self._proposers.get(promise.ballot)
        if proposer is None:
            return []
        numbers = Counter(_NUMBER.findall(f"{promise.instance} {promise.ballot}"))
        naming = (self._requests_by_number.get((proposer, node, number), []) for number in (None, *numbers))
        requests = sent_between(min(naming, key=len), phase.begin_ns, phase.end_ns)
        return [one.arrived_ns for one in requests if numbers <= Counter(_NUMBER.findall(one.preview))]

    @cached_property
    def _known_forms(self) -> set[frozenset[str]]:
        return set(map(_form, self._known_requests))

    @cached_property
    def _copies(self) -> dict[_Content, list[Transmission]]:
        copies = defaultdict(list)
        for one in self._arrivals.all:
            copies[one.source, one.target, one.size, one.preview].append(one)
        return copies

    @cached_property
    def _requests_by_number(self) -> dict[tuple[str, str, str | None], list[Transmission]]:
        """(source, target, number) -> the messages that look like requests and have that number. None gives all."""
        requests = defaultdict(list)
        for one in self._arrivals.all:
            if _is_text(one) and _form(one) in self._known_forms:
                for number in {None, *_NUMBER.findall(one.preview)}:
                    requests[one.source, one.target, number].append(one)
        return requests

    def _was_asked(self, vote: Step) -> bool:
        """Whether its proposer is known to be on another node."""
        return self._proposers.get(vote.ballot, vote.line.node) != vote.line.node

    def _request_of(self, vote: Step) -> Transmission | None:
        if vote not in self._requests:
            received = self._arrivals.received(vote.line.node, vote.time_ns, BACKLOG)
            proposer = self._proposers[vote.ballot]
            fitting = (one for one in self._with_value(received, vote) if one.source == proposer)
            self._requests[vote] = next(fitting, None)
        return self._requests[vote]

    def _sent_with_own(self, vote: Step, phase: Phase2, node: str) -> Transmission | None:
        """The request that a proposer has sent to the node when it cast its own vote."""
        begin_ns = max(phase.begin_ns, vote.time_ns - BROADCAST_NS)
        sent = self._arrivals.sent(vote.line.node, node, begin_ns, vote.time_ns + BROADCAST_NS)
        fitting = self._with_value(sent, vote)
        known = (one for one in fitting if one.size in self._known_sizes or _form(one) in self._known_forms)
        return min(known, key=lambda one: abs(one.sent_ns - vote.time_ns), default=None)

    def _with_value(self, transmissions: list[Transmission], vote: Step) -> Iterator[Transmission]:
        plain, in_base64 = self._spellings_of(vote.value)
        for one in transmissions if plain else ():
            preview = one.preview
            may_have_it = plain in preview or in_base64 in preview
            if may_have_it and (_contains(preview, plain) or _contains(preview, in_base64)):
                yield one


def _spellings(items_of: Callable[[str], list[str]], value: str) -> tuple[str, str]:
    """The value's first item as it is, and in base64, in which Go's JSON has bytes."""
    first_item, *_ = items_of(value) or [value]
    return first_item, base64.b64encode(first_item.encode(errors="replace")).decode()


def _certain_arrivals_ns(copies: list[list[Transmission]]) -> list[float]:
    """If the proposer has sent different messages with the value, any may be the request. So all must have arrived."""
    candidates = [[one.arrived_ns for one in same] for same in copies]
    if len(candidates) == 1:
        return candidates[0]
    firsts_ns = [min(times_ns) for times_ns in candidates]
    return [min(firsts_ns)] if max(firsts_ns) < math.inf else []


def _form(transmission: Transmission) -> frozenset[str]:
    return frozenset(_NAME.findall(transmission.preview))


def _is_text(transmission: Transmission) -> bool:
    """Binary fields show as dots, so equal previews would not prove equal messages."""
    return ".." not in transmission.preview


def _is_same_text(one: Transmission, other: Transmission) -> bool:
    return one.preview == other.preview and one.size == other.size == len(one.preview) and _is_text(one)


def _contains(preview: str, value: str) -> bool:
    """A number does not count as a part of a longer one."""
    start = preview.find(value)
    while start >= 0:
        end = start + len(value)
        if not (preview[:start][-1:].isdecimal() or preview[end : end + 1].isdecimal()):
            return True
        start = preview.find(value, start + 1)
    return False
