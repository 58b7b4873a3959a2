"""Faults that the tracer applies to scheduling, clocks and single connections. Each returns evidence and an undo function."""

import random
from collections.abc import Callable, Mapping

from harness.backends.virtual.machine import Machine
from harness.backends.virtual.tcp import OPEN, TcpSocket
from harness.backends.virtual.tracee import Thread
from nemesis.port import Evidence, Parameter

Undo = Callable[[], None]
Params = Mapping[str, Parameter]
RECENT = 3
"""A fault on a single connection or thread picks among this many recently active candidates, because most others are idle."""


def stutter(machine: Machine, params: Params, seed: int) -> tuple[Evidence, Undo]:
    period_ns, active = int(params["period_ns"]), [True]

    def stop_for_a_while() -> None:
        if active:
            machine.pause_for(int(period_ns * (1 - float(params["running"]))))
            machine.scheduler.at(machine.scheduler.now + period_ns, stop_for_a_while)

    stop_for_a_while()
    return {"stutters": True}, active.clear


def hog(machine: Machine, params: Params, seed: int) -> tuple[Evidence, Undo]:
    def change(by: int) -> None:
        machine.hogs += by
        machine.holds_changed()

    change(int(params["hogs"]))
    return {"hogs": params["hogs"]}, lambda: change(-int(params["hogs"]))


def starve(machine: Machine, params: Params, seed: int) -> tuple[Evidence, Undo]:
    threads = sorted(machine.threads(), key=lambda one: -one.wait_count)[: 2 * RECENT]
    return _hold_thread(random.Random(seed).choice(threads))


def stall(machine: Machine, params: Params, seed: int) -> tuple[Evidence, Undo]:
    thread = machine.scheduler.causes.get((machine.number, str(params["event"])))
    if thread is None or not thread.alive or thread.machine is not machine:
        return {}, lambda: None
    evidence, undo = _hold_thread(thread)
    return evidence | {"at": params["event"]}, undo


def _hold_thread(thread: Thread) -> tuple[Evidence, Undo]:
    def change(by: int) -> None:
        thread.held += by
        thread.machine.holds_changed()

    change(1)
    return {"thread": thread.tid, "name": thread.proc_file("comm").decode(errors="replace").strip()}, lambda: change(-1)


def clock_jump(machine: Machine, params: Params, seed: int) -> tuple[Evidence, Undo]:
    def change(by_ns: int) -> None:
        machine.clock.wall_offset_ns += by_ns
        machine.clock_changed()

    change(int(params["offset_ns"]))
    return {"offset_ns": params["offset_ns"]}, lambda: change(-int(params["offset_ns"]))


def clock_drift(machine: Machine, params: Params, seed: int) -> tuple[Evidence, Undo]:
    def change(factor: float) -> None:
        machine.clock.set_rate(round(machine.clock.rate * factor, 9), machine.scheduler.now)
        machine.clock_changed()

    change(float(params["rate"]))
    return {"rate": machine.clock.rate}, lambda: change(1 / float(params["rate"]))


def _connection(machine: Machine, seed: int) -> TcpSocket | None:
    """Pick a recently used connection to another node, or to a client if there is none."""
    found = [one for one in machine.network.sockets if isinstance(one, TcpSocket) and one.machine is machine]
    found = [one for one in found if one.state == OPEN and one.target is not machine and one.peer is not None]
    found = [one for one in found if one.target.number >= 0] or found
    found.sort(key=lambda one: -max(one.last_sent_ns, one.peer.last_sent_ns if one.peer else 0))
    return random.Random(seed).choice(found[:RECENT]) if found else None


def _described(connection: TcpSocket) -> Evidence:
    assert connection.remote is not None
    return {"connection": f"port {connection.local[1]} to {connection.target.name}:{connection.remote[1]}"}


def reset(machine: Machine, params: Params, seed: int) -> tuple[Evidence, Undo]:
    connection = _connection(machine, seed)
    if connection is None:
        return {}, lambda: None
    connection.abort()
    return _described(connection), lambda: None


def hold(machine: Machine, params: Params, seed: int) -> tuple[Evidence, Undo]:
    connection = _connection(machine, seed)
    ends = [] if connection is None or connection.peer is None else [connection, connection.peer]

    def change(by: int) -> None:
        for end in ends:
            end.hold(by)

    change(1)
    return {} if connection is None else _described(connection), lambda: change(-1)


OPERATIONS: dict[str, Callable[[Machine, Params, int], tuple[Evidence, Undo]]] = {
    function.__name__: function for function in (stutter, hog, starve, stall, clock_jump, clock_drift, reset, hold)
}
