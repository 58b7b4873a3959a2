"""Repeats the dry run of a specification in another process, in which a set of strings has another order."""

import os
import subprocess
import sys
from collections.abc import Sequence
from contextlib import redirect_stdout

import msgspec

from harness.backends.python_command import python
from harness.errors import UserError
from harness.programs.servers.specifications.description import Description
from harness.programs.servers.specifications.dry_run import DryCall
from harness.programs.servers.specifications.examples import Examples
from harness.programs.servers.specifications.mistakes import dry_calls
from harness.programs.servers.specifications.repeatability import first_difference
from harness.programs.servers.specifications.workload import SpecifiedWorkload
from harness.workloads.catalogue import find_workload

LIMIT_S = 120
HASH_SEED = "PYTHONHASHSEED"


def check_in_other_process(name: str, description: Description, examples: Examples, calls: Sequence[DryCall]) -> str:
    """``name``: that of the workload. Returns a note if the check was not possible, or "". Raises UserError."""
    seed = "2" if os.environ.get(HASH_SEED) == "1" else "1"
    try:
        done = subprocess.run(
            python(__name__),
            input=msgspec.json.encode([name, examples]),
            env=os.environ | {HASH_SEED: seed},
            capture_output=True,
            timeout=LIMIT_S,
            check=True,
        )
        again = msgspec.json.decode(done.stdout, type=list[str])
    except subprocess.SubprocessError, msgspec.DecodeError:
        return f"{description.name} could not be run in a second process, to see whether it is deterministic"
    if difference := first_difference(description, calls, again):
        advice = "Return the set itself, sort it, or let the service choose an item with self.any_of(...)"
        if description.is_service:
            advice = "Sort the set before you use it"
        raise UserError(
            f"{difference}\n  That was in two processes, so it probably depends on the order of a set, or on hash(). "
            + advice
        )
    return ""


def _main() -> None:
    name, examples = msgspec.json.decode(sys.stdin.buffer.read())
    with redirect_stdout(sys.stderr):  # the user's code may print
        workload = find_workload(name)
        assert issubclass(workload, SpecifiedWorkload)
        texts = [call.text for call in dry_calls(workload.description, examples)]
    sys.stdout.buffer.write(msgspec.json.encode(texts))


if __name__ == "__main__":
    _main()
