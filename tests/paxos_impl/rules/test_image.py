"""Snapshots and checksums in pieces: each piece is bounded, and together they cover the state of one slot."""

import msgspec
import pytest

from paxos_impl.state.image import MAX_KEYS, PIECE_BYTES, ImageInPieces, Pieces
from paxos_impl.state.state_sum import StateSum
from paxos_impl.storage.msgpack_headers import array_header, bytes_header, map_header, without_map_header
from tests.paxos_impl.agreement.one_node import OneNode

encode, decode = msgspec.msgpack.encode, msgspec.msgpack.decode


def machine_with_three_pieces():
    machine = OneNode("learner").learner.machine
    machine.store.data.update(dict.fromkeys("abcde", bytes(PIECE_BYTES // 2)))
    return machine


@pytest.mark.parametrize("count", [0, 1, 15, 16, 300])
def test_headers_fit_their_items(count):
    entries = dict.fromkeys(range(count))
    assert decode(map_header(count) + without_map_header(encode(entries), count)) == entries
    assert decode(array_header(count) + encode(7) * count) == [7] * count
    assert decode(bytes_header(count) + bytes(count)) == bytes(count)


def test_batches_grow_slowly_up_to_a_limit_and_shrink_at_once():
    pieces = Pieces(dict.fromkeys(range(3 * MAX_KEYS)))
    counts = []
    for size_bytes in [1] * 7 + [PIECE_BYTES, PIECE_BYTES * MAX_KEYS, 1]:
        counts.append(len(pieces.take()))
        pieces.note(size_bytes)
    assert counts == [1, 4, 16, 64, 256, 1024, MAX_KEYS, MAX_KEYS, MAX_KEYS // 4, 1]
    assert pieces.left == 3 * MAX_KEYS - sum(counts)


@pytest.mark.parametrize("terms", [[], [(3, {0: 0})]])
def test_image_in_pieces_holds_the_state_at_its_start(terms):
    machine = machine_with_three_pieces()
    machine.members.terms = terms
    expected = decode(machine.image(5, 6))
    image = ImageInPieces(machine, 5, 6, room_bytes=3 * PIECE_BYTES)
    machine.store.data["e"] = "later"
    assert [image.step() for _ in range(4)] == [False, False, False, True]
    assert decode(image.content) == expected


def test_sum_in_pieces_covers_the_state_at_its_start():
    machine = machine_with_three_pieces()
    expected = machine.checksum_of_rest(6) + machine.checksum_of(machine.store.data.items())
    summing = StateSum(machine, 5, 6)
    machine.store.data["e"] = "later"
    assert [summing.step() for _ in range(3)] == [False, False, True]
    assert summing.total == expected
    assert summing.piece_bytes < PIECE_BYTES


@pytest.mark.parametrize("scan", [ImageInPieces, StateSum])
def test_small_entries_are_scanned_in_few_batches(scan, monkeypatch):
    machine = OneNode("learner").learner.machine
    machine.store.data.update(dict.fromkeys(map(str, range(21))))
    left = []
    take = Pieces.take

    def counted_take(pieces):
        left.append(pieces.left)
        return take(pieces)

    monkeypatch.setattr(Pieces, "take", counted_take)
    scan(machine, 5, 6).step()
    assert left == [21, 20, 16]
