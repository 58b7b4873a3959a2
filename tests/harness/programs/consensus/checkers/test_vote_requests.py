"""Which messages count as a request for a vote. P proposes, A has voted, and B has refused in silence."""

import base64
import math

import pytest

from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.vote_requests import SAMPLES, Phase2, VoteRequests
from harness.record.arrivals import Arrivals, Transmission
from harness.record.log_lines import LogLine
from nemesis.plan import MILLISECOND

LOST = math.inf
REQUEST = "accept 7 3 v1"
PHASE = Phase2(50 * MILLISECOND, 200 * MILLISECOND, 400 * MILLISECOND)
PROPOSERS = {"3": "P", "4": "P"}


def message(sent_ms, arrived_ms, text=REQUEST, source="P", target="B", size=None):
    return Transmission(sent_ms * MILLISECOND, arrived_ms * MILLISECOND, source, target, size or len(text), text)


def vote(node, at_ms, value="v1", instance="7", ballot="3"):
    return Step(LogLine(at_ms * MILLISECOND, node, ""), node, instance, ballot, value)


def requests_in(messages, votes):
    return VoteRequests(Arrivals(messages), votes, PROPOSERS, lambda value: value.replace("no-op", "").split())


def arrivals_ms(messages, votes, earlier_votes=(), phase=PHASE):
    times_ns = requests_in(messages, [*earlier_votes, *votes]).arrivals_ns(votes, phase, "B")
    return [time_ns / MILLISECOND for time_ns in times_ns]


@pytest.mark.parametrize(
    ("to_b", "expected"),
    [
        ([], []),
        ([message(100, 130)], [130]),
        ([message(100, LOST)], [LOST]),
        ([message(75, 130)], [130]),
        ([message(74, 130)], []),
        ([message(125, 130)], [130]),
        ([message(126, 130)], []),
        ([message(100, 130, source="Q")], []),
        ([message(100, 130, "accept 7 3 v2")], []),
        ([message(100, 130, "accept 7 3 v12")], []),
        ([message(100, 130, "accept 7 3 1234 v1")], [130]),
        ([message(100, 130, "ACCEPT 7 3 v1")], [130]),
        ([message(100, 130, "forwarded 7 v1")], []),
        ([message(100, 130, "go 7 v1")], []),
        ([message(100, 130, "accept 7 3 v1 chosen")], []),
        ([message(100, 130, "7 3 v1")], []),
        # It is sent again.
        ([message(100, LOST), message(150, 160)], [LOST, 160]),
        ([message(100, LOST), message(400, 410), message(401, 411)], [LOST, 410]),
        ([message(100, 130), message(150, 160, "forwarded 7 v1")], [130]),
        # Several messages have the value, and any of them may be the request.
        ([message(100, 130), message(101, 120, "forwarded 7 v1")], [120]),
        ([message(100, LOST), message(101, 120, "forwarded 7 v1")], []),
        ([message(100, LOST), message(101, 120, "forwarded 7 v1"), message(150, 160)], [120]),
    ],
)
def test_request_was_sent_with_the_one_that_got_a_vote_and_looks_like_it(to_b, expected):
    for voter in ("A", "Z"):
        assert arrivals_ms([message(100, 105, target=voter), *to_b], [vote(voter, 110)]) == expected


def test_message_from_before_the_quorum_of_promises_is_no_request():
    messages = [message(100, 105, target="A"), message(89, 120), message(90, 130)]
    assert arrivals_ms(messages, [vote("A", 110)], phase=PHASE._replace(begin_ns=90 * MILLISECOND)) == [130]


@pytest.mark.parametrize(
    ("text", "size", "again_ms", "counts"),
    [
        (REQUEST, None, 201, True),
        ("..7..3..v1", None, 200, True),
        ("..7..3..v1", None, 201, False),
        (REQUEST, 500, 201, False),
    ],
)
def test_after_the_choice_only_an_exact_copy_cannot_be_the_announcement(text, size, again_ms, counts):
    first = [message(100, 105, text, target="A", size=size), message(100, LOST, text, size=size)]
    times_ms = arrivals_ms([*first, message(again_ms, 210, text, size=size)], [vote("A", 110)])
    assert (210 in times_ms) == counts


