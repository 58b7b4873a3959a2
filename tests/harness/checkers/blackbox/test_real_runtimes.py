"""What Python really prints when a thread, task or child process dies is a crash, whatever the program has named it."""

import subprocess
import sys

import pytest

from harness.checkers.blackbox.runtime_errors import starts_report
from tests.harness.checkers.blackbox.recordings import Run

PROGRAM = """
import asyncio, logging, multiprocessing, threading

def work():
    {body}

async def task():
    work()

async def forget(name):
    asyncio.create_task(task(), name=name)
    await asyncio.sleep(0)

def run(unit):
    unit.start()
    unit.join()

if __name__ == "__main__":
    name = {name!r}
    {start}
"""
STARTS = {
    "thread": "run(threading.Thread(target=work, name=name))",
    "task": "asyncio.run(forget(name))",
    "fork": "run(multiprocessing.get_context('fork').Process(target=work, name=name))",
    "spawn": "run(multiprocessing.get_context('spawn').Process(target=work, name=name))",
}
HANDLED = "try: {}[1]\n    except KeyError: logging.exception('Process %s:', 'request')"


def output_of(tmp_path, start, name, body):
    program = tmp_path / "program.py"
    program.write_text(PROGRAM.format(start=STARTS[start], name=name, body=body))
    return subprocess.run([sys.executable, "-S", program], capture_output=True, text=True, check=True).stderr


def rules_for(tmp_path, output):
    run = Run(tmp_path / "run")
    run.log(3, "n1", output)
    return run.rules("crashes")


@pytest.mark.sampled
@pytest.mark.parametrize("name", [None, "acceptor 3: 'é'"])
@pytest.mark.parametrize("start", STARTS)
def test_programming_error_is_a_panic_under_any_name(tmp_path, start, name):
    output = output_of(tmp_path, start, name, "{}[1]")
    assert rules_for(tmp_path, output) == ["crash/panic"]
    assert starts_report(output.splitlines()[0])


@pytest.mark.sampled
@pytest.mark.parametrize("body", [HANDLED, "raise ConnectionResetError"], ids=["handled", "lost connection"])
def test_other_tracebacks_of_a_child_process_are_no_panic(tmp_path, body):
    output = output_of(tmp_path, "fork", "A1", body)
    assert "Traceback" in output
    assert rules_for(tmp_path, output) == []
