"""What printed lines leave open about the steps that they report.

A print is not atomic with its step. So a line may come late, a crash may *lose* a step that was printed, and it may
*hide* one that was taken. ``Uncertainty`` itself has none of these; ``best_evidence.py`` chooses a subclass that fits the run.
"""

from collections.abc import Sequence
from typing import NamedTuple

from harness.consensus.checkers.printed_record import ConsensusRecord, Step


class Gap(NamedTuple):
    """An agent may have taken steps whose lines are missing."""

    known_ns: float
    """Others can have known of them from then on."""
    until_ns: float
    """They were taken by then."""
    has_replied: bool = False
    """Whether the agent may have gone on, and answered them. Otherwise it stopped short of the lines."""
    needs_request: bool = False
    """Whether nothing shows that it was taking a step, so that other lines must show that one was requested."""


class Uncertainty:
    """Takes each line at its word."""

    def __init__(self, record: ConsensusRecord) -> None:
        self._record = record

    def earliest_ns(self, step: Step) -> float:
        """The first moment at which others can have known of the step. The last is the time of its line."""
        return step.time_ns

    def may_be_lost(self, step: Step) -> bool:
        """Whether a crash may have come before the step was stored or sent, and its agent has come back."""
        return False

    def precedes(self, first: Step, second: Step) -> bool:
        """Whether an agent has certainly taken two of its steps in this order."""
        return self._record.is_printed_before(first.line, second.line)

    def keeps_order(self, first: Step, second: Step) -> bool:
        """Whether two steps of one node, which may be of different kinds, were taken in the order of their lines."""
        return False

    def gaps(self, agent: str) -> Sequence[Gap]:
        return ()

    def reason(self, steps: Sequence[Step]) -> str:
        """Why the lines of these steps prove less than they seem to."""
        return "a line may be late or missing"
