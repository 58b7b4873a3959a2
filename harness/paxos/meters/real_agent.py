"""Measures a real agent from inside. In the gate's checkouts, importing ``paxos_impl`` calls ``install``."""

import fcntl
import gc
import json
import os
import time
from collections import Counter
from pathlib import Path
from typing import NoReturn

from harness.paxos.meters import requests
from harness.paxos.meters.calls import count_calls
from harness.paxos.meters.memory import kept_bytes
from harness.paxos.meters.work import work_done


def install() -> None:
    """If the gate asks for costs, each agent that this process forks writes them to a file when it exits."""
    if requests.COSTS_VARIABLE not in os.environ:
        return
    directory = Path(os.environ[requests.COSTS_VARIABLE])
    syncs: Counter[str] = Counter()
    sleeps: Counter[str] = Counter()
    for name in ("fsync", "fdatasync", "sync"):
        count_calls(os, name, syncs)
    for name in ("write", "pwrite", "writev"):
        count_calls(os, name, syncs, _is_synchronous)
    count_calls(time, "sleep", sleeps)
    exit_now = os._exit

    def report_and_exit(status: int) -> NoReturn:
        try:
            _report(directory / f"{os.getpid()}.json", {requests.SYNCS: syncs, requests.SLEEPS: sleeps})
        finally:
            exit_now(status)

    os._exit = report_and_exit


def _report(file: Path, counts: dict[str, Counter[str]]) -> None:
    # An agent's objects refer to each other, so they outlive its main function.
    objects = [one for one in gc.get_objects() if str(type(one).__module__).startswith("paxos_impl")]
    if not any(type(one).__name__ == "Node" for one in objects):
        return
    costs = {
        requests.WORK: work_done(),
        requests.MEMORY: kept_bytes(one for one in objects if hasattr(one, "__dict__")),
        requests.OPEN_FILES: {"": len(list(Path("/proc/self/fd").iterdir()))},
    }
    file.write_text(json.dumps(costs | counts))


def _is_synchronous(_written: int, descriptor: int, *_: object) -> int:
    return int(bool(fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_DSYNC))
