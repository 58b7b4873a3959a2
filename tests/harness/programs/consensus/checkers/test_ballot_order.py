"""Some reading of the printed ballots has the program's own order, and no reading is absurd."""

import random
import uuid
from itertools import pairwise

import pytest

from harness.programs.consensus.checkers.ballot_order import readings

SPELLINGS = ["({}, '{}')", "{}:{}", '[{},"{}"]', "Ballot(round={}, node={})", "r{}-{}"]
IDS = {
    "hexadecimal text": lambda rng: sorted(f"{rng.getrandbits(16):04x}" for _ in range(7)),
    "hexadecimal numbers": lambda rng: [f"{number:x}" for number in sorted(rng.sample(range(300), 7))],
    "UUIDs": lambda rng: sorted(str(uuid.UUID(int=rng.getrandbits(128))) for _ in range(9)),
    "numbered names": lambda rng: [f"node{number}" for number in range(7, 13)],
    "numbered names as text": lambda rng: sorted(f"node{number}" for number in range(7, 13)),
    "names in a list": lambda rng: rng.sample(["alice", "bob", "carol", "dave", "eve"], 5),
}


def rises_in_some_reading(texts):
    return any(all(reading[low] < reading[high] for low, high in pairwise(texts)) for reading in readings(texts))


@pytest.mark.parametrize("spelling", ["({}, 'p{}')", "{}.{}", "Ballot(n={}, id={})", "[{},{}]", "{}-{}", "{}.{:03}"])
def test_some_reading_keeps_the_order_of_ballots(spelling):
    rng = random.Random(spelling)
    texts = [spelling.format(*pair) for pair in sorted({(rng.randrange(12), rng.randrange(120)) for _ in range(80)})]
    assert rises_in_some_reading(texts)


@pytest.mark.parametrize("kind", IDS)
def test_textual_ids_may_have_any_plausible_order_within_a_round(kind):
    for seed in range(10):
        rng = random.Random(seed)
        spelling = SPELLINGS[seed % len(SPELLINGS)]
        ids = IDS[kind](rng)
        assert rises_in_some_reading([spelling.format(number, one) for number in (9, 10) for one in ids]), seed
        assert not rises_in_some_reading([spelling.format(10, ids[0]), spelling.format(9, ids[-1])]), seed


@pytest.mark.parametrize("texts", [["-1", "17.05", "17.125", "17.2"], ["0x9", "0xa", "0x1f", "0x20"]])
def test_ballots_may_be_fractions_or_hexadecimal(texts):
    assert rises_in_some_reading(texts)


@pytest.mark.parametrize("texts", [["3.2", "3.1"], ["(3, 10)", "(3, 9)"], ["(3, 'p2')", "(3, 'p1')"], ["10", "9"]])
def test_numbers_never_count_downwards(texts):
    assert not rises_in_some_reading(texts)


def test_first_ballot_may_be_a_plain_number_among_pairs():
    assert rises_in_some_reading(["0", "(1, 2)", "(2, 1)"])


def test_quoted_number_may_be_compared_as_text():
    assert rises_in_some_reading(["(3, 'node-10')", "(3, 'node-9')", "(10, 'node-1')"])


def test_spellings_of_one_ballot_are_equal_in_every_reading():
    for reading in readings(["(3, '10ab')", '[3,"10ab"]', "(3, '9f3c')"]):
        assert reading["(3, '10ab')"] == reading['[3,"10ab"]'] != reading["(3, '9f3c')"]
