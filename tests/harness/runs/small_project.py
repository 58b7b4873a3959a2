"""A project for tests of whole commands: a register in one process that never syncs, so a power cut loses a write."""

import json
import os
import subprocess
import sys

import pytest

from harness.backends.probe.abilities import why_no_boxes

needs_boxes = pytest.mark.skipif(bool(why_no_boxes()), reason=why_no_boxes() or "")

SERVER = """
import json, os, socket, sys, threading

print("started with", sys.argv, dict(os.environ), flush=True)
values = {}

def serve(connection):
    with connection, connection.makefile("rw") as stream:
        for line in stream:
            key, *written = json.loads(line)
            values.update({key: value for value in written})
            print(json.dumps(values.get(key)), file=stream, flush=True)

sys.excepthook = threading.excepthook = lambda *_: None
with socket.create_server((sys.argv[1], 4000)) as listener:
    while True:
        threading.Thread(target=serve, args=listener.accept()[:1]).start()
"""
SYSTEM = """
import json, os, socket, sys
from pathlib import Path
from harness import System

class Client:
    def __init__(self, node):
        self.stream = socket.create_connection((node.address, 4000), 2).makefile("rw")

    def read(self, key):
        print(json.dumps([key]), file=self.stream, flush=True)
        return json.loads(self.stream.readline())

    def write(self, key, value):
        print(json.dumps([key, value]), file=self.stream, flush=True)
        json.loads(self.stream.readline())

class Forgetful(System):
    nodes = 1

    def command(self, node, cluster):
        return [sys.executable, "-S", Path(__file__).with_name("server.py"), node.address]

    def connect(self, node, cluster):
        return Client(node)
"""
PLAN = {"duration": "300ms", "workload": {"rate": 40}, "faults": []}


def write_project(folder, more_code=""):
    folder.mkdir(exist_ok=True)
    (folder / "server.py").write_text(SERVER)
    (folder / "system.py").write_text(SYSTEM + more_code)
    (folder / "bug.json").write_text(json.dumps(PLAN))
    return folder


def python(folder, *words, **variables):
    """Run Python in a new process, which has admitted no code and knows no secret."""
    command = [sys.executable, *map(str, words)]
    return subprocess.run(command, cwd=folder, env=os.environ | variables, capture_output=True, text=True, check=False)


def torture(folder, *words, **variables):
    return python(folder, "-m", "harness", *words, **variables)
