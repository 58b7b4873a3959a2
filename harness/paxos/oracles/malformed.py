"""Malformed requests never enter the log.

Rule
* proposal/malformed: no leader proposes a request that is malformed or exceeds a size limit. Once chosen, it could
  crash every replica, and do so again on replay after each restart.

Assumptions about the events
* Such requests use a reserved client id (``harness/paxos/clients/malformed.py``).
"""

import reprlib

from harness.checkers.agreed_log import Value
from harness.paxos.oracles.events import Unused
from harness.paxos.oracles.oracle import BaseOracle
from harness.record.rows import MALFORMED_SERIAL, Ballot


class Malformed(BaseOracle):
    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        for command in value or ():
            if command.client & MALFORMED_SERIAL == MALFORMED_SERIAL:
                request = reprlib.repr([command.f, command.key, command.value, command.expected])
                what = f"proposes a request in slot {slot} that it must refuse: {request}"
                self.sink.blame("proposal/malformed", agent, what, time_ns, slot, ballot=ballot)
