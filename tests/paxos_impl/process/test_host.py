"""The host answers whatever a client sends, and the agent keeps running."""

import gc
import random
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from paxos_impl.ipc.frames import CONTROL_ADDRESS, HEAD, encode_frames
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.messages import (
    FIRST_CLIENT_ADDRESS,
    LAST_ADDRESS,
    MALFORMED,
    OK,
    Command,
    Heartbeat,
    PreVote,
    Reply,
    Request,
)
from paxos_impl.parts import CORRECT
from paxos_impl.process.agent_process import run_node
from paxos_impl.process.host import EXIT_STOPPED
from paxos_impl.process.mailbox import Mailbox, decode_frame, is_control
from paxos_impl.process.monitor import Monitor
from paxos_impl.process.network import QueueNetwork
from paxos_impl.runtime.config import Config

CLIENT = FIRST_CLIENT_ADDRESS << 32 | 1
WAIT_S = 20.0
MILLISECOND = 1_000_000


class Recorder(Monitor):
    """Records the kinds of the traced events."""

    def __init__(self) -> None:
        super().__init__()
        self.kinds: list[str] = []

    def trace(self, kind: str, *rest: Any) -> None:
        self.kinds.append(kind)


def run(config, mailbox, directory, monitor):
    return run_node(
        config, 1, directory, QueueNetwork(mailbox, monitor.on_unreadable), monitor, random.Random(1).random, CORRECT
    )


class Alone:
    """A cluster of one agent, and the one client that talks to it."""

    def __init__(self, directory: Path) -> None:
        near, far = SeqQueue.pair()
        self.recorder = Recorder()
        config = Config(0, "replica", ("r0",), (0,), (0,), (0,), True)
        mailbox = Mailbox(far, 0, 1)
        self.queue, self._far = near, far
        self.code = -1
        self._thread = threading.Thread(
            target=lambda: setattr(self, "code", run(config, mailbox, directory, self.recorder))
        )
        threading.stack_size(0)  # a test of the clients may have left a smaller one for all new threads
        self._thread.start()
        self.session = self.ask(Command(CLIENT, 0, 0, "open", "")).result

    def send(self, *messages: Any) -> None:
        body = msgspec.msgpack.encode(messages)
        self.queue.put(HEAD.pack(FIRST_CLIENT_ADDRESS, 0, len(messages), 1, 0) + body)

    def answer(self) -> Reply:
        while True:
            frame = self.queue.get(timeout=WAIT_S)
            if not is_control(frame[12:]):
                (reply,) = decode_frame(frame)[2]
                assert isinstance(reply, Reply)
                return reply

    def ask(self, command: Command) -> Reply:
        return self.ask_encoded(msgspec.msgpack.encode([Request(command)]))

    def ask_encoded(self, body: bytes) -> Reply:
        """The answer, once there is a leader."""
        until = time.monotonic() + WAIT_S
        while time.monotonic() < until:
            self.queue.put(HEAD.pack(FIRST_CLIENT_ADDRESS, 0, 1, 1, 0) + body)
            reply = self.answer()
            if reply.status != "not_leader":
                return reply
            time.sleep(0.02)
        raise AssertionError("no leader")

    def stop(self) -> None:
        self.queue.close()
        self._thread.join(WAIT_S)
        self._far.close()


@pytest.fixture
def alone(tmp_path: Path) -> Iterator[Alone]:
    (tmp_path / "data").mkdir()
    made = Alone(tmp_path / "data")
    yield made
    made.stop()


def command(seq: int, f: Any = "write", key: Any = "k", value: Any = "v", expected: Any = None) -> list[Any]:
    return [CLIENT, seq, None, f, key, value, expected]


BAD = {
    "a key that is a number": command(1, key=5),
    "a key that cannot be hashed": command(1, key=["a"]),
    "a function that is none": command(1, f=None),
    "a function nobody knows": command(1, f="drop"),
    "a value that is a map": command(1, value={"a": 1}),
    "a value of 1.5 MB": command(1, value="x" * 1_500_000),
    "an expected value of 1.5 MB": command(1, f="cas", expected=["x" * 60_000] * 25),
    "an expected value nested deep": command(1, f="cas", expected=[[[["x"]]]]),
    "a text that is no UTF-8": command(1, value=msgspec.Raw(b"\xa4caf\xe9")),
    "a map as the key of a map": command(1, value=msgspec.Raw(b"\x81\x80\x01")),
    "a number that is none of a command": command(0),
    "a session opened with a value": [CLIENT, 1, 0, "open", "", "x" * 1_500_000],
}


