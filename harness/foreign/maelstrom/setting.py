"""The arguments of the ``maelstrom`` system: ``broadcast topology=line latency=100 ./node.py --verbose``."""

from collections.abc import Iterable

import msgspec

from harness.errors import UserError
from harness.foreign.maelstrom.topology import TOPOLOGIES

LATENCIES = ("constant", "uniform", "exponential")
DEFAULTS = {"topology": "grid", "latency": "0", "latency-dist": "constant", "log-net": "no", "one-mistake": "no"}
MESSAGES_LOG = "messages.log"
LOGGED = ("no", "send", "recv", "both")


class Setting(msgspec.Struct, frozen=True):
    workload: str
    command: tuple[str, ...]
    """The program of a node, and its arguments."""
    topology: str = "grid"
    latency_ms: float = 0.0
    """The mean latency between nodes and services."""
    latency_dist: str = "constant"
    log_net: str = "no"
    """Which messages go into ``MESSAGES_LOG``: those sent, those received, or both."""
    one_mistake: bool = False
    """``--like-maelstrom``: a node is ignored after one malformed line, and the final reads are made once."""

    def words(self) -> tuple[str, ...]:
        """The inverse of ``read_setting``, omitting defaults."""
        values = {
            "topology": self.topology,
            "latency": f"{self.latency_ms:g}",
            "latency-dist": self.latency_dist,
            "log-net": self.log_net,
            "one-mistake": "yes" if self.one_mistake else "no",
        }
        options = (f"{name}={value}" for name, value in values.items() if value != DEFAULTS[name])
        return self.workload, *options, *self.command


def read_setting(words: Iterable[str]) -> Setting:
    """Raises UserError."""
    rest = list(words)
    workload = rest.pop(0) if rest else ""
    given = dict(DEFAULTS)
    while rest:
        name, _, value = rest[0].partition("=")
        if name not in DEFAULTS:  # the program's command begins here
            break
        given[name] = value
        del rest[0]
    command = tuple(rest)
    if not command:
        raise UserError(
            'a workload and a program are needed: --system "maelstrom echo ./node.py"; see `torture maelstrom`'
        )
    try:
        latency_ms = float(given["latency"])
    except ValueError:
        raise UserError(f"latency={given['latency']}: expected a number of milliseconds") from None
    allowed = {"topology": TOPOLOGIES, "latency-dist": LATENCIES, "log-net": LOGGED, "one-mistake": ("yes", "no")}
    for name, values in allowed.items():
        if given[name] not in values:
            raise UserError(f"{name}={given[name]}: expected one of {', '.join(values)}")
    one_mistake = given["one-mistake"] == "yes"
    return Setting(
        workload=workload,
        command=command,
        topology=given["topology"],
        latency_ms=latency_ms,
        latency_dist=given["latency-dist"],
        log_net=given["log-net"],
        one_mistake=one_mistake,
    )
