"""Measures a real agent from inside. If the gate asks for costs, importing ``paxos_impl`` calls ``install``."""

import fcntl
import inspect
import json
import os
import re
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Any, NoReturn

from harness.paxos.meters import requests
from harness.paxos.meters.calls import SYSTEM, count_calls
from harness.paxos.meters.memory import kept_bytes
from harness.paxos.meters.work import work_done


def install() -> None:
    """Each agent that this process forks will write its costs to a file when it exits."""
    directory = Path(os.environ[requests.COSTS_VARIABLE])
    counts = count_syncs_and_sleeps()
    hosts = _remember_hosts()
    exit_now = os._exit

    def report_and_exit(status: int) -> NoReturn:
        try:
            if hosts:
                _report(directory / f"{os.getpid()}.json", hosts, counts)
        finally:
            exit_now(status)

    os._exit = report_and_exit


def count_syncs_and_sleeps() -> dict[str, Counter[str]]:
    syncs: Counter[str] = Counter()
    sleeps: Counter[str] = Counter()
    for name in ("fsync", "fdatasync", "sync"):
        count_calls(os, name, syncs)
    for name in ("write", "pwrite", "writev"):
        count_calls(os, name, syncs, _is_synchronous)
    count_calls(time, "sleep", sleeps)
    return {requests.SYNCS: syncs, requests.SLEEPS: sleeps}


def open_files() -> Counter[str]:
    """Count the open files by name, with numbers masked."""
    names: Counter[str] = Counter()
    for descriptor in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):  # that of the listing itself
            names[re.sub(r"\d+", "*", descriptor.readlink().name)] += 1
    return names


def _remember_hosts() -> list[object]:
    """The list gets the objects whose methods start a node. They reach all that the agent keeps."""
    from paxos_impl.node import Node  # noqa: PLC0415 (``paxos_impl`` imports this module)

    hosts: list[object] = []
    start = Node.start

    def remembering_start(*arguments: Any) -> None:
        callers = [caller.frame for caller in inspect.stack(context=0) if caller.filename.startswith(SYSTEM)]
        hosts.extend(frame.f_locals.get("self") for frame in callers)
        start(*arguments)

    Node.start = remembering_start  # type: ignore[method-assign, assignment]
    return hosts


def _report(file: Path, hosts: list[object], counts: dict[str, Counter[str]]) -> None:
    costs = {
        requests.WORK: work_done(),
        requests.MEMORY: kept_bytes(hosts),
        requests.OPEN_FILES: open_files(),
    }
    file.write_text(json.dumps(costs | counts))


def _is_synchronous(_written: int, descriptor: int, *_: object) -> int:
    return int(bool(fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_DSYNC))
