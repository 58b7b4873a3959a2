"""Messages are lost at random."""

from __future__ import annotations

from nemesis.faults.fault import Kind, Parameter
from nemesis.faults.messages import PROBABILITY, WHICH_MESSAGES, OnMessages


class Drop(OnMessages):
    shows = "dropped"
    stage = 2

    def configure(self, params: dict[str, Parameter], key: str) -> None:
        self.probability = float(params["probability"])

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        if (self.limit and self.spent()) or self.draw() >= self.probability:
            return copies
        self.touch()
        return []


KIND = Kind(
    "drop",
    "link",
    "Messages to and from the target are lost at random; with probability 1 and `peer`, all of one link.",
    "lose {probability:.0%} of the messages of {targets}",
    {"probability": PROBABILITY, **WHICH_MESSAGES},
    on_messages=Drop,
)
