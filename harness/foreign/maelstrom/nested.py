"""Runs a real-time backend as a whole inside virtual time.

Its run loop, its nodes and its clients are all traced processes.

This makes the backend deterministic. It works for backends without disks or namespaces, such as the Maelstrom backend.
"""

import pickle
import queue
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.backends.contract import BackendError
from harness.backends.probe.abilities import require_virtual_time
from harness.backends.registry import BACKENDS
from harness.host.temporary import TemporaryDirectory, keep_temporary_directories_in
from harness.programs.virtual.fingerprint import file_hashes
from harness.programs.virtual.messages import BOOT_NS, Descriptor, Setup
from harness.programs.virtual.nodes import inherited_environment
from harness.programs.virtual.tracer_handle import Tracer
from harness.record import assertions
from harness.record.rows import RowWriter
from harness.record.store import write_plan
from harness.runs.run import Run
from harness.stored.plans import load_plan
from harness.system_kind import kind_for
from harness.systems.loading.from_plan import system_used
from harness.systems.programs import search_path
from nemesis.plan import SECOND, Plan, decode_plan, encode_plan
from paxos_impl.ipc.seq_queue import SeqQueue

PRELOADED = (
    __name__,
    "harness.programs.black_box",
    "harness.foreign.maelstrom.backend.host",
    "harness.foreign.maelstrom.kind",
)
"""Modules that are imported before tracing begins."""
SHORT_PARENT = Path("/tmp")
"""The run's sockets need short paths, whose length must be the same in every replay."""


class NestedOutcome(NamedTuple):
    errors: tuple[str, ...]
    """The failures of the harness."""
    facts: dict[str, Any]
    """For env.json."""


def run_nested(plan: Plan, backend: str, directory: Path, adaptive: bool) -> NestedOutcome:
    """Run the plan, and record it in ``directory``. Raises UserError if the system cannot be run."""
    require_virtual_time(maelstrom=True)
    # The adaptive scheduler's own system calls would break replay, so a trial run settles the plan,
    # and a second is recorded.
    if adaptive:
        with TemporaryDirectory(directory) as trial:
            write_plan(trial, plan)
            _run_once(plan, backend, trial, adaptive=True)
            plan = load_plan(trial / "plan.json")
        write_plan(directory, plan)
    return _run_once(plan, backend, directory, adaptive=False)


def _run_once(plan: Plan, backend: str, directory: Path, adaptive: bool) -> NestedOutcome:
    """Start ``_run_traced`` as a helper process of a tracer that has no nodes, and advance time until it exits."""
    directory = directory.resolve()
    for name in ("logs", assertions.FOLDER):
        (directory / name).mkdir(exist_ok=True)
    environment = inherited_environment() | {"PATH": search_path()}
    our_end, helpers_end = SeqQueue.pair()
    tracer = Tracer((*PRELOADED, BACKENDS[backend].load().__module__))
    temporary = TemporaryDirectory(SHORT_PARENT)
    try:
        setup = Setup(
            plan.seed,
            str(directory),
            str(Path.cwd()),
            nodes=(),
            log_events={},
            environment=environment,
            trace=(),
            nested_nodes=plan.cluster.nodes,
        )
        limited = replace(setup.virtual, processor_s=plan.virtual.processor_s)
        tracer.begin(setup._replace(virtual=limited))
        call = pickle.dumps((_run_traced, (encode_plan(plan), backend, str(directory), temporary.path, adaptive)))
        tracer.simulation.start_helper("harness", call, Descriptor(helpers_end.fileno()))
        while not any(ended.first for ended in tracer.reply.ended):
            tracer.simulation.run(tracer.reply.now_ns + SECOND, frozenset())
        facts = tracer.simulation.finish(str(directory / "data"))
        errors, refusal = pickle.loads(our_end.get(block=False))
    except queue.Empty:
        raise BackendError(f"the run has ended without a result; see {directory / 'logs' / 'harness.log'}") from None
    finally:
        tracer.close()
        temporary.remove()
        our_end.close()
        helpers_end.close()
    if refusal is not None:
        raise refusal
    programs = file_hashes([*facts["programs"], *system_used(plan).arguments])
    virtual_s = round((tracer.reply.now_ns - BOOT_NS) / 1e9, 3)
    return NestedOutcome(errors, facts | {"programs": programs, "virtual_s": virtual_s})


def _run_traced(
    connection: SeqQueue, plan_text: bytes, backend: str, path: str, temporary: Path, adaptive: bool
) -> None:
    """The helper process: an ordinary ``Run``, whose errors are sent back through ``connection``."""
    keep_temporary_directories_in(temporary)
    plan, directory = decode_plan(plan_text), Path(path)
    faults = RowWriter(directory / "faults" / "nemesis.rows")
    procedure = kind_for(plan).procedure()
    run = Run(
        plan, BACKENDS[backend], procedure, directory, directory / "data", faults, progress=None, adaptive=adaptive
    )
    run.execute()
    faults.close()
    connection.put(pickle.dumps((tuple(run.errors), run.refusal)))
