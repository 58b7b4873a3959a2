"""The tracer's interface: the methods that the harness may call in the tracer process.

Each declaration takes its signature from the real method, so mypy checks both the callers and the tracer. Only mypy
looks at that method, so the harness does not load the tracer's code.
"""

from collections.abc import Callable
from typing import Any, Concatenate

from harness.programs.virtual.messages import Request
lazy from harness.programs.virtual.network.links import Network
lazy from harness.programs.virtual.prepared.capture import Capture
lazy from harness.programs.virtual.tracer.breakpoints import Breakpoints
lazy from harness.programs.virtual.tracer.imaging import Imaging
lazy from harness.programs.virtual.tracer.simulation import TracedSimulation
lazy from nemesis.faults.active_links import Links

Send = Callable[[Request], Any]


class Remote[Part]:
    """Represents one part of the simulation. ``path`` leads to its methods, as in ``network.links.activate``."""

    def __init__(self, send: Send, path: str) -> None:
        self.send = send
        self.path = path


class Forwarded[Part, **Parameters, Result]:
    """A method that calls its namesake in the tracer. ``original`` returns that, and is never called."""

    is_postponed = False

    def __init__(self, original: Callable[[], Callable[Concatenate[Part, Parameters], Result]]) -> None:
        self._name = ""

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, remote: Remote[Part], owner: type) -> Callable[Parameters, Result]:
        path = remote.path + self._name

        def call(*arguments: Parameters.args, **keywords: Parameters.kwargs) -> Result:
            result: Result = remote.send(Request(path, arguments, keywords, self.is_postponed))
            return result

        vars(remote)[self._name] = call  # later look-ups find this first
        return call


class Postponed[Part, **Parameters](Forwarded[Part, Parameters, None]):
    """A method without a result or events. It is sent with the next request, which spares a round trip."""

    is_postponed = True


class RemoteBreakpoints(Remote["Breakpoints"]):
    watch = Forwarded(lambda: Breakpoints.watch)
    survey = Forwarded(lambda: Breakpoints.survey)
    take_surveyed = Forwarded(lambda: Breakpoints.take_surveyed)
    take_covered = Forwarded(lambda: Breakpoints.take_covered)


class RemoteCapture(Remote["Capture"]):
    begin = Forwarded(lambda: Capture.begin)
    has_sought_peer = Forwarded(lambda: Capture.has_sought_peer)
    consulted = Forwarded(lambda: Capture.consulted)
    contents = Forwarded(lambda: Capture.contents)


class RemoteImaging(Remote["Imaging"]):
    follow = Forwarded(lambda: Imaging.follow)
    begin = Forwarded(lambda: Imaging.begin)
    after_reads = Forwarded(lambda: Imaging.after_reads)
    load = Forwarded(lambda: Imaging.load)


class RemoteLinks(Remote["Links"]):
    activate = Postponed(lambda: Links.activate)
    so_far = Forwarded(lambda: Links.so_far)


class RemoteNetwork(Remote["Network"]):
    def __init__(self, send: Send) -> None:
        super().__init__(send, "network.")
        self.links = RemoteLinks(send, "network.links.")

    configure = Forwarded(lambda: Network.configure)
    space_repeats = Forwarded(lambda: Network.space_repeats)
    remove_links = Forwarded(lambda: Network.remove_links)


class RemoteSimulation(Remote["TracedSimulation"]):
    def __init__(self, send: Send) -> None:
        super().__init__(send, "")
        self.network = RemoteNetwork(send)
        self.breakpoints = RemoteBreakpoints(send, "breakpoints.")
        self.capture = RemoteCapture(send, "capture.")
        self.imaging = RemoteImaging(send, "imaging.")

    # Time
    run = Forwarded(lambda: TracedSimulation.run)
    run_past_polls = Forwarded(lambda: TracedSimulation.run_past_polls)
    run_with_images = Forwarded(lambda: TracedSimulation.run_with_images)
    start_clock = Forwarded(lambda: TracedSimulation.start_clock)
    reseed = Forwarded(lambda: TracedSimulation.reseed)
    follow_steps = Forwarded(lambda: TracedSimulation.follow_steps)
    follow_pipes = Forwarded(lambda: TracedSimulation.follow_pipes)
    freeze = Forwarded(lambda: TracedSimulation.freeze)
    finish = Forwarded(lambda: TracedSimulation.finish)

    # Programs
    prepare_disk = Postponed(lambda: TracedSimulation.prepare_disk)
    fill_disk = Forwarded(lambda: TracedSimulation.fill_disk)
    start = Forwarded(lambda: TracedSimulation.start)
    start_helper = Forwarded(lambda: TracedSimulation.start_helper)
    kill = Forwarded(lambda: TracedSimulation.kill)
    kill_child = Forwarded(lambda: TracedSimulation.kill_child)
    terminate = Forwarded(lambda: TracedSimulation.terminate)
    pause = Postponed(lambda: TracedSimulation.pause)

    # Faults
    cut_power = Forwarded(lambda: TracedSimulation.cut_power)
    sync_disks = Forwarded(lambda: TracedSimulation.sync_disks)
    set_disk_condition = Forwarded(lambda: TracedSimulation.set_disk_condition)
    deny_space = Forwarded(lambda: TracedSimulation.deny_space)
    wipe_disk = Forwarded(lambda: TracedSimulation.wipe_disk)
    corrupt_disk = Forwarded(lambda: TracedSimulation.corrupt_disk)
    inject = Forwarded(lambda: TracedSimulation.inject)
    interleave = Forwarded(lambda: TracedSimulation.interleave)
    undo = Forwarded(lambda: TracedSimulation.undo)

    # Queries
    children = Forwarded(lambda: TracedSimulation.children)
    identity_of = Forwarded(lambda: TracedSimulation.identity_of)
    held_locks = Forwarded(lambda: TracedSimulation.held_locks)
    awaited_locks = Forwarded(lambda: TracedSimulation.awaited_locks)
    vote_getter = Forwarded(lambda: TracedSimulation.vote_getter)
    disk_counts = Forwarded(lambda: TracedSimulation.disk_counts)
    exhausted_disk_size = Forwarded(lambda: TracedSimulation.exhausted_disk_size)
    listening = Forwarded(lambda: TracedSimulation.listening)
    redirected_output = Forwarded(lambda: TracedSimulation.redirected_output)
    sites_seen = Forwarded(lambda: TracedSimulation.sites_seen)
    steps_seen = Forwarded(lambda: TracedSimulation.steps_seen)
    services_used_by = Forwarded(lambda: TracedSimulation.services_used_by)
    request_has_overlapped = Forwarded(lambda: TracedSimulation.request_has_overlapped)
    contacts_at_exit = Forwarded(lambda: TracedSimulation.contacts_at_exit)
    requests_seen = Forwarded(lambda: TracedSimulation.requests_seen)
    previous_step = Forwarded(lambda: TracedSimulation.previous_step)
    call_at = Forwarded(lambda: TracedSimulation.call_at)
    traffic = Forwarded(lambda: TracedSimulation.traffic)
    node_calls = Forwarded(lambda: TracedSimulation.node_calls)
    usage = Forwarded(lambda: TracedSimulation.usage)
