"""Runs the relay of Unix sockets (``backends/unix_relay``) in virtual time."""

import select

from harness.programs.unix_relay.lanes import Action
from harness.programs.virtual.network.arrivals import Lane
from harness.programs.virtual.network.links import Network
from nemesis.tolerance.fault_model import UNIX


class UnixLinks:
    """Implements ``lanes.Host``. Create it once the network has all its machines."""

    def __init__(self, network: Network) -> None:
        self._network = network
        self._scheduler = network.scheduler
        self._machines = {machine.number: machine for machine in network.machines.values()}

    def now_ns(self) -> int:
        return self._scheduler.now

    def after(self, delay_ns: int, action: Action) -> None:
        self._scheduler.at(self._scheduler.now + delay_ns, action)

    def watch(self, fd: int, action: Action) -> None:
        self._scheduler.watch_descriptor(fd, select.EPOLLIN, lambda _: action())

    def unwatch(self, fd: int) -> None:
        self._scheduler.unwatch_descriptor(fd)

    def transmit(self, source: int, target: int, data: bytes, on_arrival: Action) -> bool:
        sender = self._machines[source]
        link = self._network.link(sender, self._machines[target])
        sender.has_sought_peer = True
        if data:
            self._scheduler.report(source, "sent")
        delays_ns = link.delays()
        if not delays_ns:
            return False
        now_ns = self._scheduler.now
        arrives_ns = now_ns + min(delays_ns)
        row = link.record(now_ns, arrives_ns, data, UNIX) if data else None
        arrivals = self._network.arrivals
        if arrivals is None:
            self._scheduler.at(arrives_ns, on_arrival)
        else:
            # The relay keeps each connection in order, so here every message may go its own way.
            ends = arrivals.endpoint(source), arrivals.endpoint(target)
            Lane(arrivals, *ends, lambda action, _: action(), connection=object()).send(arrives_ns, on_arrival, row)
        return True
