"""The switchboard: the message proxy of the ``processes`` backend.

It is one non-blocking thread, and no fault kills it.

Rules
* Every frame passes through the switchboard, which reads only a frame's header, unless the link has a fault.
* ``nemesis.links`` decides whether a link fault drops, delays or duplicates a frame. Delayed frames wait in a heap.
* A frame goes to the target's current incarnation, or is counted as lost if there is none.
  A dead sender's frames still arrive.
* A receiver that does not read, such as a paused agent, has a bounded queue.
  Excess frames count as lost; commands are always queued.

The harness sends commands to ``SWITCHBOARD_ADDRESS`` as ``[name, number, …]``, and gets ``["answer", number, result]``.
"""

import select
import socket
import time
from collections import deque
from typing import Any

from harness.backends.link_proxy import SWITCHBOARD_ADDRESS, LinkProxy, answer_frames
from nemesis.faults.messages import CLIENTS
from nemesis.links import UNTOUCHED
from paxos_impl.ipc.frames import CONTROL_ADDRESS, HEAD, decode_control, targets_of
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.messages import FIRST_CLIENT_ADDRESS

FRAMES_AT_ONCE = 64
EVENTS_AT_ONCE = 16
QUEUE_FRAMES_MAX = 4096
"""The most frames queued for one receiver, beyond what its socket holds."""
QUEUE_BYTES_MAX = 256 << 20
"""The most bytes in that queue, not counting the last frame."""
ADDRESS_BYTES = 8


def _source_of(frame: bytes) -> int:
    source, *_ = HEAD.unpack_from(frame)
    return int(source)


class Endpoint:
    """The switchboard's connection to one incarnation of a process."""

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


class Switchboard:
    """``control``: the queue to the harness; ``attach``: where the launcher passes the sockets of new processes."""

    def __init__(self, control: SeqQueue, attach: socket.socket, seed: int) -> None:
        self.attach = attach
        self._proxy: LinkProxy[tuple[int, bytes]] = LinkProxy(seed, {"counters": self._counters})
        self.links = self._proxy.links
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
        """Forward frames until the harness or the launcher is gone. The hot loops keep attributes in local names."""
        poll = self._epoll.poll
        find = self._by_fd.get
        read = self._read
        readable = select.EPOLLIN
        proxy = self._proxy
        try:
            while True:
                self._round += 1
                for fd, event in poll(proxy.timeout_s() if proxy.delayed else -1, EVENTS_AT_ONCE):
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
                if proxy.delayed:
                    for target, frame in proxy.due():
                        self._forward_slowly(target, frame)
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
        by_link = self.links.by_link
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
                    if by_link and not self._passes(source, target, frame):
                        continue
                    receiver = endpoints.get(target)
                    if receiver is not None and not receiver.waiting and len(frame) <= receiver.packet_bytes:
                        try:
                            receiver.send_packet(frame)
                            forwarded += 1
                            continue
                        except (BlockingIOError, BrokenPipeError, ConnectionResetError):
                            pass
                    self._forward_slowly(target, frame)
        except BlockingIOError:
            pass
        except EOFError:
            self._detach(endpoint)
        self.forwarded += forwarded

    def _forward_slowly(self, target: int, frame: bytes) -> None:
        """The slow path: commands, long frames, and receivers that are gone or slow."""
        receiver = self.endpoints.get(target)
        if receiver is None:
            if target == SWITCHBOARD_ADDRESS:
                self._handle_command(decode_control(frame))
            else:
                self.undeliverable += 1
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
        except (BrokenPipeError, ConnectionResetError):
            self.undeliverable += len(waiting)
            waiting.clear()
            packets.clear()
            endpoint.waiting_bytes = 0
        return True

    def _passes(self, source: int, target: int, frame: bytes) -> bool:
        """Whether the frame is forwarded now. Otherwise it is delayed or lost."""
        if source == CONTROL_ADDRESS or target >= SWITCHBOARD_ADDRESS:
            return True
        now_ns = time.monotonic_ns()
        fate = self.links.fate(
            source if source < FIRST_CLIENT_ADDRESS else CLIENTS,
            target if target < FIRST_CLIENT_ADDRESS else CLIENTS,
            now_ns,
        )
        if fate is UNTOUCHED or fate == UNTOUCHED:
            return True
        for extra_ns in fate:
            self._proxy.delay((target, frame), now_ns + extra_ns)
        return False

    # -- endpoints -----------------------------------------------------------------------------------------------------

    def _attach_next(self) -> None:
        """Accept a new process: ``address u32 | incarnation u32``, and the descriptor of its queue."""
        data, fds, _, _ = socket.recv_fds(self.attach, ADDRESS_BYTES, 1)
        if not data:
            raise EOFError("the launcher is gone")
        address = int.from_bytes(data[:4], "little")
        incarnation = int.from_bytes(data[4:], "little")
        endpoint = Endpoint(SeqQueue.from_fd(fds[0]), address, incarnation)
        self.endpoints[address] = endpoint
        self._by_fd[fds[0]] = endpoint
        self._epoll.register(fds[0], select.EPOLLIN)

    def _detach(self, endpoint: Endpoint) -> None:
        """Remove an endpoint whose process has exited and whose frames have all been read."""
        if endpoint.address == CONTROL_ADDRESS:
            raise EOFError("the harness is gone")
        fd = endpoint.queue.fileno()
        self._epoll.unregister(fd)
        del self._by_fd[fd]
        endpoint.queue.close()
        self.undeliverable += len(endpoint.waiting)
        if self.endpoints.get(endpoint.address) is endpoint:
            del self.endpoints[endpoint.address]

    # -- commands ------------------------------------------------------------------------------------------------------

    def _handle_command(self, command: list[Any]) -> None:
        word, number, *rest = command
        for answer in answer_frames(number, self._proxy.execute(word, *rest)):
            self._forward_slowly(CONTROL_ADDRESS, answer)

    def _counters(self) -> dict[str, int]:
        return {
            "forwarded": self.forwarded,
            "undeliverable": self.undeliverable,
            "overflowed": self.overflowed,
            "delayed_now": len(self._proxy.delayed),
        }