@pytest.mark.parametrize(("other", "size"), [("accept 7 2 v1", None), ("accept 7 4 v1", None), (REQUEST, 500)])
def test_other_text_after_the_choice_is_no_request(other, size):
    messages = [message(100, 105, target="A"), message(110, 130, other, size=size)]
    assert arrivals_ms(messages, [vote("A", 106)], phase=PHASE._replace(chosen_ns=106 * MILLISECOND)) == []


@pytest.mark.parametrize(
    ("value", "text", "is_found"),
    [
        ("v1 v2", "accept [v1,v2]", True),
        ("v1", f"accept {base64.b64encode(b'v1').decode()}", True),
        ("no-op", "accept no-op", True),
        ("", "accept", False),
        ("1", "accept 21", False),
        ("v1", "encrypted", False),
    ],
)
def test_request_is_recognized_by_its_value(value, text, is_found):
    messages = [message(100, 105, text, target="A"), message(100, 130, text)]
    votes = [vote("A", 110, value)]
    assert arrivals_ms(messages, votes) == [130] * is_found
    assert requests_in(messages, votes).are_recognized == is_found


@pytest.mark.parametrize("source", ["O", "Q"])
def test_vote_answers_a_message_of_its_own_proposer(source):
    messages = [message(60, 105, target="A"), message(100, 106, source=source, target="A"), message(60, 130)]
    assert arrivals_ms(messages, [vote("P", 100), vote("A", 110)]) == [130]


def test_ballot_of_an_unknown_proposer_has_no_requests():
    messages = [message(100, 105, target="A"), message(100, 130)]
    votes = [vote("A", 110, ballot="9")]
    assert arrivals_ms(messages, votes) == []
    assert requests_in(messages, votes).unanswered_arrivals_ns(votes[0], PHASE, "B") == []


EARLIER_REQUEST = message(10, 15, "accept 6 3 v0", target="A")
EARLIER_VOTE = vote("A", 20, "v0", instance="6")


@pytest.mark.parametrize(
    ("voted_ms", "to_b", "expected"),
    [
        (100, [message(75, 130)], [130]),
        (100, [message(74, 130)], []),
        (100, [message(125, 130)], [130]),
        (100, [message(126, 130)], []),
        (100, [message(100, 130, "accept 7 3 1234 v1")], [130]),
        (100, [message(100, 130, "ACCEPT 7 3 v1")], [130]),
        (100, [message(100, 130, "forwarded 7 v1")], []),
        (100, [message(76, 130), message(100, 131, "accept 8 3 v2"), message(120, 140)], [140]),
        (60, [message(49, 130), message(75, 140), message(95, 150, "forwarded 7 v1")], [140]),
    ],
)
def test_request_beside_the_proposers_own_vote_must_look_like_earlier_ones(voted_ms, to_b, expected):
    assert arrivals_ms([EARLIER_REQUEST, *to_b], [vote("P", voted_ms)], [EARLIER_VOTE]) == expected


@pytest.mark.parametrize(
    ("text", "is_request"),
    [
        ("accept 7 4 v0", True),
        ("accept 7 4 v0 12", True),
        ("accept 7 3 v0", False),
        ("accept 17 4 v0", False),
        ("prepare 7 4", False),
        ("accept..7..4 v0", False),
        ("accept 7 4", True),
    ],
)
def test_request_without_any_vote_must_name_its_ballot_and_instance(text, is_request):
    requests = requests_in([EARLIER_REQUEST, message(100, 130, text)], [EARLIER_VOTE])
    promise = vote("A", 40, value="", ballot="4")
    assert requests.unanswered_arrivals_ns(promise, PHASE, "B") == [130 * MILLISECOND] * is_request


@pytest.mark.parametrize(("count", "readable", "expected"), [(4, 2, True), (3, 1, False), (SAMPLES, 0, False)])
def test_requests_are_recognized_if_half_of_the_values_show_in_one(count, readable, expected):
    votes = [vote("A", 110, f"v{number}", instance=str(number)) for number in range(count)]
    own_votes = [vote("P", 100, f"w{number}", instance=str(number)) for number in range(count)]
    messages = [message(100, 105, f"accept v{number}", target="A") for number in range(readable)]
    assert requests_in(messages, own_votes + votes).are_recognized == expected


def test_entry_that_gets_a_vote_again_is_judged_by_its_first_request():
    assert requests_in([message(100, 105, target="A")], [vote("A", 110), vote("C", 900, ballot="4")]).are_recognized
