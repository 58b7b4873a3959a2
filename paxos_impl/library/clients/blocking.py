"""Client: sends commands to a cluster, and waits for their results in the caller's thread."""

import os
import reprlib
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Concatenate, Self, overload

from paxos_impl.errors import CallError, NotExecuted, SetupError
from paxos_impl.library.call_codec import CallCodec
from paxos_impl.library.clients.channel import CLOSED, RETRY_NS, Answer, Channel, not_executed
from paxos_impl.library.clients.passing import passable
from paxos_impl.library.clients.pool import Pool
from paxos_impl.process.network import ClientNetwork
from paxos_impl.state_machine import StateMachine

AT_ONCE_MAX = 1024
_GATHER_NS = 10_000_000
"""Commands from a slow source wait this long for more to be sent with."""


@passable
class Client:
    """A connection to a cluster, from ``Cluster.client`` or ``connect``.

    It finds the leader, and retries a command until it has a result or ``timeout_s`` has passed. However often a command
    is retried, it is executed at most once. Threads can share a client, and ``multiprocessing`` can pass it on.
    """

    def __init__(
        self, network: Callable[[], ClientNetwork], timeout_s: float, machine: Callable[[], StateMachine] | None = None
    ) -> None:
        self._codec = CallCodec(machine)
        self._pool = Pool(network, timeout_s)

    @overload
    def call(self, operation: str, *args: Any, **kwargs: Any) -> Any: ...

    @overload
    def call[**P, R](self, operation: Callable[Concatenate[Any, P], R], *args: P.args, **kwargs: P.kwargs) -> R: ...

    def call(self, operation: Any, *args: Any, **kwargs: Any) -> Any:
        """Execute one command, given as a method of your class or by name, and return its result.

        Raises NotExecuted, OutcomeUnknown or CommandFailed.
        """
        name, arguments = self._codec.encode(operation, args, kwargs)
        pool = self._pool
        channel, waited_ns = pool.borrow()
        try:
            channel.start(None, name, arguments, waited_ns)
            answers: list[Answer] = []
            while not answers:
                answers = channel.abandon_all(CLOSED) if pool.is_closed else channel.step()
        except BaseException:
            pool.discard(channel)
            raise
        pool.give_back(channel)
        ((_, answer),) = answers
        result = answer if isinstance(answer, CallError) else self._codec.decode(operation, answer)
        if isinstance(result, CallError):
            raise result
        return result

    def call_many(self, commands: Iterable[Sequence[Any]], at_once: int = 64) -> Iterator[tuple[int, Any]]:
        """Execute commands ``(operation, *args)`` concurrently, and so in any order.

        Yields (the command's index, its result or its ``CallError``) as they finish. If you stop iterating, the commands
        under way may still be executed. The time that your code takes between them does not count towards the timeout.
        """
        if not isinstance(at_once, int) or not 1 <= at_once <= AT_ONCE_MAX:
            raise SetupError(f"at_once is {at_once!r}; it must be an integer between 1 and {AT_ONCE_MAX}")
        return _Pipeline(self._pool, self._codec, commands, at_once).run()

    def close(self) -> None:
        """Release this process's sessions and connections. Calls that are under way end with a ``CallError``."""
        self._pool.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _Pipeline:
    """One use of ``call_many``. It has a channel of its own, whose clock stands still while the user's code runs."""

    def __init__(self, pool: Pool, codec: CallCodec, commands: Iterable[Sequence[Any]], at_once: int) -> None:
        self._pool = pool
        self._codec = codec
        self._commands = enumerate(commands)
        self._at_once = at_once
        self._has_more = True
        self._channel: Channel | None = None

    def run(self) -> Iterator[tuple[int, Any]]:
        try:
            yield from self._results()
        except GeneratorExit:
            pass  # the caller has stopped iterating, which interrupts no step of the channel
        except BaseException:
            if self._channel is not None:
                self._pool.discard(self._channel)
            raise
        if self._channel is not None:
            self._pool.end_reservation(self._channel)

    def _results(self) -> Iterator[tuple[int, Any]]:
        pid = os.getpid()
        decode = self._codec.decode
        left_ns = time.monotonic_ns()
        running = 0
        while self._has_more or running:
            gathered, refused = self._gather(self._at_once - running)
            yield from refused
            if os.getpid() != pid:
                raise SetupError("a forked process cannot continue its parent's call_many; call it again there")
            if not gathered and not running:
                continue
            answers = self._exchange(gathered, time.monotonic_ns() - left_ns)
            left_ns = time.monotonic_ns()
            running += len(gathered) - len(answers)
            for (index, operation), answer in answers:
                yield index, answer if isinstance(answer, CallError) else decode(operation, answer)

    def _gather(self, room: int) -> tuple[list[tuple[Any, str, bytes]], list[tuple[int, NotExecuted]]]:
        """Encode the next commands. Returns (ticket, name, arguments) of each, and those that cannot be sent."""
        gathered = []
        refused = []
        until_ns = time.monotonic_ns() + _GATHER_NS
        for _ in range(room):
            item = next(self._commands, None)
            if item is None:
                self._has_more = False
                break
            index, command = item
            try:
                if type(command) is not tuple or not command:
                    command = _as_tuple(command)
                name, arguments = self._codec.encode(command[0], command[1:])
                gathered.append(((index, command[0]), name, arguments))
            except NotExecuted as error:
                refused.append((index, error))
            if time.monotonic_ns() > until_ns:
                break
        return gathered, refused

    def _exchange(self, gathered: list[tuple[Any, str, bytes]], away_ns: int) -> list[Answer]:
        """Send these commands, and wait for any answer. ``away_ns`` have passed since the last exchange."""
        try:
            channel = self._channel = self._channel or self._pool.reserve()
        except NotExecuted as error:
            return [(ticket, error) for ticket, _, _ in gathered]
        if self._pool.is_closed:
            unsent = [(ticket, not_executed(CLOSED)) for ticket, _, _ in gathered]
            return [*channel.abandon_all(CLOSED), *unsent]
        channel.paused_ns += away_ns
        for ticket, name, arguments in gathered:
            channel.start(ticket, name, arguments)
        # A slow source gets its next turn after an equal share of the time, so that neither starves the other.
        has_room = self._has_more and len(channel.running) < self._at_once
        wait_ns = away_ns if has_room else RETRY_NS
        until_ns = time.monotonic_ns() + wait_ns
        while not (answers := channel.step(wait_ns)):
            wait_ns = until_ns - time.monotonic_ns()
            if wait_ns <= 0:
                break
        return answers


def _as_tuple(command: object) -> tuple[Any, ...]:
    if not isinstance(command, Sequence) or isinstance(command, str | bytes) or not command:
        raise not_executed(f"a command is a tuple (operation, *args), not {reprlib.repr(command)}")
    return tuple(command)
