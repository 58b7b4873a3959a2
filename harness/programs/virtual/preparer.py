"""Prepares a trusted node's disk in a tracer of its own, where nothing depends on the run's seed.

The node runs the commands of ``prepare()``. Without those, an image with volumes is started and shut down again, so
that its entrypoint initialises them. The result is not used if that fails, needs another machine, or leaves a process
or a file outside the disk. The node then initialises its disk in the run, like any other.
"""

import os
import time
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from harness.host.temporary import TemporaryDirectory
from harness.programs.virtual.messages import Ended, Program, Setup
from harness.programs.virtual.prepared import cache
from harness.programs.virtual.prepared.cache import Prepared
from harness.programs.virtual.prepared.contents import Entry
from harness.programs.virtual.tracer_handle import Tracer
from harness.record import assertions
from harness.systems.system import System
from nemesis.faults.clock_dates import date_ns
from nemesis.plan import MILLISECOND, SECOND
from nemesis.plan.data import Virtual

POLL_NS = 100 * MILLISECOND
SHUTDOWN_NS = 10 * SECOND
"""As for `docker stop`."""


class Preparer:
    """``setup`` returns that of the run."""

    def __init__(self, system: System, setup: Callable[[], Setup]) -> None:
        self._packages = tuple(system.packages)
        self._limit_ns = int(system.start_timeout_s * SECOND)
        self._run_setup = setup
        self.tracer: Tracer | None = None
        """Set while a node is being prepared."""
        self._programs: list[bytes] = []
        self._opened: list[bytes] = []
        self._processor_s = 0.0

    def contents(self, node: int, program: Program, files: dict[str, str], *, is_server: bool) -> list[Entry] | None:
        """The disk after ``program`` has run on ``files``; None if that must happen in the run itself."""
        run_setup = self._run_setup()
        setup = self._setup_alone(run_setup, node)
        if any(root.shared for root in setup.roots.values()):  # other machines write there
            return None
        key = cache.key_of(setup, node, program, files, is_server, self._limit_ns)
        prepared = cache.load(key)
        if prepared is None:
            began_ns = time.time_ns()
            prepared = self._prepare(setup._replace(secrets=run_setup.secrets), node, program, files, is_server)
            cache.store(key, prepared, began_ns)
        self._programs += prepared.programs
        self._opened += prepared.opened
        return prepared.contents

    def add_facts(self, facts: Mapping[str, Any]) -> dict[str, Any]:
        """Count the programs that prepared a disk as part of the build that the run has tested."""
        return {
            **facts,
            "programs": [*facts["programs"], *map(os.fsdecode, self._programs)],
            "opened": [*facts["opened"], *map(os.fsdecode, self._opened)],
            "processor_s": round(facts["processor_s"] + self._processor_s, 3),
        }

    def _setup_alone(self, run: Setup, node: int) -> Setup:
        name, _ = run.nodes[node]
        # It ends before the run begins, so that no certificate or record on the disk is from the future.
        start_ns = max(0, date_ns(run.virtual.start_date) - self._limit_ns - SHUTDOWN_NS)
        virtual = Virtual(
            start_date=datetime.fromtimestamp(start_ns // SECOND, UTC).isoformat(),
            memory_mb=run.virtual.memory_mb,
            disk_mb=run.virtual.disk_mb,
            processor_s=run.virtual.processor_s,
            typical_speeds=True,
        )
        return Setup(
            seed=0,
            directory="",
            working_directory="/",
            nodes=run.nodes,
            log_events={},
            environment={},
            trace=(),
            virtual=virtual,
            roots={name: run.roots[name]} if name in run.roots else {},
            hostnames=run.hostnames,
            trust={name: run.trust[name]},
        )

    def _prepare(self, setup: Setup, node: int, program: Program, files: dict[str, str], is_server: bool) -> Prepared:
        with TemporaryDirectory() as directory:
            for name in ("logs", assertions.FOLDER):
                (directory / name).mkdir()
            self.tracer = tracer = Tracer(self._packages)
            simulation = tracer.simulation
            try:
                tracer.begin(setup._replace(directory=str(directory.resolve())))
                simulation.prepare_disk(node, files, empty=True)
                simulation.start(node, program)
                simulation.capture.begin(node)
                has_succeeded = self._run_to_end(tracer, node, is_server)
                contents = simulation.capture.contents(node, will_run_again=is_server) if has_succeeded else None
                consulted = simulation.capture.consulted(node)
                facts = simulation.finish(data="")
            finally:
                self.tracer = None
                tracer.close()
        self._processor_s += facts["processor_s"]
        programs = sorted(map(os.fsencode, facts["programs"]))
        on_host = (program for program in programs if not program.startswith(b"/run/"))
        consulted |= dict.fromkeys((*on_host, *_mounted_paths(setup)), True)
        return Prepared(contents, consulted, programs, opened=sorted(map(os.fsencode, facts["opened"])))

    def _run_to_end(self, tracer: Tracer, node: int, is_server: bool) -> bool:
        """A server gets all of its start timeout, because a script may go on initialising it after it listens."""
        simulation = tracer.simulation
        ended = _await_end(tracer, node, self._limit_ns)
        if is_server:
            if ended or not simulation.listening(node):
                return False
            simulation.terminate(node, None)
            ended = next(iter(tracer.reply.ended), None) or _await_end(tracer, node, SHUTDOWN_NS)
        if ended is None or ended.code or ended.processes_left:
            return False
        return not simulation.capture.has_sought_peer(node)


def _await_end(tracer: Tracer, node: int, limit_ns: int) -> Ended | None:
    until_ns = tracer.reply.now_ns + limit_ns
    while tracer.reply.now_ns < until_ns and not tracer.simulation.capture.has_sought_peer(node):
        tracer.simulation.run(min(until_ns, tracer.reply.now_ns + POLL_NS), frozenset())
        tracer.heartbeats += 1
        if tracer.reply.ended:
            return tracer.reply.ended[0]
    return None


def _mounted_paths(setup: Setup) -> Iterator[bytes]:
    """All that a node in an image can see of the host."""
    for root in setup.roots.values():
        for mounted in map(Path, root.mounts.values()):
            yield from map(bytes, (mounted, *mounted.rglob("*")))
