"""Types what ``Consensus.submit_line`` returns on a node's standard input. See ``harness/backends/keyboards.py``."""

import select
import threading
import time

from harness.systems import node_exec
from harness.systems.node_exec import TYPED, ExecRequest
from harness.systems.system import Node, Refused

FIRST_RETRY_S = 0.002
LONGEST_RETRY_S = 0.1
ANSWER_S = 60.0


class Typist:
    """Types on one node. It waits up to ``patience_s`` for the program to read the previous line."""

    def __init__(self, node: Node, patience_s: float) -> None:
        self._node = node
        self._patience_s = patience_s
        self._turn = threading.Lock()

    def type(self, line: object) -> None:
        """Raises Refused if the program has not got the line."""
        request = ExecRequest(self._node.number, (), {}, None, typed=_encoded(line))
        deadline_s = time.monotonic() + self._patience_s
        retry_s = FIRST_RETRY_S
        with self._turn:
            while not self._try(request):
                if time.monotonic() >= deadline_s:
                    raise Refused(f"{self._node.name} has not read the previous line from its standard input")
                time.sleep(retry_s)
                retry_s = min(2 * retry_s, LONGEST_RETRY_S)

    def _try(self, request: ExecRequest) -> bool:
        try:
            return node_exec.run(self._node.name, request, b"", ANSWER_S).returncode == TYPED
        except ConnectionError:
            raise Refused(f"{self._node.name} is down, or has closed its standard input") from None


def _encoded(line: object) -> bytes:
    if not isinstance(line, str | bytes):
        raise TypeError(f'submit_line() must return the text to type, such as f"propose {{value}}", not {line!r}')
    data = line.encode() if isinstance(line, str) else line
    data = data.removesuffix(b"\n") + b"\n"
    if len(data) > select.PIPE_BUF:
        raise ValueError(f"submit_line() returned {len(data):,} bytes, but a terminal takes {select.PIPE_BUF:,}")
    return data
