"""The main function of the process of one agent (a node of the built-in Paxos). The launcher forks this process."""

import gc
from pathlib import Path

from harness.paxos.backends.real.recorder import AgentRecorder
from harness.paxos.system import agent_specs, make_config, make_parts
from nemesis.draws import stream
from nemesis.plan import Plan
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.process.host import Host
from paxos_impl.process.mailbox import Mailbox
from paxos_impl.process.panel import PANEL_BYTES, Panel

_NEVER = 2**31 - 1


def panel_of(memory: memoryview, agent: int) -> Panel:
    return Panel(memory[agent * PANEL_BYTES : (agent + 1) * PANEL_BYTES])


def log_path(plan: Plan, directory: Path, agent: int, incarnation: int) -> Path:
    return directory / "logs" / f"{agent_specs(plan)[agent].name}.{incarnation}.log"


def client_log(directory: Path, address: int) -> Path:
    return directory / "logs" / f"client{address}.log"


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
    """Run the agent and return its exit code.

    With ``founded``, an empty disk means data loss rather than a new node.
    """
    # Collect only young objects. State and log have no cycles, and scanning them is slow.
    gc.set_threshold(5000, _NEVER, _NEVER)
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
