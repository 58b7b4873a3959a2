"""AsyncClient: the client for asyncio. It runs in callbacks of the caller's event loop, without a thread or a task."""

import asyncio
import time
import weakref
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Concatenate, Self, overload

from paxos_impl.errors import CallError, NotExecuted
from paxos_impl.library.call_codec import CallCodec
from paxos_impl.library.clients.channel import CLOSED, Answer, Channel, not_executed
from paxos_impl.library.clients.passing import passable
from paxos_impl.library.clients.pool import Pool
from paxos_impl.library.clients.session import CallSession
from paxos_impl.process.network import ClientNetwork
from paxos_impl.state_machine import StateMachine

AT_ONCE = 128
"""Further commands wait in line, because each running one needs a session."""


@passable
class AsyncClient:
    """Like ``Client``, for asyncio; from ``Cluster.async_client`` or ``connect_async``. Tasks can share it."""

    def __init__(
        self, network: Callable[[], ClientNetwork], timeout_s: float, machine: Callable[[], StateMachine] | None = None
    ) -> None:
        self._codec = CallCodec(machine)
        self._pool = Pool(network, timeout_s)
        self._drivers = weakref.WeakValueDictionary[asyncio.AbstractEventLoop, _Driver]()

    @overload
    async def call(self, operation: str, /, *args: Any, **kwargs: Any) -> Any: ...

    @overload
    async def call[**P, R](
        self, operation: Callable[Concatenate[Any, P], R], /, *args: P.args, **kwargs: P.kwargs
    ) -> R: ...

    async def call(self, operation: Any, /, *args: Any, **kwargs: Any) -> Any:
        """Execute one command, and return its result. If you cancel the call, it may still be executed, at most once.

        Raises NotExecuted, OutcomeUnknown or CommandFailed.
        """
        name, arguments = self._codec.encode(operation, args, kwargs)
        loop = asyncio.get_running_loop()
        driver = self._drivers.get(loop)
        if driver is None:
            driver = self._drivers[loop] = _Driver(self._pool, loop)
        call = _Call(name, arguments, time.monotonic_ns(), loop.create_future())
        driver.submit(call)
        try:
            answer = await call.answer
        except asyncio.CancelledError:
            driver.withdraw(call)
            raise
        result = answer if isinstance(answer, CallError) else self._codec.decode(operation, answer)
        if isinstance(result, CallError):
            raise result
        return result

    async def close(self) -> None:
        """Release the sessions and connections. Calls that are under way end with a ``CallError``."""
        self._pool.close()
        if driver := self._drivers.get(asyncio.get_running_loop()):
            driver.step()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


@dataclass(eq=False, slots=True)
class _Call:
    name: str
    arguments: bytes
    began_ns: int
    answer: asyncio.Future[list[Any] | CallError]
    session: CallSession | None = None


class _Driver:
    """Runs the calls of one event loop. It holds a channel only while there are any."""

    def __init__(self, pool: Pool, loop: asyncio.AbstractEventLoop) -> None:
        self._pool = pool
        self._loop = loop
        self._channel: Channel | None = None
        self._line: OrderedDict[_Call, None] = OrderedDict()
        self._watched: dict[int, bool] = {}
        self._timer: asyncio.Handle | None = None
        self._is_step_due = False

    def submit(self, call: _Call) -> None:
        self._line[call] = None
        self._step_soon()

    def withdraw(self, call: _Call) -> None:
        self._line.pop(call, None)
        if self._channel is not None and call.session is not None:
            self._channel.abandon(call.session, "it was cancelled")
        self._step_soon()

    def step(self) -> None:
        self._is_step_due = False
        self._stop_watching()  # the channel may close a descriptor, whose number the application may then get
        try:
            self._start_calls()
            if self._channel is not None:
                self._advance(self._channel)
        except BaseException as error:  # such as KeyboardInterrupt, after which the loop may run again
            self._discard_channel(f"the client was interrupted by {error!r}")
            raise

    def _step_soon(self) -> None:
        """The calls from one turn of the loop are sent together."""
        if not self._is_step_due:
            self._loop.call_soon(self.step)
            self._is_step_due = True

    def _start_calls(self) -> None:
        """The line needs no timer: the running calls began earlier, so they time out first."""
        while self._line and (self._channel is None or len(self._channel.running) < AT_ONCE):
            call, _ = self._line.popitem(last=False)
            try:
                if not call.answer.cancelled():
                    self._start(call)
            except NotExecuted as error:
                call.answer.set_result(error)

    def _start(self, call: _Call) -> None:
        waited_ns = time.monotonic_ns() - call.began_ns
        if self._pool.is_closed:
            raise not_executed(CLOSED)
        if waited_ns >= self._pool.timeout_ns:
            raise self._pool.timeout_in_line()
        self._channel = self._channel or self._pool.reserve()
        call.session = self._channel.start(call, call.name, call.arguments, waited_ns)

    def _advance(self, channel: Channel) -> None:
        answers = channel.abandon_all(CLOSED) if self._pool.is_closed else channel.step(0)
        _deliver(answers)
        if answers and self._line:
            self._step_soon()
        if channel.running:
            self._watch(channel)
        else:
            self._channel = None
            self._pool.end_reservation(channel)

    def _discard_channel(self, reason: str) -> None:
        self._stop_watching()
        channel = self._channel
        self._channel = None
        if channel is not None:
            _deliver(channel.abandon_all(reason))
            self._pool.discard(channel)
        if self._line:
            self._step_soon()

    def _watch(self, channel: Channel) -> None:
        self._timer = self._loop.call_later(channel.next_step_ns() / 1e9, self.step)
        self._watched = channel.network.descriptors()
        for descriptor, has_unsent in self._watched.items():
            self._loop.add_reader(descriptor, self.step)
            if has_unsent:
                self._loop.add_writer(descriptor, self.step)

    def _stop_watching(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        for descriptor, has_unsent in self._watched.items():
            self._loop.remove_reader(descriptor)
            if has_unsent:
                self._loop.remove_writer(descriptor)
        self._watched = {}


def _deliver(answers: list[Answer]) -> None:
    for call, answer in answers:
        call.session = None
        if not call.answer.done():
            call.answer.set_result(answer)
