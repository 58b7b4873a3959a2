"""The observations of all machines, in the order in which they are made."""

import os
from collections.abc import Mapping
from pathlib import Path

from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.observing.previews import Previews
from harness.programs.virtual.observing.stops import Stops
from harness.programs.virtual.observing.values import Hit, ValueFinder
from harness.record.observations import Observation, ObservationWriter, Secrets, Watch

PREVIEW_BYTES = 256
BEFORE_VALUE_BYTES = 160


class ObservationLog:
    def __init__(self, directory: Path, watch: Watch, scheduler: Scheduler, previews: Previews, stops: Stops) -> None:
        self.directory = directory
        self.watch = watch
        self.finder = ValueFinder(watch.values)
        self.stops = stops
        self._scheduler = scheduler
        self.previews = previews
        self._writer = ObservationWriter(directory)
        self._count = 0
        previews.on_secrets = self.add_secrets
        if watch.until_ns is not None:
            scheduler.at(watch.until_ns, stops.end_replay)

    def add_secrets(self, secrets: Mapping[str, str]) -> None:
        self._writer.write(Secrets({os.fsencode(value): os.fsencode(name) for value, name in secrets.items()}))

    def add(self, node: str, observation: Observation, thread: Thread | None = None) -> int:
        """``thread``: the one that is inside the observed call. Returns the observation's number."""
        self._count += 1
        observation.number = self._count
        observation.time_ns = self._scheduler.now
        observation.node = node
        observation.has_stack = thread is not None and thread.machine.is_node
        self._writer.write(observation)
        if thread is not None:
            self.stops.at(self._count, [thread])
        return self._count

    def preview(self, data: bytes, hits: list[Hit], before: bytes = b"", after: bytes = b"") -> bytes:
        """The beginning of the data, or the part around a followed value that lies further on.

        ``before`` and ``after`` are its neighbours in a file or a stream, with which it may share a secret.
        """
        start = 0
        if hits and hits[0].end > PREVIEW_BYTES:
            start = max(0, hits[0].start - BEFORE_VALUE_BYTES)
        end = min(len(data), start + PREVIEW_BYTES)
        return self.previews.of_data(before + data + after, len(before) + start, len(before) + end)


def values_of(hits: list[Hit]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(hit.value for hit in hits))
