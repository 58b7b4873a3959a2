"""The step of a run that compares the nodes' state digests, for systems that define ``digest``."""

from __future__ import annotations

import queue
from collections.abc import Callable
from typing import Any, Protocol, cast

import msgspec

from harness.backends.contract import BackendError, BlackBoxBackend
from harness.backends.with_load import Helper
from harness.clients.digests import ANSWER_S
from harness.clients.processes import report_digests
from harness.runs.run import Run
from harness.systems.declared import declared_by
from nemesis.plan import SECOND, encode_plan

HELPER_START_S = 30


class _RunsHelpers(BlackBoxBackend, Protocol):
    def run_in_clients_box(self, function: Callable[..., object], *arguments: object) -> Helper: ...


def note_digests(run: Run) -> None:
    """Record the digests once they agree or the time to recover is over."""
    backend = cast(_RunsHelpers, run.backend)
    system = backend.system
    if not declared_by(system).digest:
        return
    helper = backend.run_in_clients_box(report_digests, encode_plan(run.plan), backend.cluster)
    longest_s = system.recovery_s + system.quiet_s + ANSWER_S + HELPER_START_S
    run.until(lambda: not helper.alive(), int(longest_s * SECOND))
    try:
        evidence: dict[str, Any] = msgspec.msgpack.decode(helper.queue.get(block=False))
    except (queue.Empty, EOFError):
        raise BackendError(f"the process that calls digest() gave no answer; see {run.directory / 'logs'}") from None
    run.note("digests", run.names, evidence)
