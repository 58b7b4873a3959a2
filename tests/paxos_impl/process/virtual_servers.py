"""Three TCP servers on real sockets, in virtual time. Each runs ``serve`` in a thread, and only one thread runs at once.

The backend ``virtual`` does that for any program, but needs minutes for an absence of ten minutes.
"""

import itertools
import queue
import select
import socket
import threading
import time
from contextlib import ExitStack, closing, suppress

from paxos_impl import KeyValueStore, serve
from paxos_impl.library.tcp import wire
from paxos_impl.library.tcp.client_network import DEFAULT_CLUSTER
from paxos_impl.library.tcp.credentials import Secret
from paxos_impl.library.tcp.stream import Stream
from paxos_impl.messages import CLIENT_SERIAL_BITS, FIRST_CLIENT_ADDRESS, OK, Command, Request

STEP_S = 0.025
RETRY_S = 0.2
_REAL_EPOLL = select.epoll


class _Stopped(BaseException):
    pass


class _TakingTurns:
    """An epoll object that lets the other servers run instead of waiting."""

    def __init__(self):
        self._epoll = _REAL_EPOLL()

    def __getattr__(self, name):
        return getattr(self._epoll, name)

    def poll(self, timeout_s, max_events=-1):
        threading.current_thread().wait_for_turn(self._epoll, timeout_s)
        return self._epoll.poll(0, max_events)


class _Server(threading.Thread):
    def __init__(self, *arguments):
        super().__init__(daemon=True)
        self._arguments = arguments
        self._turns = queue.SimpleQueue()
        self._outcomes = queue.SimpleQueue()
        self.start()
        self._await_end_of_turn()

    def run(self):
        try:
            serve(KeyValueStore, *self._arguments)
        except _Stopped:
            pass
        except Exception as error:
            self._outcomes.put(error)

    def wait_for_turn(self, epoll, timeout_s):
        self._epoll = epoll
        self._due_s = time.monotonic() + timeout_s
        self._outcomes.put(None)
        if self._turns.get() == "stop":
            raise _Stopped

    def run_if_due(self):
        if time.monotonic() >= self._due_s or self._epoll.poll(0, 1):
            self._turns.put("run")
            self._await_end_of_turn()

    def stop(self):
        self._turns.put("stop")
        self.join()

    def _await_end_of_turn(self):
        if error := self._outcomes.get():
            raise error


class VirtualServers:
    def __init__(self, directory, monkeypatch):
        self.now_s = time.monotonic()
        monkeypatch.setattr(time, "monotonic", lambda: self.now_s)
        monkeypatch.setattr(time, "monotonic_ns", lambda: round(self.now_s * 1e9))
        monkeypatch.setattr(select, "epoll", _TakingTurns)
        self._directory = directory
        self._ports = [_reserved_port() for _ in range(3)]
        self._clients = itertools.count(FIRST_CLIENT_ADDRESS << CLIENT_SERIAL_BITS)
        self._running = {}
        self._paused = {}

    def start(self, node):
        addresses = [f"127.0.0.1:{port.getsockname()[1]}" for port in self._ports]
        self._running[node] = _Server(addresses[node], addresses, self._directory / str(node))

    def stop(self, node):
        self._running.pop(node).stop()

    def pause(self, node):
        self._paused[node] = self._running.pop(node)

    def resume(self, node):
        self._running[node] = self._paused.pop(node)

    def close(self):
        for server in (*self._running.values(), *self._paused.values()):
            server.stop()
        for port in self._ports:
            port.close()

    def pass_time(self, seconds):
        for _ in range(round(seconds / STEP_S)):
            self.now_s += STEP_S
            for server in self._running.values():
                server.run_if_due()

    def commits_within(self, seconds):
        """Whether a new client gets a session in that time, which takes a slot of the log."""
        request = Request(Command(next(self._clients), 0, 0, "open", ""))
        return any(self._is_answered(request) for _ in range(round(seconds / RETRY_S)))

    def _is_answered(self, request):
        hello = wire.Hello(wire.VERSION, DEFAULT_CLUSTER, FIRST_CLIENT_ADDRESS)
        with ExitStack() as stack:
            streams = []
            for node in self._running:
                stream = Stream.dial((socket.AF_INET, self._ports[node].getsockname()), Secret(), "")
                streams.append(stack.enter_context(closing(stream)))
                stream.send(wire.frame(hello) + wire.frame([request]))
                stream.flush()
            frames = {stream: [] for stream in streams}
            for _ in range(round(RETRY_S / STEP_S)):
                self.pass_time(STEP_S)
                for stream in streams:
                    with suppress(ConnectionError):  # a server closes it when it has met a majority
                        frames[stream] += stream.receive()
            after_greetings = [frame for received in frames.values() for frame in received[1:]]
        replies = [reply for frame in after_greetings for reply in wire.decode_replies(frame)]
        return any(reply.status == OK and reply.client == request.command.client for reply in replies)


def _reserved_port():
    """It refuses connections while its server is down, and no other program is given it."""
    port = socket.socket()
    port.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    port.bind(("127.0.0.1", 0))
    return port
