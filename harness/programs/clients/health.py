"""The process on the clients' machine that runs the nodes' health checks during start-up."""

import queue
import subprocess
import threading
import time
from collections.abc import Sequence

import msgspec

from harness.record.redaction.masking import cut
from harness.systems.system import Node
from paxos_impl.ipc.seq_queue import SeqQueue

POLL_S = 0.5
HEALTHY = "healthy"


def run_health_checks(channel: SeqQueue, checks: Sequence[tuple[Node, str | Sequence[str]]]) -> None:
    """Repeat each node's command until it succeeds. Sends {node: ``HEALTHY`` or why not} after every try."""
    results = queue.SimpleQueue[tuple[str, str]]()
    for node, command in checks:
        threading.Thread(target=_poll, args=(node, command, results), daemon=True).start()
    waiting = len(checks)
    while waiting:
        name, state = results.get()
        channel.put(msgspec.msgpack.encode({name: state}))
        if state == HEALTHY:
            waiting -= 1


def _poll(node: Node, command: str | Sequence[str], results: queue.SimpleQueue[tuple[str, str]]) -> None:
    state = ""
    while state != HEALTHY:
        time.sleep(POLL_S)
        state = _check(node, command)
        results.put((node.name, state))


def _check(node: Node, command: str | Sequence[str]) -> str:
    try:
        done = node.exec(command)
    except subprocess.TimeoutExpired:
        return "timed out"
    except OSError as error:
        return f"could not run: {error}"
    if done.returncode == 0:
        return HEALTHY
    last_line = (done.stdout + done.stderr).strip().rpartition("\n")[2]
    return f"exited with code {done.returncode} and printed {cut(last_line, 2000)!r}"
