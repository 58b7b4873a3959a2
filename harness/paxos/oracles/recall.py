"""Recall: would an agent still know what it has sent to others if it lost power now?

This is not a check. It finds good moments for a power cut, and the checks then examine the consequences.

Sources: The Part-Time Parliament, 2.2 (the ledger); Paxos Made Live, 5.1 and 5.5.
"""

from collections.abc import Iterable
from typing import Any

from harness.paxos.oracles.acceptor_memory import AcceptorMemory
from harness.paxos.oracles.ballots import Ballots
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import recovered_commit, recovered_votes

Step = tuple[str, Any, int, Any, Any]
"""(kind, ballot, slot, value, extra) of a step of an agent."""

RECOVERY_KINDS = frozenset({"started", "recovered", "recovered_round", "restored", "chosen", "applied"})
"""The kinds of step that show what an agent recovered."""


class Recall:
    """Compares the first steps after a restart with the agent's earlier messages and with the chosen values."""

    def __init__(self, ballots: Ballots, decisions: Decisions, memory: AcceptorMemory) -> None:
        self.ballots = ballots
        self.decisions = decisions
        self.memory = memory

    def would_forget(self, agent: int, steps: Iterable[Step]) -> bool:
        """Whether a power cut now would make the agent forget something.

        ``steps`` are the ``RECOVERY_KINDS`` steps of a trial recovery from the disk that the power cut would leave.
        """
        return any(self._is_wrong(agent, *step) for step in steps)

    def _is_wrong(self, agent: int, kind: str, ballot: Any, slot: int, value: Any, extra: Any) -> bool:
        match kind:
            case "started":
                return (recovered_commit(extra) or 0) < self.memory.snapshots.get(agent, 0)
            case "recovered":
                return self.memory.is_missing(agent, promise=ballot, floor=slot, votes=dict(recovered_votes(extra)))
            case "recovered_round":
                round_, _ = ballot
                return bool(round_ < self.ballots.highest_seen.get(agent, -1))
            case "chosen" | "applied" if value is not None and slot in self.decisions.chosen:
                chosen, *_ = self.decisions.chosen[slot]
                return chosen is not value and chosen != value
            case "restored" if extra is not None and slot in self.decisions.state:
                restored_digest = extra
                expected_digest, _ = self.decisions.state[slot]
                return bool(restored_digest != expected_digest)
        return False
