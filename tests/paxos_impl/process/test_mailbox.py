"""Mailboxes: queues between processes that survive the death of either end."""

import contextlib
import multiprocessing
import os
import queue
import random
import signal
import threading
import time
import zlib
from collections.abc import Iterator

import pytest

from paxos_impl.ipc.frames import CONTROL_ADDRESS, HEAD, decode_control, encode_frames, targets_of
from paxos_impl.ipc.seq_queue import LONGEST_BYTES, MAX_FRAME_BYTES, PIECE, SeqQueue
from paxos_impl.messages import Accept, AnyMessage, Command, Heartbeat, Prepare
from paxos_impl.process import mailbox as mailboxes
from paxos_impl.process.mailbox import Mailbox, decode_frame, is_control


@pytest.fixture
def pair() -> Iterator[tuple[SeqQueue, SeqQueue]]:
    near, far = SeqQueue.pair()
    yield near, far
    near.close()
    far.close()


def test_queue_delivers_whole_items_in_order(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    near.put(b"one")
    near.put_nowait(b"two" * 10_000)
    assert not far.empty()
    assert far.get() == b"one"
    assert far.get_nowait() == b"two" * 10_000
    assert far.empty()


def test_queue_raises_the_standard_exceptions(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    with pytest.raises(queue.Empty):
        far.get_nowait()
    with pytest.raises(queue.Empty):
        far.get(timeout=0.01)
    with pytest.raises(queue.Full):
        while True:
            near.put(bytes(100_000), timeout=0.01)


def test_oversized_and_empty_frames_are_refused(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, _ = pair
    with pytest.raises(ValueError, match="end of the queue"):
        near.put(b"")
    with pytest.raises(ValueError, match="too long"):
        near.put(bytes(LONGEST_BYTES + 1))


@pytest.fixture(params=[4 << 20, 212_992, 106_496, 4608])
def small_pair(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[SeqQueue, SeqQueue]]:
    """As on machines whose kernel allows larger and smaller sockets."""
    monkeypatch.setattr("paxos_impl.ipc.seq_queue.SOCKET_BUFFER_BYTES", request.param // 2)
    near, far = SeqQueue.pair()
    yield near, far
    near.close()
    far.close()


def test_items_larger_than_the_socket_buffer_arrive_whole(small_pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = small_pair
    whole = near.packet_bytes
    sizes = [1, whole - 1, whole, whole + 1, 2 * whole, 2 * whole + 1, 5 * whole + 3, 1_000_000, 3_000_000]
    items = [random.Random(size).randbytes(size) for size in sizes]
    sender = threading.Thread(target=lambda: [near.put(item, timeout=30) for item in items])
    sender.start()
    assert [far.get(timeout=30) for _ in items] == items
    sender.join()
    assert far.empty()


def test_fragment_is_never_returned_as_a_whole_item(small_pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, _ = small_pair
    for size in random.Random(0).choices(range(near.packet_bytes + 1, 40 * near.packet_bytes), k=40):
        packets = near.packets(bytes(size))
        assert min(map(len, packets)) > near.packet_bytes
        assert max(map(len, packets)) <= 2 * near.packet_bytes + PIECE.size


def test_partial_item_is_dropped_when_its_sender_gives_up_or_dies(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("paxos_impl.ipc.seq_queue.SOCKET_BUFFER_BYTES", 106_496)
    near, far = SeqQueue.pair()
    with pytest.raises(queue.Full):
        near.put(b"a" * 3_000_000, timeout=0.01)
    with pytest.raises(queue.Empty):  # its first pieces are read, and no item comes of them
        far.get_nowait()
    near.put(b"next")
    near.put(b"b" * 200_000)
    assert [far.get_nowait(), far.get_nowait()] == [b"next", b"b" * 200_000]
    near.send_packet(near.packets(b"c" * 3_000_000)[0])
    near.close()
    with pytest.raises(EOFError):
        far.get_nowait()
    far.close()


def test_end_of_file_comes_after_all_items(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    near.put(b"last words")
    near.close()
    assert far.get() == b"last words"
    with pytest.raises(EOFError):
        far.get()
    with pytest.raises(EOFError):
        far.put(b"anybody?")


def test_items_of_a_peer_that_died_with_unread_input_arrive(pair: tuple[SeqQueue, SeqQueue]) -> None:
    """The kernel reports such a death as a reset connection, before the remaining items."""
    near, far = pair
    far.put(b"unread")
    near.put(b"first")
    near.put(b"second")
    near.close()
    assert [far.get(), far.get()] == [b"first", b"second"]
    with pytest.raises(EOFError):
        far.get()


@pytest.mark.parametrize("method", ["fork", "spawn", "forkserver"])
def test_queue_can_be_passed_to_a_child_process(pair: tuple[SeqQueue, SeqQueue], method: str) -> None:
    near, far = pair
    child = multiprocessing.get_context(method).Process(target=far.put, args=(b"hello",))
    child.start()
    assert near.get(timeout=30) == b"hello"
    child.join()


@pytest.mark.slow
@pytest.mark.parametrize("longest", [3000, 300_000])
def test_kills_under_load_cause_no_torn_frame_or_deadlock(longest: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each child sends numbered frames with a checksum as fast as it can, and is killed."""
    monkeypatch.setattr("paxos_impl.ipc.seq_queue.SOCKET_BUFFER_BYTES", 106_496)
    for round_ in range(12):
        near, far = SeqQueue.pair()
        pid = os.fork()
        if pid == 0:
            near.close()
            number = 0
            while True:
                body = number.to_bytes(4, "little") * (1 + number * 7919 % longest)
                far.put(zlib.crc32(body).to_bytes(4, "little") + body)
                number += 1
        far.close()
        stopped = round_ % 3 == 0
        expected = 0
        killed = False
        while True:
            try:
                frame = near.get(timeout=30)
            except EOFError:
                break
            assert zlib.crc32(frame[4:]) == int.from_bytes(frame[:4], "little")
            assert int.from_bytes(frame[4:8], "little") == expected
            expected += 1
            if expected == 50 and not killed:
                killed = True
                if stopped:
                    os.kill(pid, signal.SIGSTOP)
                os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        near.close()
        assert expected >= 50


def _value(size: int) -> tuple[Command, ...]:
    return (Command(1000 << 32 | 1, 1, 1, "write", "k", "x" * size),)


def test_messages_of_one_step_to_one_target_share_a_frame(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    outbox: list[tuple[int, AnyMessage]] = [
        (1, Prepare((1, 0), 1)),
        (2, Prepare((1, 0), 1)),
        (1, Heartbeat((1, 0), 1, 0, 0)),
    ]
    Mailbox(near, 0, 7).send_all(outbox)
    first, second = far.get_nowait(), far.get_nowait()
    assert HEAD.unpack_from(first) == (0, 7, 2, 1, 1)
    assert decode_frame(first) == (0, 7, [outbox[0][1], outbox[2][1]])
    assert decode_frame(second) == (0, 7, [outbox[1][1]])
    assert far.empty()


def test_targets_that_get_the_same_messages_share_a_frame(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    accept, beat = Accept((1, 0), 1, _value(10), 0), Heartbeat((1, 0), 1, 0, 0)
    Mailbox(near, 0, 7).send_all([(1, accept), (2, accept), (1, beat), (2, beat), (3, beat)])
    shared, alone = far.get_nowait(), far.get_nowait()
    assert (targets_of(shared), decode_frame(shared)) == ((1, 2), (0, 7, [accept, beat]))
    assert (targets_of(alone), decode_frame(alone)) == ((3,), (0, 7, [beat]))
    assert far.empty()


def test_empty_outbox_sends_no_frame(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    Mailbox(near, 0, 7).send_all([])
    assert far.empty()


def test_frames_respect_the_size_limit_and_message_order() -> None:
    messages = [Accept((1, 0), slot, _value(30_000), 0) for slot in range(1, 21)]
    frames = encode_frames(0, 1, (2,), messages)
    assert max(map(len, frames)) <= MAX_FRAME_BYTES + HEAD.size
    assert [message for frame in frames for message in decode_frame(frame)[2]] == messages


def test_message_over_the_frame_limit_is_still_sent(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    message = Accept((1, 0), 1, _value(MAX_FRAME_BYTES * 2), 0)
    Mailbox(near, 0, 1).send_all([(1, message)])
    assert decode_frame(far.get_nowait())[2] == [message]


@pytest.mark.slow
@pytest.mark.parametrize("size", [30_000, 300_000])
def test_buffered_frames_are_sent_while_receiving(small_pair: tuple[SeqQueue, SeqQueue], size: int) -> None:
    near, far = small_pair
    mailbox = Mailbox(near, 0, 1)
    accepts = [Accept((1, 0), slot, _value(size), 0) for slot in range(1, 60)]
    mailbox.send_all([(1, accept) for accept in accepts])
    far.put(b"a word")
    assert mailbox.receive_all(4, 1000) == [b"a word"]
    heard: list[AnyMessage] = []
    while len(heard) < len(accepts):
        with contextlib.suppress(queue.Empty):
            heard += decode_frame(far.get_nowait())[2]
            continue
        assert mailbox.receive_all(4, 1) == []
    assert heard == accepts
    assert mailbox.dropped == 0


def test_a_full_network_loses_frames_and_counts_them(
    pair: tuple[SeqQueue, SeqQueue], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(mailboxes, "WAITING_BYTES_MAX", 1 << 20)
    mailbox = Mailbox(pair[0], 0, 1)
    began = time.monotonic()
    while not mailbox.dropped and time.monotonic() < began + 30:
        mailbox.send_all([(1, Accept((1, 0), 1, _value(60_000), 0))])
    assert mailbox.dropped


def test_overlong_answer_does_not_end_the_process(
    pair: tuple[SeqQueue, SeqQueue], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(mailboxes, "LONGEST_BYTES", 1 << 20)
    mailbox, beat = Mailbox(pair[0], 0, 1), Heartbeat((1, 0), 1, 0, 0)
    mailbox.send_all([(1, Accept((1, 0), 1, _value(2 << 20), 0)), (1, beat)])
    assert (mailbox.dropped, decode_frame(pair[1].get_nowait())[2]) == (1, [beat])


def test_all_available_frames_are_received_up_to_the_limit(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    mailbox = Mailbox(far, 1, 1)
    assert mailbox.receive_all(4) == []
    for number in range(6):
        near.put(bytes([number + 1]))
    near.close()
    assert mailbox.receive_all(4) == [b"\x01", b"\x02", b"\x03", b"\x04"]
    assert mailbox.receive_all(4) == [b"\x05", b"\x06"]
    with pytest.raises(EOFError):
        mailbox.receive_all(4)


def test_mailbox_blocks_only_until_the_first_frame_arrives(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    mailbox = Mailbox(near, 1, 1)
    assert mailbox.receive_all(4, timeout_ms=1) == []
    far.put(b"one")
    assert mailbox.receive_all(4, timeout_ms=None) == [b"one"]
    far.close()
    with pytest.raises(EOFError):
        mailbox.receive_all(4, timeout_ms=None)


def test_control_frames_are_distinguished_from_messages(pair: tuple[SeqQueue, SeqQueue]) -> None:
    near, far = pair
    Mailbox(near, 3, 2).report("ready", 2)
    report = far.get_nowait()
    assert HEAD.unpack_from(report) == (3, 2, 2, 1, CONTROL_ADDRESS)
    assert decode_control(report) == ["ready", 2]
    (order,) = encode_frames(CONTROL_ADDRESS, 0, (3,), ("stop",))
    (message,) = encode_frames(1, 1, (3,), [Prepare((1, 1), 1)])
    assert [is_control(order), is_control(message), is_control(report)] == [True, False, False]
