"""The fault ``throttle``: a link carries a limited number of messages per second."""

from collections.abc import Mapping

from msgspec.structs import replace

from nemesis.backend_interface import Parameter
from nemesis.faults.fault import LONGEST_NS, Fault, ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import WHICH_LINKS, OnLinks, OnMessages
from nemesis.faults.traits import Trait


class Throttle(OnMessages):
    effect = "throttled"
    stage = 6
    no_effect_reason = "the limit was never reached: its links carried {count} messages"

    def configure(self, params: dict[str, Parameter], key: str) -> None:
        self.interval_ns = max(1, int(1_000_000_000 / float(params["per_second"])))
        self.queue_ns = int(params["queue_ns"])
        self.free_ns = 0
        """When the link can carry the next message."""

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        passed: list[int] = []
        has_waited = False
        for extra in copies:
            wait_ns = max(0, self.free_ns - now_ns)
            if wait_ns > self.queue_ns:
                continue
            self.free_ns = now_ns + wait_ns + self.interval_ns
            passed.append(extra + wait_ns)
            has_waited |= wait_ns > 0
        if has_waited:
            self.tally.effects[self.effect] += 1
        if not passed:
            self.tally.effects["dropped"] += 1
        if passed != copies:
            self.tally.affected += 1
        return passed


def fewer_than_heartbeats(heartbeat_ns: int) -> int:
    """A throttle rate, in messages per second, that a leader's heartbeats alone exceed."""
    return max(1, 4 * 1_000_000_000 // (5 * heartbeat_ns))


class _Steps(OnLinks):
    def more_effective(self, fault: Fault, params: Mapping[str, Parameter], heartbeat_ns: int) -> Fault:
        fault = super().more_effective(fault, params, heartbeat_ns)
        per_second = min(int(params["per_second"]), fewer_than_heartbeats(heartbeat_ns))
        return replace(fault, params=fault.params | {"per_second": per_second})


KIND = Kind(
    "throttle",
    "link",
    "Limits the messages per second on each link of the target. Excess messages are queued, and dropped if the queue "
    "is too long.",
    "throttle the links of {targets} to {per_second} messages/s",
    {
        "per_second": ParameterSpec(200, 1, 1_000_000, about="messages per second on each link"),
        "queue_ns": ParameterSpec(
            200_000_000, 0, LONGEST_NS, about="longest wait, ns; messages that would wait longer are lost"
        ),
        **WHICH_LINKS,
    },
    on_messages=Throttle,
    steps=_Steps(Throttle),
    traits=Trait.DELAYS_MESSAGES,
    words=Words("the links of {who} were throttled", plain_noun="slow link"),
)
