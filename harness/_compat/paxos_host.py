"""The released ways to run an agent of the built-in Paxos in the caller's process, with self-reported durability."""

from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from harness._compat.self_reporting_files import RealFiles
from harness.paxos.backends.processes.agent_monitor import AgentMonitor, Recorder
from harness.paxos.backends.processes.agent_process import panel_of
from harness.paxos.backends.processes.panel import Panel
from harness.paxos.backends.processes.recorder import AgentRecorder
from harness.paxos.system import agent_specs, make_config, make_parts
from nemesis.draws import stream
from nemesis.plan import Plan
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.node import Node
from paxos_impl.parts import CORRECT, Parts
from paxos_impl.process.agent_process import collect_only_young_objects
from paxos_impl.process.host import EventLoop
from paxos_impl.process.mailbox import Mailbox
from paxos_impl.process.network import QueueNetwork
from paxos_impl.runtime.config import Config


class Host:
    def __init__(
        self,
        config: Config,
        mailbox: Mailbox,
        directory: Path,
        panel: Panel,
        recorder: Recorder,
        draw: Callable[[], float],
        parts: Parts = CORRECT,
    ) -> None:
        self.mailbox = mailbox
        self.panel = panel
        self.recorder = recorder
        self._monitor = AgentMonitor(mailbox, panel, recorder)
        self.files = RealFiles(directory, panel, on_append=self._monitor.on_append)
        self.node = Node(config, mailbox.incarnation, self.files, draw, self._monitor.trace, parts)

    def run(self) -> int:
        with closing(self.files):
            network = QueueNetwork(self.mailbox, self._monitor.on_unreadable)
            return EventLoop(self.node, network, self._monitor).run()


def run_agent(
    plan: Plan,
    directory: Path,
    data_directory: Path,
    queue: SeqQueue,
    memory: memoryview,
    agent: int,
    incarnation: int,
    *,
    founded: bool = False,
) -> int:
    collect_only_young_objects()
    name = agent_specs(plan)[agent].name
    host = Host(
        make_config(plan, agent, founded=founded),
        Mailbox(queue, agent, incarnation),
        data_directory / name,
        panel_of(memory, agent),
        AgentRecorder(directory, name, incarnation),
        stream(f"{plan.seed}/agent/{name}/{incarnation}"),
        make_parts(plan),
    )
    return host.run()
