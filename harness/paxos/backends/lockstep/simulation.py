"""The harness's side of lockstep: the simulator, with ``RemoteNode`` instead of ``Node``.

An *agent* is one Paxos server over all its restarts, and a ``Node`` is the protocol code of one incarnation. Here each
``Node`` runs in a forked process (``agent.py``). ``RemoteNode`` sends it the simulator's calls as requests, and replays
the *effects* in its answers: file changes go to the disk model (``disk.py``), and trace events to the checks.

Time, the network and SIGSTOP are not real: a paused agent simply gets no requests.
"""

import os
import signal
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from random import Random
from typing import Any

from harness.backends.memory import memory_directory
from harness.backends.probe.abilities import require_linux
from harness.errors import HarnessFault, UserError
from harness.paxos.backends.lockstep.agent import run_in_child
from harness.paxos.backends.lockstep.disk import LockstepDisk
from harness.paxos.backends.lockstep.messages import Answer, Effect, FileChange, Request, Traced, decode_answer, encode
from harness.paxos.backends.rot import NOTHING
from harness.paxos.backends.simulated.network import Sender
from harness.paxos.backends.simulated.process import MakeTrace, SimulatedProcess
from harness.paxos.backends.simulated.simulation import SimulatedRun, Simulation
from harness.paxos.system import AgentSpec
from nemesis.backend_interface import Evidence
from nemesis.plan import Plan
from paxos_impl.ipc.forking import forking
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.messages import AnyMessage
from paxos_impl.parts import CORRECT, Parts
from paxos_impl.runtime.agent import ProtocolViolation
from paxos_impl.runtime.config import Config
from paxos_impl.runtime.context import Trace
from paxos_impl.storage.log import LogCorrupted, StorageFault

_TIME_UNUSED = 0
"""The ``now_ns`` of requests for which the agent does not read its clock."""


# The simulator reads three parts of a ``Node`` directly. These copies hold what the process last reported about them.


@dataclass
class _AgentCopy:
    applied: int = 0

    def applied_slot(self) -> int:
        return self.applied


@dataclass
class _LogCopy:
    wants_sync: bool = False


@dataclass
class _GateCopy:
    outbox: list[tuple[int, AnyMessage]] = field(default_factory=list)
    """The (target, message) pairs that are ready to be sent."""


class RemoteNode:
    """A node in its own process, with the part of ``paxos_impl.node.Node``'s interface that the simulator uses."""

    def __init__(self, process: LockstepProcess, incarnation: int) -> None:
        self.process = process
        self.trace = process.make_trace(process, incarnation)
        self.agent = _AgentCopy()
        self.log = _LogCopy()
        self.gate = _GateCopy()
        self.timers: dict[str, int] = {}
        """Deadlines by name. The simulator needs only the earliest, so that is the only entry."""

    def start(self, now_ns: int) -> None:
        self._request(Request("start", now_ns))

    def handle(self, batch: Sequence[tuple[Sender, AnyMessage]], now_ns: int) -> None:
        self._request(Request("handle", now_ns, batch=batch))

    def wake(self, now_ns: int) -> None:
        self._request(Request("wake", now_ns))

    def finish(self) -> None:
        """Nothing to do: each request finishes its own batch."""

    def take_outbox(self) -> list[tuple[int, AnyMessage]]:
        outbox = self.gate.outbox
        self.gate.outbox = []
        return outbox

    def begin_sync(self) -> None:
        self._request(Request("begin_sync", _TIME_UNUSED))

    def end_sync(self, now_ns: int) -> None:
        self._request(Request("end_sync", now_ns))

    def fail_sync(self, error: OSError) -> None:
        self._request(Request("fail_sync", _TIME_UNUSED))

    def stop(self, now_ns: int) -> None:
        self._request(Request("stop", now_ns))

    def deadline_ns(self) -> int | None:
        return self.timers.get("earliest")

    def applied_slot(self) -> int:
        return self.agent.applied

    def _request(self, request: Request) -> None:
        """Send a request and apply its effects as they are reported.

        The process pauses at each event that a trigger waits for. If the fault kills it there, ``apply_effects`` raises
        ``Died``.
        """
        answer = self.process.ask(request)
        self.apply_effects(answer)
        while not answer.done:
            answer = self.process.ask(Request("go_on", _TIME_UNUSED))
            self.apply_effects(answer)
        self.timers = {} if answer.deadline_ns is None else {"earliest": answer.deadline_ns}
        self.log.wants_sync = answer.wants_sync
        self.agent.applied = answer.applied
        self.gate.outbox.extend(answer.outbox)
        if answer.error is not None:
            raise _rebuild_exception(*answer.error)

    def apply_effects(self, answer: Answer) -> None:
        process = self.process
        for effect in answer.effects:
            if isinstance(effect, FileChange):
                process.lockstep_disk.apply(effect)
            else:
                self.trace(effect.kind, effect.ballot, effect.slot, effect.value, effect.extra)


