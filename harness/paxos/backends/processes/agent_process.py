"""Prepares the process of one agent (a node of the built-in Paxos) for a run, with its record and its observed disk."""

from collections.abc import Callable
from pathlib import Path

from harness.paxos.backends.processes.agent_monitor import AgentMonitor
from harness.paxos.backends.processes.ledger import SyncLedger
from harness.paxos.backends.processes.observed_disk import ObservedDisk
from harness.paxos.backends.processes.panel import PANEL_BYTES, Panel
from harness.paxos.backends.processes.recorder import AgentRecorder
from harness.paxos.backends.processes.trial_recovery import TrialRecoveries
from harness.paxos.system import agent_specs, make_config, make_parts
from nemesis.draws import stream
from nemesis.plan import Plan
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.process.agent_process import AgentProcess, collect_only_young_objects
from paxos_impl.process.mailbox import Mailbox


def panel_of(memory: memoryview, agent: int) -> Panel:
    return Panel(memory[agent * PANEL_BYTES : (agent + 1) * PANEL_BYTES])


def log_path(plan: Plan, directory: Path, agent: int, incarnation: int) -> Path:
    return directory / "logs" / f"{agent_specs(plan)[agent].name}.{incarnation}.log"


def client_log(directory: Path, address: int) -> Path:
    return directory / "logs" / f"client{address}.log"


def make_agent_process(
    plan: Plan,
    directory: Path,
    data_directory: Path,
    queue: SeqQueue,
    memory: memoryview,
    agent: int,
    incarnation: int,
    *,
    founded: bool = False,
    enter: Callable[[], None] = lambda: None,
) -> AgentProcess:
    """Return the agent's process, not yet started. ``enter`` runs first in it.

    With ``founded``, an empty disk means data loss rather than a new node.
    """
    name = agent_specs(plan)[agent].name
    parts = make_parts(plan)
    ledger = SyncLedger(data_directory / name)

    def prepare(mailbox: Mailbox) -> AgentMonitor:
        enter()
        collect_only_young_objects()
        panel = panel_of(memory, agent)
        trials = TrialRecoveries(ledger, parts.log)

        def on_append() -> None:
            monitor.on_append()

        def on_wait(began_ns: int, size_bytes: int) -> None:
            recorder.note_disk_wait(began_ns, size_bytes)

        ObservedDisk(ledger, panel, on_append, trials.on_name_change, on_wait).install()
        recorder = AgentRecorder(directory, name, incarnation)
        monitor = AgentMonitor(mailbox, panel, recorder, trials)
        return monitor

    config = make_config(plan, agent, founded=founded)
    draw = stream(f"{plan.seed}/agent/{name}/{incarnation}")
    return AgentProcess(config, incarnation, ledger.directory, queue, prepare, parts, draw)