@pytest.mark.parametrize("what", BAD)
def test_invalid_request_is_refused_without_harm(alone: Alone, what: str) -> None:
    """Regression: a numeric key ended one agent after the other, because none could decode the frame."""
    bad = BAD[what]
    if bad[2] is None:
        bad = [*bad[:2], alone.session, *bad[3:]]
    alone.send([1, bad])
    refused = alone.answer()
    assert (refused.client, refused.seq, refused.status) == (CLIENT, bad[1], MALFORMED)
    assert len(refused.result) < 300
    assert alone.ask(Command(CLIENT, 2, alone.session, "write", "k", "fine")).status == OK
    alone.stop()
    assert alone.code == EXIT_STOPPED


def test_bad_message_does_not_affect_others_in_its_frame(alone: Alone) -> None:
    good = Request(Command(CLIENT, 2, alone.session, "write", "k", "fine"))
    alone.send([1, command(1, key=5)], [99, "no such message"], good)
    answers = {reply.seq: reply.status for reply in (alone.answer(), alone.answer())}
    assert answers == {1: MALFORMED, 2: OK}
    assert alone.recorder.kinds.count("unreadable") == 2


@pytest.mark.parametrize("client", [-1, 0, 7 << 32, LAST_ADDRESS << 32 | 1, (1 << 64) - 1])
def test_refusal_of_an_invalid_client_id_goes_to_the_sender(alone: Alone, client: int) -> None:
    """An answer to an address that no frame can name would end the agent."""
    alone.send([1, [client, 1, 1, "write", "k", "v"]])
    assert (reply := alone.answer()).client == client
    assert reply.status == MALFORMED
    alone.send([18, client, 1, "k", 0])
    assert alone.answer().status == MALFORMED
    assert alone.ask(Command(CLIENT, 1, alone.session, "read", "k")).result is None


@pytest.mark.parametrize("depth", [5000, 60_000], ids=["within the stack", "beyond the stack"])
def test_deeply_nested_argument_is_refused(alone: Alone, depth: int) -> None:
    gc.collect()  # the finalizers of earlier tests' clients would fail if they ran at the recursion limit
    command = msgspec.msgpack.encode([[1, [CLIENT, 1, alone.session, "cas", "k", "v", 0]]])
    assert alone.ask_encoded(command[:-1] + b"\x91" * depth + b"\xc0").status == MALFORMED
    assert alone.ask(Command(CLIENT, 2, alone.session, "read", "k")).status == OK


def test_undecodable_frame_is_dropped(alone: Alone) -> None:
    for body in (b"", b"\x00", msgspec.msgpack.encode("text")):
        alone.queue.put(HEAD.pack(FIRST_CLIENT_ADDRESS, 0, 1, 1, 0) + body)
    assert alone.ask(Command(CLIENT, 1, alone.session, "read", "k")).status == OK


class Scripted(Mailbox):
    """Returns the prepared frames of each poll and sets the clock for it; then returns the stop order."""

    def __init__(self, clock: Any, looks: list[tuple[int, list[bytes]]]) -> None:
        self.pair = SeqQueue.pair()
        super().__init__(self.pair[0], 0, 1)
        self.clock, self.looks = clock, looks
        self.sent: list[tuple[int, Any]] = []

    def receive_all(self, limit: int, timeout_ms: float | None = 0) -> list[bytes]:
        if not self.looks:
            return encode_frames(CONTROL_ADDRESS, 0, (0,), ("stop",))
        self.clock.clock_ns, frames = self.looks.pop(0)
        return frames

    def send_all(self, outbox: Any) -> None:
        self.sent += outbox


class SetClock(Monitor):
    clock_ns = 0

    def now_ns(self) -> int:
        return self.clock_ns


def test_host_handles_messages_before_timers_and_peers_before_clients(tmp_path: Path) -> None:
    """On a busy machine, messages and timers are both due when the agent runs. Timers first would cost a leader each time."""
    config = Config(0, "replica", ("r0", "r1", "r2"), (0, 1, 2), (0, 1, 2), (0, 1, 2), True)
    request = encode_frames(FIRST_CLIENT_ADDRESS, 0, (0,), (Request(Command(CLIENT, 0, 0, "open", "")),))
    looks = [
        (beat * 250 * MILLISECOND, request + encode_frames(1, 1, (0,), (Heartbeat((1, 1), beat, 0, 0),)))
        for beat in range(1, 6)
    ]
    clock = SetClock()
    mailbox = Scripted(clock, looks)
    assert run(config, mailbox, tmp_path, clock) == EXIT_STOPPED
    told = [message for _, message in mailbox.sent]
    assert [message.leader for message in told if isinstance(message, Reply)] == [1] * 5
    assert not [message for message in told if isinstance(message, PreVote)]
    for end in mailbox.pair:
        end.close()


def test_damaged_state_is_printed_to_the_log(capsys: pytest.CaptureFixture[str]) -> None:
    Monitor().trace("state_damaged", None, 7, None, [1, 2])
    Monitor().trace("state_doubted", None, 8, None, [])
    first, second = capsys.readouterr().err.splitlines()
    assert "after slot 7" in first and "damaged" in first
    assert "that are down" in second
