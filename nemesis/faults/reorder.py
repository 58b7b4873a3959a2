"""Some messages are overtaken by later ones."""

from nemesis.faults.fault import LONGEST_NS, ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import PROBABILITY, WHICH_MESSAGES, OnMessages
from nemesis.faults.traits import Trait


class Reorder(OnMessages):
    effect = "reordered"
    stage = 5
    only_delays = True

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        if (self.limit and self.limit_reached()) or self.draw() >= self.probability:
            return copies
        self.count_effect()
        return [extra + 1 + int(self.draw() * self.jitter_ns) for extra in copies]


KIND = Kind(
    "reorder",
    "link",
    "Some messages are held back, and later ones overtake them.",
    "hold back {probability:.0%} of the messages of {targets} by up to {jitter_ns}",
    {
        "probability": PROBABILITY,
        "jitter_ns": ParameterSpec(30_000_000, 0, LONGEST_NS, about="longest time a message is held back, ns"),
        **WHICH_MESSAGES,
    },
    on_messages=Reorder,
    traits=Trait.DELAYS_MESSAGES,
    words=Words("some messages of {who} were reordered", noun="reordering", plain_noun="unreliable link"),
)
