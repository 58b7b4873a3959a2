"""Router: the process that forwards frames between the agents and clients of one machine.

Every process has one queue, to the router, so a restarted process needs only a new queue to reach all others.

Rules
* The router is one thread that never blocks, and it reads only a frame's header.
* A frame goes to the target's current incarnation, or is counted as lost if there is none.
  A dead sender's frames still arrive.
* A receiver that does not read, such as a paused agent, has a bounded queue.
  Excess frames count as lost; the supervisor's commands, and reports to it, are always queued.
"""

import select
import socket
from collections import deque
from collections.abc import Sized

from paxos_impl.ipc.frames import CONTROL_ADDRESS, HEAD, targets_of
from paxos_impl.ipc.seq_queue import SeqQueue

FRAMES_AT_ONCE = 64
EVENTS_AT_ONCE = 16
QUEUE_FRAMES_MAX = 4096
"""The most frames queued for one receiver, beyond what its socket holds."""
QUEUE_BYTES_MAX = 256 << 20
"""The most bytes in that queue, not counting the last frame."""
ADDRESS_BYTES = 8


def attach_to_router(attach: socket.socket, address: int, incarnation: int, queue: SeqQueue) -> None:
    """Pass the router its end of a new process's queue."""
    header = address.to_bytes(4, "little") + incarnation.to_bytes(4, "little")
    socket.send_fds(attach, [header], [queue.fileno()])


def _source_of(frame: bytes) -> int:
    source, *_ = HEAD.unpack_from(frame)
    return int(source)


class Endpoint:
    """The router's connection to one incarnation of a process."""

    __slots__ = (
        "address", "incarnation", "packet_bytes", "packets", "queue", "read_in", "send_packet",
        "waiting", "waiting_bytes",
    )  # fmt: skip

    def __init__(self, queue_: SeqQueue, address: int, incarnation: int) -> None:
        self.queue = queue_
        self.send_packet = queue_.send_packet
        self.packet_bytes = queue_.packet_bytes
        self.address = address
        self.incarnation = incarnation
        self.waiting: deque[bytes] = deque()
        """Frames that the socket has not fully taken yet."""
        self.waiting_bytes = 0
        self.packets: deque[bytes] = deque()
        """The unsent packets of the first waiting frame."""
        self.read_in = -1
        """The loop iteration in which this endpoint was last read."""