class LockstepProcess(SimulatedProcess):
    """One agent over all its incarnations, each of which is a real process."""

    def __init__(
        self,
        spec: AgentSpec,
        config: Config,
        parts: Parts,
        seed: int,
        make_trace: MakeTrace,
        directory: Path,
        lockstep: LockstepSimulation,
    ) -> None:
        super().__init__(spec, config, parts, seed, make_trace)
        self.lockstep_disk = LockstepDisk(directory / spec.name)
        self.disk = self.lockstep_disk  # one disk; the base class knows it only as a ``SimulatedDisk``
        self.lockstep = lockstep
        self.link: SeqQueue | None = None
        self.pid = 0

    def begin_incarnation(self) -> Any:
        """Fork the process, and replace the base class's ``Node`` by a ``RemoteNode``."""
        super().begin_incarnation()
        self.lockstep_disk.compare()
        near, far = SeqQueue.pair()
        # The child inherits the harness's ends of all queues, and must close them.
        others = [near, *(other.link for other in self.lockstep.lockstep_processes() if other.link is not None)]
        draw = Random(f"{self.seed}/agent/{self.id}/{self.incarnation}").random
        parent = os.getpid()
        with forking():
            self.pid = os.fork()
        if self.pid == 0:
            run_in_child(
                parent, self.config, self.incarnation, self.parts, draw, self.lockstep_disk.directory, far, others
            )
        far.close()
        self.link = near
        self.lockstep.forks += 1
        node: Any = RemoteNode(self, self.incarnation)
        self.node = node
        return node

    def die(self) -> None:
        self.kill()
        super().die()

    def kill(self) -> None:
        """SIGKILL the real process, if there is one."""
        if self.pid:
            os.kill(self.pid, signal.SIGKILL)
            os.waitpid(self.pid, 0)
            self.pid = 0
        if self.link is not None:
            self.link.close()
            self.link = None

    def damage(self, part: str, seed: str) -> Evidence:
        traced = [effect for effect in self._memory_request("rot", [part, seed]) if isinstance(effect, Traced)]
        return dict(traced[0].extra) if traced else NOTHING

    def report_rot(self, found: Evidence) -> None:
        self._memory_request("look", found)

    def _memory_request(self, what: str, rot: Any) -> list[Effect]:
        """Ask the process to corrupt its memory, or to check an earlier corruption.

        Safe mid-request; touches no files.
        """
        answer = self.ask(Request(what, _TIME_UNUSED, rot=rot))
        node: Any = self.node
        node.apply_effects(answer)
        return answer.effects

    def ask(self, order: Request) -> Answer:
        """Add the watched events and the disk's condition to the request, send it, and wait for the answer."""
        assert self.link is not None
        order.watched = tuple(sorted(self.lockstep.watched_kinds))
        order.full = self.disk.full
        try:
            self.link.put(encode(order))
            return decode_answer(self.link.get())
        except (EOFError, OSError) as error:
            if self.parts is not CORRECT:
                raise self._ended_by_itself() from error
            raise HarnessFault(f"the process of {self.name} exited although it was not killed") from error

    def _ended_by_itself(self) -> Exception:
        """Handle an unexpected exit (perhaps due to a planted bug).

        Undo unreported file changes, and return the exception.
        """
        os.kill(self.pid, signal.SIGKILL)  # in case it has only closed the connection
        status = os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOWAIT)
        assert status is not None
        self.kill()
        self.lockstep_disk.write_through()
        how = "exit code" if status.si_code == os.CLD_EXITED else "signal"
        return _rebuild_exception("exit", f"its process exited unexpectedly, {how} {status.si_status}")


class LockstepSimulation:
    """A simulation whose agents are real processes. Their logs are in ``directory``."""

    def __init__(self, plan: Plan, directory: Path, **options: Any) -> None:
        if plan.steps:
            raise UserError("steps: only the simulator runs them; replay this plan there")
        if plan.costs is not None:
            raise UserError(
                "costs: only the simulator supports them; replay this plan there, or remove them to use lockstep"
            )
        self.plan = plan
        self.directory = directory
        self.forks = 0
        self.simulation = Simulation(plan, make_process=self.make_process, **options)

    def make_process(self, spec: AgentSpec, config: Config, parts: Parts) -> SimulatedProcess:
        return LockstepProcess(spec, config, parts, self.plan.seed, self._make_trace, self.directory, self)

    def _make_trace(self, process: SimulatedProcess, incarnation: int) -> Trace:
        return self.simulation.cluster.make_trace(process, incarnation)

    def lockstep_processes(self) -> list[LockstepProcess]:
        return [process for process in self.simulation.processes if isinstance(process, LockstepProcess)]

    @property
    def watched_kinds(self) -> frozenset[str]:
        return self.simulation.cluster.watched

    def run(self) -> SimulatedRun:
        try:
            return self.simulation.run()
        finally:
            for process in self.lockstep_processes():
                process.kill()


def run_in_lockstep(plan: Plan, **options: Any) -> SimulatedRun:
    """Run a plan on real processes, stepped by the simulator. The options are those of ``Simulation``."""
    require_linux()
    with memory_directory() as directory:
        return LockstepSimulation(plan, directory, **options).run()


def _rebuild_exception(name: str, text: str) -> Exception:
    """Recreate an agent's exception. An unknown type gets a class of that name, which the rule ``crash/NAME`` uses."""
    known = {kind.__name__: kind for kind in (ProtocolViolation, LogCorrupted, StorageFault)}
    error: Exception = (known.get(name) or type(name, (Exception,), {}))(text)
    return error
