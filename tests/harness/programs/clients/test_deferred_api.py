"""A client process does not pay for the functions that a system file imports."""

import subprocess
import sys

CLIENT = """
import sys, types
from harness.programs.clients.context import Context, call_in_context
call_in_context(None, Context(), lambda channel: None)
from harness import *
assert not {"numpy", "harness.api.running"} & set(sys.modules)
assert issubclass(Interrupted, BaseException)
sys.modules["harness.api.running"] = types.SimpleNamespace(simulate=lambda system, runs: (system, runs))
assert simulate("mine", runs=2) == ("mine", 2)
"""


def test_star_import_loads_a_function_only_when_it_is_called():
    subprocess.run([sys.executable, "-c", CLIENT], check=True, timeout=60)
