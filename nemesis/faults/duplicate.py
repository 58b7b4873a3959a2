"""Messages arrive twice."""

from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import JITTER, PROBABILITY, WHICH_MESSAGES, OnMessages
from nemesis.faults.traits import Trait


class Duplicate(OnMessages):
    effect = "duplicated"
    stage = 3

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        if (self.limit and self.limit_reached()) or self.draw() >= self.probability:
            return copies
        self.count_effect()
        return [*copies, copies[0] + int(self.draw() * self.jitter_ns)]


KIND = Kind(
    "duplicate",
    "link",
    "Messages to and from the target arrive twice; the copy arrives later.",
    "duplicate {probability:.0%} of the messages of {targets}, the copy up to {jitter_ns} later,",
    {"probability": PROBABILITY, "jitter_ns": JITTER, **WHICH_MESSAGES},
    on_messages=Duplicate,
    traits=Trait.MILD,
    words=Words("some messages of {who} were duplicated", noun="duplication", plain_noun="unreliable link"),
)
