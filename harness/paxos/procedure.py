"""The steps of a run that are specific to the built-in Paxos, whose nodes report how far they have applied the log."""

from typing import cast

from harness.paxos.backends.processes.backend import ProcessesBackend
from harness.paxos.system import make_parts
from harness.record.availability import READS
from harness.record.rows import UNPLANNED
from harness.runs.run import Run
from nemesis.backend_interface import Evidence
from nemesis.plan import Plan


class PaxosProcedure:
    """Implements ``harness.runs.run.Procedure``."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._backend = cast(ProcessesBackend, run.backend)

    @staticmethod
    def validate(plan: Plan) -> None:
        make_parts(plan)

    def start(self) -> None:
        """Watch for trigger events before the nodes start, so that a fault can hit the first election."""
        self._backend.watch(self._run.scheduler.watched_kinds)
        self._backend.start()

    def should_record(self, kind: str, names: tuple[str, ...], evidence: Evidence) -> bool:
        return kind != "load"  # no load marker: reports measure time from the first recorded row

    def should_end_early(self) -> bool:
        return False

    def verify(self) -> bool:
        """Reads under a lease succeed even if nothing can be decided, so wait until the log grows."""
        run = self._run
        before = max(self._backend.applied().values(), default=0)

        def decided() -> bool:
            spent = bool(run.plan.workload.operations) and run.nothing_in_flight()
            return spent or max(self._backend.applied().values(), default=0) > before

        writes = any(share for function, share in run.plan.workload.mix.items() if function not in READS)
        if writes and not run.wait_until(decided, run.plan.settle_ns):
            run.note("nothing_decided", (), {})
        return True

    def before_load_stops(self) -> None:
        """Do nothing: the power is cut only after the replicas have converged."""

    def converged(self) -> bool:
        return len(set(self._backend.applied().values())) == 1

    def read_back(self) -> None:
        """Cut the power of all nodes, wait until they have recovered the log, and read every key."""
        run = self._run
        backend = self._backend
        if not run.plan.final_power_cut:
            return
        run.phase = "power cut"
        everyone = list(range(len(run.names)))
        reached = max(backend.applied().values(), default=0)
        run.record("begin", UNPLANNED, "power", run.names, backend.power_cut(everyone, "lost", run.plan.seed))
        evidence = backend.restart(everyone)
        back = run.wait_until(lambda: min(backend.applied().values(), default=0) >= reached, run.plan.settle_ns)
        backend.send_to_clients("read_back")
        read = run.wait_until(run.nothing_in_flight, run.plan.settle_ns)
        run.record(
            "end",
            UNPLANNED,
            "power",
            run.names,
            evidence | {"reached_slot": reached, "all_back": back, "read_back": read},
        )

    def stop(self) -> None:
        """Always shut down cleanly, so that the nodes finish writing their events."""
        self._backend.stop_agents()
