"""What printed lines leave open about the steps that they report.

A print is not atomic with its step. So a line may come late, a crash may *lose* a step that was printed, and it may
*hide* one that was taken. ``Uncertainty`` itself has none of these; ``best_evidence.py`` chooses a subclass that fits the run.
"""

from collections.abc import Sequence
from enum import StrEnum
from typing import NamedTuple

from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step


class Cause(StrEnum):
    """What the run shows that makes a line prove less than it seems to. The values are stored."""

    OVERLAP = "overlap"
    RELAYED = "relayed"
    BUFFERED = "buffered"
    AFTER_OUTPUT = "after-output"
    CRASH_BEFORE_REPLY = "crash-before-reply"
    CRASH_BEFORE_LINE = "crash-before-line"
    NOT_OBSERVED = "not-observed"

    def about(self, agent: str) -> str:
        return _IN_WORDS[self].format(agent)


_IN_WORDS = {
    Cause.OVERLAP: "{} may have had both steps under way at once, and have printed them in the other order",
    Cause.RELAYED: "the thread that prints the lines of {} does not send its replies, so they may be late",
    Cause.BUFFERED: "the lines of {} seem to wait in a buffer, so they may be late",
    Cause.AFTER_OUTPUT: "{} had sent something before its line, which may have been the reply",
    Cause.CRASH_BEFORE_REPLY: "{} crashed after its line, and may not have stored or answered that step",
    Cause.CRASH_BEFORE_LINE: "{} was ended while it may have had a step to print",
    Cause.NOT_OBSERVED: "only virtual time records what {} did between its lines, and these are too close to tell",
}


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
    cause: Cause = Cause.CRASH_BEFORE_LINE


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

    def why_late(self, step: Step) -> Cause:
        """Why ``earliest_ns`` is before its line."""
        return Cause.NOT_OBSERVED

    def why_unordered(self) -> Cause:
        """Why ``precedes`` may be false for two lines that are in order."""
        return Cause.NOT_OBSERVED
