"""Runs shell scripts in a small image, on a backend that the test drives without a workload."""

import pickle
import re
import shutil
import subprocess
from functools import cache
from pathlib import Path

import pytest

from harness.backends.probe.abilities import why_no_boxes, why_no_virtual_time
from harness.backends.registry import BACKENDS
from harness.runs.plan_file import complete_plan
from harness.runs.system_plan import PlanOptions
from tests.harness.programs.servers.containers.images.building import docker_archive, entry, tar
from tests.harness.programs.servers.containers.images.exec_client import serve

IDLE = "exec sleep 10000"
SYSTEM = """
from harness import Image, System

class Client:
    def echo(self, value):
        return value

class Shell(System):
    nodes = 1
    {body}

    def connect(self, node, cluster) -> Client:
        return Client()
"""


@cache
def program(name):
    """The entries for an installed program and its libraries."""
    path = shutil.which(name) or shutil.which(name, path="/usr/sbin")
    if path is None:
        pytest.skip(f"{name} is not installed")
    listed = subprocess.run(["ldd", path], capture_output=True, text=True).stdout
    libraries = [entry(one[1:], Path(one).read_bytes()) for one in re.findall(r"(/\S+) \(0x", listed)]
    return (entry(f"bin/{name}", Path(path).read_bytes()), *libraries)


def write_image(folder, *entries, script=IDLE, **config):
    applets = "sh sleep cat id stat chown ln rm mv mkdir mkfifo chmod sync hostname touch pidof"
    base = tar(
        *program("busybox"),
        *(entry(f"bin/{name}", link="busybox") for name in applets.split()),
        entry("etc/passwd", b"root:x:0:0::/root:/bin/sh\nkv:x:70:71::/:/bin/sh\n"),
        entry("etc/group", b"root:x:0:\nkv:x:71:\nstaff:x:50:kv\n"),
    )
    defaults = {"Cmd": ["sh", "-c", script], "Volumes": {"/data": {}}}
    docker_archive(folder / "shell.tar", base, tar(*entries), config=defaults | config)


class ShellNode:
    """A context manager for one running node. ``body`` holds lines of its system's class."""

    def __init__(self, folder, backend, *body):
        why = why_no_virtual_time() if backend == "virtual" else why_no_boxes()
        if why:
            pytest.skip(why)
        (folder / "shell_system.py").write_text(SYSTEM.format(body="\n    ".join(['image = "shell.tar"', *body])))
        options = PlanOptions(str(folder / "shell_system.py"))
        plan = complete_plan(b'{"seed": 1, "faults": []}', "the plan", options)
        self.directory = folder / "run"
        self.notes = []
        self.backend = BACKENDS[backend].load().open(plan, self.directory, self.directory / "data", self._note)
        self._client = None

    def _note(self, kind, *_):
        self.notes.append(kind)

    def __enter__(self):
        try:
            self.backend.start()
        except BaseException:
            self.backend.close()
            raise
        return self

    def __exit__(self, *_):
        self.backend.close()

    def wait(self, done):
        assert self.backend._wait(done, 30), self.output()

    def output(self):
        return "".join(log.read_text() for log in sorted(self.directory.glob("logs/*.log")))

    def exec(self, command, **options):
        """Call ``Node.exec`` on the clients' machine, and return its result or its exception's class."""
        if self._client is None:
            self._client = self.backend.run_in_clients_box(serve, self.backend.cluster.nodes[0])
        self._client.queue.put(pickle.dumps((command, options)))
        self.wait(lambda: not self._client.queue.empty())
        return pickle.loads(self._client.queue.get())

    def sh(self, script):
        done = self.exec(script)
        assert getattr(done, "returncode", None) == 0, (done, self.output())
        return done.stdout.split()

    def cut_power(self):
        why = self.backend.unsupported_kinds().get("power")
        if why:
            pytest.skip(why)
        self.backend.power_cut([0], "lost", 1)

    def reboot(self):
        self.cut_power()
        self.backend.restart([0])

    def wipe(self):
        self.backend.kill([0])
        self.backend.disk_fault(1, "wipe", [0], {}, 1)
        self.backend.restart([0])