class Router:
    """``control``: the queue to the supervisor; ``attach``: where it passes the queues of new processes.

    A subclass can lose or delay frames: see ``passes`` and ``forward_delayed``.
    """

    def __init__(self, control: SeqQueue, attach: socket.socket) -> None:
        self.attach = attach
        self.filtered_links: Sized = ()
        self.delayed: Sized = ()
        self.endpoints: dict[int, Endpoint] = {CONTROL_ADDRESS: Endpoint(control, CONTROL_ADDRESS, 0)}
        self._by_fd: dict[int, Endpoint] = {control.fileno(): self.endpoints[CONTROL_ADDRESS]}
        self._epoll = select.epoll()
        self._epoll.register(control, select.EPOLLIN)
        self._epoll.register(attach, select.EPOLLIN)
        self._round = 0
        self.forwarded = 0
        self.undeliverable = 0
        self.overflowed = 0

    def run(self) -> None:
        """Forward frames until the supervisor is gone. The hot loops keep attributes in local names."""
        poll = self._epoll.poll
        find = self._by_fd.get
        read = self._read
        readable = select.EPOLLIN
        delayed = self.delayed
        try:
            while True:
                self._round += 1
                for fd, event in poll(self.forward_delayed() if delayed else -1, EVENTS_AT_ONCE):
                    endpoint = find(fd)
                    if endpoint is None:
                        if fd == self.attach.fileno():
                            self._attach_next()
                    elif event == readable:
                        read(endpoint)
                    else:
                        if event & select.EPOLLOUT:
                            self._drain(endpoint)
                        if event & ~select.EPOLLOUT:
                            read(endpoint)
        except EOFError:
            self.close()

    def close(self) -> None:
        for endpoint in self._by_fd.values():
            endpoint.queue.close()
        self.attach.close()
        self._epoll.close()

    # -- forwarding ---------------------------------------------------------------------------------------------------

    def _read(self, endpoint: Endpoint) -> None:
        """Read one frame, or a batch if the last poll also found data here.

        An empty read costs more than another poll.
        """
        receive = endpoint.queue.receive
        unpack = HEAD.unpack_from
        filtered_links = self.filtered_links
        endpoints = self.endpoints
        frames = FRAMES_AT_ONCE if endpoint.read_in == self._round - 1 else 1
        endpoint.read_in = self._round
        forwarded = 0
        try:
            for _ in range(frames):
                frame = receive()
                source, _, _, target_count, first_target = unpack(frame)
                targets = (first_target,) if target_count == 1 else targets_of(frame)
                for target in targets:
                    if filtered_links and not self.passes(source, target, frame):
                        continue
                    receiver = endpoints.get(target)
                    if receiver is not None and not receiver.waiting and len(frame) <= receiver.packet_bytes:
                        try:
                            receiver.send_packet(frame)
                            forwarded += 1
                            continue
                        except BlockingIOError, BrokenPipeError, ConnectionResetError:
                            pass
                    self.forward_slowly(target, frame)
        except BlockingIOError:
            pass
        except EOFError:
            self._detach(endpoint)
        self.forwarded += forwarded

    def forward_slowly(self, target: int, frame: bytes) -> None:
        """The slow path: commands, long frames, and receivers that are gone or slow."""
        receiver = self.endpoints.get(target)
        if receiver is None:
            self.on_unknown_target(target, frame)
            return
        full = len(receiver.waiting) >= QUEUE_FRAMES_MAX or receiver.waiting_bytes >= QUEUE_BYTES_MAX
        if full and CONTROL_ADDRESS not in (target, _source_of(frame)):
            self.overflowed += 1
            return
        receiver.waiting.append(frame)
        receiver.waiting_bytes += len(frame)
        if len(receiver.waiting) == 1 and not self._send_waiting(receiver):
            self._epoll.modify(receiver.queue, select.EPOLLIN | select.EPOLLOUT)

    def _drain(self, endpoint: Endpoint) -> None:
        if self._send_waiting(endpoint):
            self._epoll.modify(endpoint.queue, select.EPOLLIN)

    def _send_waiting(self, endpoint: Endpoint) -> bool:
        """Send as much as the socket takes, and return whether that was everything.

        A partly sent frame is never dropped.
        """
        waiting = endpoint.waiting
        packets = endpoint.packets
        try:
            while waiting:
                if not packets:
                    packets.extend(endpoint.queue.packets(waiting[0]))
                while packets:
                    endpoint.send_packet(packets[0])
                    packets.popleft()
                endpoint.waiting_bytes -= len(waiting.popleft())
                self.forwarded += 1
        except BlockingIOError:
            return False
        except BrokenPipeError, ConnectionResetError:
            self.undeliverable += len(waiting)
            waiting.clear()
            packets.clear()
            endpoint.waiting_bytes = 0
        return True

    # -- for subclasses -----------------------------------------------------------------------------------------------

    def passes(self, source: int, target: int, frame: bytes) -> bool:
        """Whether the frame is forwarded now. Called only while ``filtered_links`` is not empty."""
        return True

    def forward_delayed(self) -> float:
        """Forward what is due, and return the seconds until more is, or -1. Called while ``delayed`` is not empty."""
        return -1

    def on_unknown_target(self, target: int, frame: bytes) -> None:
        self.undeliverable += 1

    # -- endpoints -----------------------------------------------------------------------------------------------------

    def _attach_next(self) -> None:
        """Accept a new process: ``address u32 | incarnation u32``, and the descriptor of its queue."""
        data, fds, _, _ = socket.recv_fds(self.attach, ADDRESS_BYTES, 1)
        if not data:
            raise EOFError("the supervisor is gone")
        if not fds:
            return  # there are too many descriptors, so the kernel has closed this queue, which its process will see
        address = int.from_bytes(data[:4], "little")
        incarnation = int.from_bytes(data[4:], "little")
        endpoint = Endpoint(SeqQueue.from_fd(fds[0]), address, incarnation)
        self.endpoints[address] = endpoint
        self._by_fd[fds[0]] = endpoint
        self._epoll.register(fds[0], select.EPOLLIN)

    def _detach(self, endpoint: Endpoint) -> None:
        """Remove an endpoint whose process has exited and whose frames have all been read."""
        if endpoint.address == CONTROL_ADDRESS:
            raise EOFError("the supervisor is gone")
        fd = endpoint.queue.fileno()
        self._epoll.unregister(fd)
        del self._by_fd[fd]
        endpoint.queue.close()
        self.undeliverable += len(endpoint.waiting)
        if self.endpoints.get(endpoint.address) is endpoint:
            del self.endpoints[endpoint.address]
