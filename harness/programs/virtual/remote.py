"""The tracer's interface: the methods that the harness may call in the tracer process.

Each declaration takes its signature from the real method, so mypy checks both the callers and the tracer. Importing
this module loads the tracer's code, which needs Linux.
"""

from collections.abc import Callable
from typing import Any, Concatenate

from harness.programs.virtual.messages import Request
from harness.programs.virtual.network.links import Network
from harness.programs.virtual.prepared.capture import Capture
from harness.programs.virtual.tracer.breakpoints import Breakpoints
from harness.programs.virtual.tracer.imaging import Imaging
from harness.programs.virtual.tracer.simulation import Simulation
from nemesis.faults.active_links import Links

Send = Callable[[Request], Any]


class Remote[Part]:
    """Represents one part of the simulation. ``locate`` runs in the tracer, and returns that part."""

    def __init__(self, send: Send, locate: Callable[[Simulation], Part]) -> None:
        self.send = send
        self.locate = locate


def forwarded[Part, **Parameters, Result](
    method: Callable[Concatenate[Part, Parameters], Result],
) -> Callable[Concatenate[Remote[Part], Parameters], Result]:
    """Return a method with the same signature that calls ``method`` in the tracer."""

    def call(remote: Remote[Part], /, *arguments: Parameters.args, **keywords: Parameters.kwargs) -> Result:
        result: Result = remote.send(Request(remote.locate, method, arguments, keywords))
        return result

    return call


class RemoteBreakpoints(Remote[Breakpoints]):
    watch = forwarded(Breakpoints.watch)
    survey = forwarded(Breakpoints.survey)
    take_surveyed = forwarded(Breakpoints.take_surveyed)
    take_covered = forwarded(Breakpoints.take_covered)


class RemoteCapture(Remote[Capture]):
    begin = forwarded(Capture.begin)
    has_sought_peer = forwarded(Capture.has_sought_peer)
    consulted = forwarded(Capture.consulted)
    contents = forwarded(Capture.contents)


class RemoteImaging(Remote[Imaging]):
    follow = forwarded(Imaging.follow)
    begin = forwarded(Imaging.begin)
    after_reads = forwarded(Imaging.after_reads)
    load = forwarded(Imaging.load)


class RemoteLinks(Remote[Links]):
    add = forwarded(Links.add)
    so_far = forwarded(Links.so_far)


class RemoteNetwork(Remote[Network]):
    def __init__(self, send: Send) -> None:
        super().__init__(send, _network)
        self.links = RemoteLinks(send, _links)

    configure = forwarded(Network.configure)
    remove_links = forwarded(Network.remove_links)


class RemoteSimulation(Remote[Simulation]):
    def __init__(self, send: Send) -> None:
        super().__init__(send, _whole)
        self.network = RemoteNetwork(send)
        self.breakpoints = RemoteBreakpoints(send, _breakpoints)
        self.capture = RemoteCapture(send, _capture)
        self.imaging = RemoteImaging(send, _imaging)

    # Time
    run = forwarded(Simulation.run)
    run_with_images = forwarded(Simulation.run_with_images)
    start_clock = forwarded(Simulation.start_clock)
    reseed = forwarded(Simulation.reseed)
    follow_steps = forwarded(Simulation.follow_steps)
    follow_pipes = forwarded(Simulation.follow_pipes)
    freeze = forwarded(Simulation.freeze)
    finish = forwarded(Simulation.finish)

    # Programs
    prepare_disk = forwarded(Simulation.prepare_disk)
    fill_disk = forwarded(Simulation.fill_disk)
    start = forwarded(Simulation.start)
    start_helper = forwarded(Simulation.start_helper)
    kill = forwarded(Simulation.kill)
    kill_child = forwarded(Simulation.kill_child)
    terminate = forwarded(Simulation.terminate)
    pause = forwarded(Simulation.pause)

    # Faults
    cut_power = forwarded(Simulation.cut_power)
    sync_disks = forwarded(Simulation.sync_disks)
    set_disk_condition = forwarded(Simulation.set_disk_condition)
    deny_space = forwarded(Simulation.deny_space)
    wipe_disk = forwarded(Simulation.wipe_disk)
    corrupt_disk = forwarded(Simulation.corrupt_disk)
    inject = forwarded(Simulation.inject)
    interleave = forwarded(Simulation.interleave)
    undo = forwarded(Simulation.undo)

    # Queries
    children = forwarded(Simulation.children)
    identity_of = forwarded(Simulation.identity_of)
    held_locks = forwarded(Simulation.held_locks)
    awaited_locks = forwarded(Simulation.awaited_locks)
    vote_getter = forwarded(Simulation.vote_getter)
    disk_counts = forwarded(Simulation.disk_counts)
    exhausted_disk_size = forwarded(Simulation.exhausted_disk_size)
    listening = forwarded(Simulation.listening)
    redirected_output = forwarded(Simulation.redirected_output)
    sites_seen = forwarded(Simulation.sites_seen)
    steps_seen = forwarded(Simulation.steps_seen)
    services_used_by = forwarded(Simulation.services_used_by)
    request_has_overlapped = forwarded(Simulation.request_has_overlapped)
    contacts_at_exit = forwarded(Simulation.contacts_at_exit)
    requests_seen = forwarded(Simulation.requests_seen)
    previous_step = forwarded(Simulation.previous_step)
    call_at = forwarded(Simulation.call_at)
    traffic = forwarded(Simulation.traffic)
    node_calls = forwarded(Simulation.node_calls)
    calls_so_far = forwarded(Simulation.calls_so_far)
    usage = forwarded(Simulation.usage)


# These are named functions because a request is pickled.


def _whole(simulation: Simulation) -> Simulation:
    return simulation


def _network(simulation: Simulation) -> Network:
    return simulation.network


def _capture(simulation: Simulation) -> Capture:
    return simulation.capture


def _imaging(simulation: Simulation) -> Imaging:
    return simulation.imaging


def _links(simulation: Simulation) -> Links:
    return simulation.network.links


def _breakpoints(simulation: Simulation) -> Breakpoints:
    return simulation.breakpoints
