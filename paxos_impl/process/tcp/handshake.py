"""Handshake: both ends of a connection prove that they hold the secret, before either decodes anything.

It uses the HMAC challenge of ``multiprocessing.connection``, once in each direction. Each line is one frame:

    caller      ``OPENING``
    listener    its challenge
    caller      its answer, then its own challenge
    listener    its answer

The listener answers only a caller that has proved itself, so a stranger gets nothing to guess the secret from.
The directions have different keys, so a challenge cannot be reflected.
"""

import threading
import weakref
from collections.abc import Generator
from contextlib import suppress
from multiprocessing import AuthenticationError
from multiprocessing.connection import answer_challenge, deliver_challenge
from queue import SimpleQueue

from paxos_impl.errors import SetupError
from paxos_impl.process.tcp import wire
from paxos_impl.process.tcp.credentials import Secret

OPENING = b"paxos_impl secret 1"
_WRONG_SECRET = b"wrong secret"
_NO_SECRET = wire.frame(wire.Refusal("this node requires its secret; upgrade the library, and copy the secret"))
"""Releases without a secret can show this."""

Steps = Generator[bytes, bytes, bytes]
"""Yields what to send, and is given the next frame. Returns the last bytes to send, and raises NotProved."""


class NotProved(wire.BadInput):
    def __init__(self, reason: str, last_words: bytes = b"") -> None:
        super().__init__(reason)
        self.last_words = last_words
        """Tells the other side why the connection is closed."""


def call(secret: Secret) -> Steps:
    question = yield wire.with_length(OPENING)
    caller_key, listener_key = _keys(secret)
    own_answer = _answer(caller_key, question)
    challenge = _Challenge(listener_key)
    answer = yield wire.with_length(own_answer) + wire.with_length(challenge.question)
    if answer == _WRONG_SECRET:
        raise NotProved(f"its secret differs from {secret.source}; give all nodes and clients the same one")
    if not challenge.is_answered_by(answer):
        raise NotProved("it does not hold the secret")
    return b""


def listen(secret: Secret) -> Steps:
    if (yield b"") != OPENING:
        raise NotProved("it offers no secret; it may run an earlier release", _NO_SECRET)
    caller_key, listener_key = _keys(secret)
    challenge = _Challenge(caller_key)
    answer = yield wire.with_length(challenge.question)
    question = yield b""
    if not challenge.is_answered_by(answer):
        raise NotProved(f"its secret differs from {secret.source}", wire.with_length(_WRONG_SECRET))
    return wire.with_length(_answer(listener_key, question))


def _keys(secret: Secret) -> tuple[bytes, bytes]:
    try:
        value = secret.value()
    except SetupError as error:
        raise NotProved(str(error)) from error
    return b"caller " + value, b"listener " + value


class _Pipe:
    """The connection that the functions of ``multiprocessing`` see. None ends it."""

    def __init__(self) -> None:
        self.incoming: SimpleQueue[bytes | None] = SimpleQueue()
        self.outgoing: SimpleQueue[bytes] = SimpleQueue()
        self.send_bytes = self.outgoing.put

    def recv_bytes(self, _bytes_max: int) -> bytes:
        message = self.incoming.get()
        if message is None:
            raise EOFError
        return message


def _answer(key: bytes, question: bytes) -> bytes:
    pipe = _Pipe()
    pipe.incoming.put(question)
    pipe.incoming.put(None)
    try:
        with suppress(EOFError):  # it waits for the verdict, which the next frame implies
            answer_challenge(pipe, key)  # type: ignore[arg-type]
    except AuthenticationError, AssertionError, ValueError:
        raise NotProved("it sent no valid challenge; is it a node of this library?") from None
    return pipe.outgoing.get()


class _Challenge:
    """``deliver_challenge`` blocks until it has the answer, so it waits in a thread, which ends with this object."""

    def __init__(self, key: bytes) -> None:
        self._pipe = pipe = _Pipe()
        self._verdicts: SimpleQueue[bool] = SimpleQueue()
        weakref.finalize(self, pipe.incoming.put, None)
        try:
            threading.Thread(target=_deliver, args=(pipe, key, self._verdicts), daemon=True).start()
        except RuntimeError as error:
            raise NotProved(f"cannot challenge it: {error}") from error
        self.question = pipe.outgoing.get()

    def is_answered_by(self, answer: bytes) -> bool:
        self._pipe.incoming.put(answer)
        return self._verdicts.get()


def _deliver(pipe: _Pipe, key: bytes, verdicts: SimpleQueue[bool]) -> None:
    try:
        deliver_challenge(pipe, key)  # type: ignore[arg-type]
    except Exception:  # a malformed answer raises other errors than a wrong one
        verdicts.put(False)
    else:
        verdicts.put(True)
