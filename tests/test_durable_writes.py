"""Every write to a file in the Paxos and its library is made by an operation that is tested with a power cut."""

import ast
import sys
from contextlib import contextmanager

import pytest

from harness.record.own_commit import PACKAGE_ROOT
from tests.paxos_impl.process import test_power_cuts
from tests.paxos_impl.process.volatile_disk import volatile_disk

WRITING_CALLS = {
    *("fsync", "fdatasync", "sync", "sync_directory", "sync_names", "pwrite", "ftruncate", "rename", "link"),
    *("create", "touch", "mkdir", "makedirs", "mkstemp", "write_bytes", "write_text", "copyfile", "copytree", "move"),
}
WRITING_MODES = {"w", "wb", "a", "ab", "x", "xb", "r+", "r+b", "w+", "w+b"}


def writes(call):
    function = ast.unparse(call.func)
    name = function.rpartition(".")[2]
    if name == "open":
        arguments = [*call.args, *(keyword.value for keyword in call.keywords)]
        return "O_CREAT" in ast.unparse(call) or any(getattr(one, "value", None) in WRITING_MODES for one in arguments)
    return name in WRITING_CALLS or function == "os.replace" or function.endswith(("files.append", "files.truncate"))


def writing_lines(text):
    return {node.lineno for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Call) and writes(node)}


@contextmanager
def executed_lines(files):
    lines = set()

    def trace(frame, event, argument):
        if frame.f_code.co_filename not in files:
            return None
        lines.add((frame.f_code.co_filename, frame.f_lineno))
        return trace

    earlier = sys.gettrace()
    sys.settrace(trace)
    try:
        yield lines
    finally:
        sys.settrace(earlier)


def test_writes_are_told_from_reads():
    assert writing_lines("path.open('rb')\nopen(path, mode='w')\nnames.append(1)\nself.files.append(1)") == {2, 4}


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
def test_operations_with_a_power_cut_make_every_write(tmp_path_factory):
    sources = [file for file in (PACKAGE_ROOT / "paxos_impl").rglob("*.py") if file.parent.name != "mutants"]
    wanted = {(str(file), line) for file in sources for line in writing_lines(file.read_text())}
    operations = [test for name, test in vars(test_power_cuts).items() if name.startswith("test_")]
    with executed_lines({file for file, _ in wanted}) as executed:
        for operation in operations:
            with volatile_disk(tmp_path_factory.mktemp("disk")) as disk:
                operation(disk)
    assert wanted
    assert sorted(wanted - executed) == [], f"add an operation that makes these writes to {test_power_cuts.__file__}"
