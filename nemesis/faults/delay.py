"""Messages arrive later."""

from nemesis.backend_interface import Parameter
from nemesis.faults.fault import LONGEST_NS, ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import JITTER, WHICH_MESSAGES, OnMessages
from nemesis.faults.traits import Trait


class Delay(OnMessages):
    effect = "delayed"
    stage = 4
    only_delays = True

    def configure(self, params: dict[str, Parameter], key: str) -> None:
        self.delay_ns = int(params["delay_ns"])

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        if self.limit and self.limit_reached():
            return copies
        self.count_effect()
        return [extra + self.delay_ns + int(self.draw() * self.jitter_ns) for extra in copies]


KIND = Kind(
    "delay",
    "link",
    "Messages to and from the target arrive later.",
    "delay messages of {targets} by {delay_ns} and up to {jitter_ns} more",
    {
        "delay_ns": ParameterSpec(20_000_000, 0, LONGEST_NS, about="added to each message, ns"),
        "jitter_ns": JITTER,
        **WHICH_MESSAGES,
    },
    on_messages=Delay,
    traits=Trait.DELAYS_MESSAGES,
    words=Words("the messages of {who} were delayed", plain_noun="slow link"),
)
