"""Entrance: opens queues to the router of a ``Cluster``, in any process that ``multiprocessing`` passes it to."""

import socket
import weakref
from collections.abc import Callable
from contextlib import ExitStack, closing
from typing import Any

from paxos_impl.errors import SetupError
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.process.mailbox import Mailbox
from paxos_impl.process.network import ClientNetwork, QueueClientNetwork, random_client_address
from paxos_impl.process.router import attach_to_router

CLOSED = "the cluster is closed"


class Entrance:
    """``attach`` is where the router takes new queues. Only the cluster's own process knows of ``trouble``."""

    def __init__(self, attach: socket.socket, proposers: tuple[int, ...], trouble: Callable[[], str]) -> None:
        self._attach = attach
        self._proposers = proposers
        self._trouble = trouble

    def open_network(self) -> ClientNetwork:
        address = random_client_address()
        return QueueClientNetwork(Mailbox(self.open_queue(address, 1), address, 1), self._proposers, self._trouble)

    def open_queue(self, address: int, incarnation: int) -> SeqQueue:
        """Raises SetupError."""
        check_open(self._attach)
        with ExitStack() as on_failure:
            try:
                near, far = SeqQueue.pair()
                on_failure.callback(far.close)
                with closing(near):
                    attach_to_router(self._attach, address, incarnation, near)
            except ConnectionError as error:
                raise SetupError(CLOSED) from error
            except OSError as error:
                raise SetupError(f"cannot open a queue to the cluster: {error}") from error
            on_failure.pop_all()
        return far

    def __reduce__(self) -> tuple[Any, ...]:
        check_open(self._attach)
        return _in_other_process, (self._attach, self._proposers)


def check_open(attach: socket.socket) -> None:
    if attach.fileno() < 0:
        raise SetupError(CLOSED)


def _in_other_process(attach: socket.socket, proposers: tuple[int, ...]) -> Entrance:
    entrance = Entrance(attach, proposers, lambda: "")
    weakref.finalize(entrance, attach.close)
    return entrance
