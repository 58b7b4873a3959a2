"""A real process fails at its second start, during a fault, and prints more before it exits. Its third start works.

The programs store nothing, so the tests look only at the rules for exits.
"""

import shutil

import pytest

from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND
from tests.harness.runs.test_system_run import FILE, run

pytestmark = pytest.mark.slow

PYTHON = """
import atexit, json, os, socketserver, sys, time, traceback
os.chdir(sys.argv[2])
def close():
    for step in range(30):
        time.sleep(0.02)
        print("closing the store, step", step, file=sys.stderr)
def uncaught():
    raise RuntimeError(MESSAGE)
def logged():
    try:
        uncaught()
    except RuntimeError:
        traceback.print_exc()
        sys.exit(1)
with open("starts", "a") as file:
    file.write("x")
if os.path.getsize("starts") == 2:
    atexit.register(close)
    FAILURE()
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(b"null\\n")
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer((sys.argv[1], 7000), Handler).serve_forever()
"""
NODE_JS = """
const fs = require("fs");
process.chdir(process.argv[2]);
function uncaught() { throw new Error(MESSAGE); }
function logged() { try { uncaught(); } catch (error) { console.error(error); process.exit(1); } }
fs.appendFileSync("starts", "x");
if (fs.statSync("starts").size == 2) {
  process.on("exit", () => console.error("closing the store\\n".repeat(30)));
  FAILURE();
}
require("net").createServer(peer => peer.on("data", () => peer.write("null\\n"))).listen(7000, process.argv[1]);
"""
FAULTS = (
    Fault("kill", "all", at_ns=200 * MILLISECOND, duration_ns=200 * MILLISECOND),
    Fault("stutter", "all", at_ns=400 * MILLISECOND, duration_ns=2 * SECOND),
)


@pytest.mark.nightly_except("unconfirmed-*")
@pytest.mark.parametrize("program", [PYTHON, NODE_JS], ids=["Python", "Node.js"])
@pytest.mark.parametrize(
    ("failure", "message", "excuse"),
    [
        ("uncaught", "ballot 3 is stale", "exit/unconfirmed"),
        ("uncaught", "no peer answers", "exit/failed-start"),
        ("logged", "ballot 3 is stale", "exit/failed-start"),
    ],
    ids=["unconfirmed", "obstacle", "logged"],
)
def test_fault_excuses_an_uncaught_error_only_if_it_names_an_obstacle(tmp_path, program, failure, message, excuse):
    file = FILE
    if program is NODE_JS:
        node = shutil.which("node") or pytest.skip("node is not installed")
        file = FILE.replace('sys.executable, "-S", "-c"', f'{node!r}, "-e"')
    program = program.replace("FAILURE", failure).replace("MESSAGE", repr(message))
    results = run(tmp_path, program, file, FAULTS, duration_ns=3 * SECOND, rate=10, backend="virtual")
    assert not [violation for violation in results.violations if violation.rule.startswith("crash/")]
    assert {one.rule for one in results.excused if one.rule.startswith("exit/")} == {excuse}
