"""Programs that poll without sleeping answer promptly, need few calls, and replay exactly."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

BUSY = Path(__file__).parents[1] / "programs" / "busy"
CLIENT = """
import socket, time
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.settimeout(1)
time.sleep(1)
for _ in range(10):
    began = time.time()
    sock.sendto(b"!", ("10.77.0.1", 7000))
    sock.recv(9)
    print(1000 * (time.time() - began))
    time.sleep(0.1)
"""
COMPILERS = {"c": "gcc", "go": "go", "java": "javac"}
AT_ONCE_MS = 3
INTERPRETER_LOCK_MS = 10
NAPS_MS = 45
slow, nightly = pytest.mark.slow, pytest.mark.nightly


def command_for(language, directory):
    if language == "python":
        return sys.executable, "-S", str(BUSY / "echo.py")
    if not shutil.which(COMPILERS[language]):
        pytest.skip(f"needs {COMPILERS[language]}")
    arguments = {
        "c": ("-O1", "-pthread", "-o", "echo", BUSY / "echo.c"),
        "go": ("build", "-o", "echo", BUSY / "echo.go"),
        "java": ("-d", ".", BUSY / "Echo.java"),
    }
    environment = os.environ | {"CGO_ENABLED": "0"}
    subprocess.run([COMPILERS[language], *arguments[language]], cwd=directory, env=environment, check=True)
    if language == "java":
        return shutil.which("java"), "-Xbatch", "-cp", str(directory), "Echo"
    return (str(directory / "echo"),)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("language", "loop", "latency_ms"),
    [
        ("python", "recv", AT_ONCE_MS),
        ("python", "writable_epoll", AT_ONCE_MS),
        pytest.param("python", "writable_select", AT_ONCE_MS, marks=slow),
        pytest.param("python", "get_nowait", AT_ONCE_MS, marks=slow),
        pytest.param("python", "flag", INTERPRETER_LOCK_MS, marks=slow),
        pytest.param("python", "empty", INTERPRETER_LOCK_MS, marks=slow),
        pytest.param("c", "epoll", NAPS_MS, marks=slow),
        *(
            pytest.param(language, loop, latency_ms, marks=nightly)
            for language, loops, latency_ms in (
                ("python", "two_pollers select_zero shared_flag sleep_zero idle_process", AT_ONCE_MS),
                ("python", "writable_poll closed_peer empty_sends", AT_ONCE_MS),
                ("python", "event clock idle_thread", INTERPRETER_LOCK_MS),
                ("python", "epoll_zero qsize", NAPS_MS),
                ("c", "flag yield", AT_ONCE_MS),
                ("go", "select gosched eof", NAPS_MS),
                ("java", "flag recv", NAPS_MS),
            )
            for loop in loops.split()
        ),
    ],
)
def test_server_that_never_sleeps(new_cluster, tmp_path, language, loop, latency_ms):
    command = command_for(language, tmp_path)
    digests = set()
    for _ in range(2):
        cluster = new_cluster(busy_waits=True, typical_speeds=True, processor_s=20)
        cluster.start_command(0, (*command, loop))
        cluster.start_command(1, (sys.executable, "-S", "-c", CLIENT))
        assert max(map(float, cluster.finish(1))) < latency_ms  # of virtual time
        facts = cluster.simulation.finish("")
        assert facts["calls"] < 10_000  # without naps, a loop around one call makes 300,000
        digests.add(facts["digest"])
    assert len(digests) == 1


@slow
def test_computing_thread_takes_no_naps(new_cluster):
    timed = ("began = time.time()", "for number in range(5_000_000, 0, -1): pass", "print(time.time() - began)")
    assert float(new_cluster(busy_waits=True).run(0, "execute", *timed)[0]) < 0.0001  # of virtual time
