"""The switchboard: the router of the ``processes`` backend, with link faults. No fault kills it.

``nemesis.faults.active_links`` decides whether a link fault drops, delays or duplicates a frame. Delayed frames wait in a heap.

The harness sends commands to ``SWITCHBOARD_ADDRESS`` as ``[name, number, …]``, and gets ``["answer", number, result]``.
"""

import socket
import time

from harness.backends.link_proxy import SWITCHBOARD_ADDRESS, LinkProxy, answer_frames
from nemesis.faults.active_links import UNTOUCHED
from nemesis.faults.messages import CLIENTS, Link
from paxos_impl.ipc.frames import CONTROL_ADDRESS, decode_control
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.messages import FIRST_CLIENT_ADDRESS
from paxos_impl.process.router import Router


class Switchboard(Router):
    def __init__(self, control: SeqQueue, attach: socket.socket, seed: int) -> None:
        super().__init__(control, attach)
        self._proxy: LinkProxy[tuple[Link, int, bytes]] = LinkProxy(seed, {"counters": self._counters})
        self.links = self._proxy.links
        self.filtered_links = self.links.by_link
        self.delayed = self._proxy.delayed

    def passes(self, source: int, target: int, frame: bytes) -> bool:
        if source == CONTROL_ADDRESS or target >= SWITCHBOARD_ADDRESS:
            return True
        link = (
            source if source < FIRST_CLIENT_ADDRESS else CLIENTS,
            target if target < FIRST_CLIENT_ADDRESS else CLIENTS,
        )
        if link not in self.links.by_link:
            return True
        goes_now = self._apply_faults(link, target, frame)
        if goes_now:
            self.links.on_departure(link, time.monotonic_ns())
        return goes_now

    def _apply_faults(self, link: Link, target: int, frame: bytes) -> bool:
        """Returns whether the frame is untouched. Otherwise its copies, if any, are queued."""
        now_ns = time.monotonic_ns()
        fate = self.links.fate(*link, now_ns)
        if fate == UNTOUCHED:
            return True
        for extra_ns in fate:
            self._proxy.delay((link, target, frame), now_ns + extra_ns)
        return False

    def forward_delayed(self) -> float:
        for link, target, frame in self._proxy.due():
            self.forward_slowly(target, frame)
            self.links.on_departure(link, time.monotonic_ns())
        return self._proxy.timeout_s()

    def on_unknown_target(self, target: int, frame: bytes) -> None:
        if target != SWITCHBOARD_ADDRESS:
            super().on_unknown_target(target, frame)
            return
        word, number, *rest = decode_control(frame)
        for answer in answer_frames(number, self._proxy.execute(word, *rest)):
            self.forward_slowly(CONTROL_ADDRESS, answer)

    def _counters(self) -> dict[str, int]:
        return {
            "forwarded": self.forwarded,
            "undeliverable": self.undeliverable,
            "overflowed": self.overflowed,
            "delayed_now": len(self._proxy.delayed),
        }
