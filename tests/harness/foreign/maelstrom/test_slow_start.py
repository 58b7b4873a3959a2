"""A node that starts slowly is waited for, and one that does nothing is not."""

import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from harness.foreign.maelstrom.backend import silence
from harness.foreign.maelstrom.backend.backend import MaelstromBackend
from harness.foreign.maelstrom.backend.host import Host
from harness.host.procfs import is_busy
from harness.systems.bundled.maelstrom import Maelstrom
from nemesis.plan import Cluster, Plan, SystemUsed
from tests.processes import wait_until

SLEEPS = "print('here', flush=True); input()"
WORKS = "print('here', flush=True)\nwhile True: pass"
ANOTHER_THREAD_WORKS = f"""
import _thread, sys
sys.setswitchinterval(1000)  # the second thread starts only when the first one blocks, and keeps the interpreter lock
lock = _thread.allocate_lock()
lock.acquire()
_thread.start_new_thread(exec, ({WORKS!r}, {{}}))
lock.acquire()
"""

SLOW_NODE = """
import json, sys, time
while time.process_time() < 0.5: pass
for line in sys.stdin:
    asked = json.loads(line)
    body = {"type": "init_ok", "in_reply_to": asked["body"]["msg_id"]}
    print(json.dumps({"src": asked["dest"], "dest": asked["src"], "body": body}), flush=True)
"""


@pytest.mark.parametrize(("program", "works"), [(SLEEPS, False), (WORKS, True), (ANOTHER_THREAD_WORKS, True)])
def test_starting_node_is_detected_as_busy_if_any_of_its_threads_is_running(program: str, works: bool) -> None:
    """As in a JVM, whose first thread only waits for another."""
    command = [sys.executable, "-c", program]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as running:
        assert running.stdout is not None
        running.stdout.readline()
        try:
            wait_until(lambda: is_busy(running.pid) == works, f"is_busy() returned {works}")
        finally:
            running.kill()


def test_process_that_exits_just_before_its_threads_are_listed_is_not_busy(monkeypatch):
    with subprocess.Popen(["sleep", "60"]) as helper:

        def after_exit(list_directory):
            def listing(path):
                helper.kill()
                helper.wait()
                return list_directory(path)

            return listing

        with monkeypatch.context() as patch:
            patch.setattr(os, "scandir", after_exit(os.scandir))
            patch.setattr(os, "listdir", after_exit(os.listdir))
            assert not is_busy(helper.pid)
        assert helper.returncode is not None


def test_messages_to_a_node_are_held_until_it_has_read_init() -> None:
    """Their messages would overtake the name of the node where threads handle them."""
    host = object.__new__(Host)
    program: Any = SimpleNamespace(number=0, held=[], has_read=lambda: False)
    host.nodes = {0: program}
    planned: list[Any] = []
    host._loop = SimpleNamespace(schedule=lambda time_ns, act, *arguments: planned.append(act))
    host._await_reading(program)
    program.has_read = lambda: True
    host._await_reading(program)
    assert planned == [host._await_reading, host._deliver_held]
    program.held = None
    host._await_reading(program)
    assert len(planned) == 2


@pytest.mark.slow
def test_fault_ends_when_the_node_is_ready_again(tmp_path: Path) -> None:
    """Else who starts slowly would be judged while it still does."""
    program = tmp_path / "node.py"
    program.write_text(SLOW_NODE)
    arguments = ("echo", sys.executable, str(program))
    plan = Plan(cluster=Cluster("maelstrom", 2), system=SystemUsed("maelstrom", arguments))
    backend = MaelstromBackend(plan, Maelstrom(arguments), tmp_path, tmp_path, lambda *_: None)
    try:
        backend.start()
        backend.kill([0])
        backend.heal_everything()
        assert set(backend.clients.nodes.values()) == {"ready"}
    finally:
        backend.close()


def test_program_that_flushes_gets_no_advice_to_flush(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Not even if the harness is so slow that it finds the program idle before it has seen the reply."""
    monkeypatch.chdir(tmp_path)
    os.mkfifo("polled")
    os.mkfifo("replied")

    def late_poll(*_: object) -> bool:
        Path("polled").write_text("\n")
        Path("replied").read_text()
        return True

    monkeypatch.setattr(silence.IdleDetector, "poll", late_poll)
    script = "read line; read line < polled; echo init_ok; echo > replied; read line"
    assert silence.why_silent(["sh", "-c", script], b"init\n") == ""
