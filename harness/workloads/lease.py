"""Clients compete for one lease. Some holders never release it, so that it must expire.

Others are *late*: they sleep until the lease has a new holder, and then release or renew it. The new holder keeps the
lease meanwhile, and for a few more attempts to acquire it, which succeed if the late request has ended it.
"""

import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, ClassVar, Literal

from harness.errors import UserError
from harness.workloads.answers import as_integer
from harness.workloads.workload import Request, Workload

KEY = "lease"
ABANDONED_SHARE = 0.15
"""The share of holders that let the lease expire."""
LATE_SHARE = 0.6
"""The share of those that are late."""
CHALLENGES = 6
"""The attempts to acquire the lease after a late request. Some may go to nodes that refuse everything."""
EXPIRIES = 2
"""A system may need this many times to live before it grants the lease again: a new leader restarts the time."""
GRACE_S = 1.0
POLL_S = 0.05


@dataclass
class _LateHolder:
    client: int
    function: str
    gives_up_s: float
    """It acts at this time even without a successor, since its library may be keeping the lease alive."""
    stage: Literal["sleeping", "sent", "done"] = "sleeping"
    successor: int | None = None
    challenges: int = 0

    def sleeps(self, client: int) -> bool:
        return client == self.client and self.stage == "sleeping"

    def note_return(self, client: int) -> None:
        """Call this when a client's request has ended."""
        if client == self.client and self.stage == "sent":
            self.stage = "done"


class Leases(Workload):
    """Settings: ``ttl_ms`` is the time to live that the client asks for.

    A lease may end ``clock_error_ms`` early (by default a tenth of ``ttl_ms``).
    """

    name = "lease"
    about = "a lock with fencing tokens that expires"
    needs: ClassVar[tuple[str, ...]] = ("acquire", "release")
    model = "lease"
    settings: ClassVar[dict[str, int]] = {"ttl_ms": 1000, "clock_error_ms": 0}
    client_settings = ("ttl_ms",)
    init: ClassVar[Any] = {"ttl_ms": settings["ttl_ms"]}
    contended = has_finale = True
    renewed_share: ClassVar[float] = 0.0
    late_functions: ClassVar[tuple[str, ...]] = ("release",)

    def __init_subclass__(cls) -> None:
        """Options such as ``lease@ttl_ms=2000`` create a subclass. Pass them on to the model."""
        if cls.settings["clock_error_ms"] >= cls.settings["ttl_ms"]:
            raise UserError(f"workload {cls.name}: clock_error_ms must be less than ttl_ms")
        cls.init = {name: cls.settings[name] for name in Leases.settings if cls.settings[name]}

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._holders: set[int] = set()
        self._late: _LateHolder | None = None
        self._next_late_function = ""
        """What the next holder must do late, in the finale."""
        self._faults_are_over = False

    @classmethod
    def extra_recovery_s(cls) -> float:
        return EXPIRIES * cls.settings["ttl_ms"] / 1000

    def next(self, client: int) -> Request | None:
        late = self._late
        if late is not None:
            return self._next_while_late(client, late)
        if client not in self._holders:
            return Request("acquire", KEY)
        self._holders.remove(client)  # after a failure the client has a new connection, which holds nothing
        if self._next_late_function:
            self._fall_asleep(client, self._next_late_function)
            self._next_late_function = ""
            return None
        return self._next_of_holder(client)

    def _next_of_holder(self, client: int) -> Request | None:
        if self.draw() < self.renewed_share:
            return Request("renew", KEY)
        if self.draw() >= ABANDONED_SHARE:
            return Request("release", KEY)
        if (
            self.is_verifying or self._faults_are_over
        ):  # the system is being timed, and an expiry would count against it
            return Request("release", KEY)
        if self.clients > 1 and self.draw() < LATE_SHARE:
            self._fall_asleep(client, self.choose(*self.late_functions))
            return None
        return Request("acquire", KEY)

    def _fall_asleep(self, client: int, function: str) -> None:
        self._late = _LateHolder(client, function, gives_up_s=time.monotonic() + self.extra_recovery_s() + GRACE_S)

    def _next_while_late(self, client: int, late: _LateHolder) -> Request | None:
        if late.sleeps(client):
            return self._wake_up(late)
        late.note_return(client)
        if client == late.successor:
            return None
        if late.stage == "done":
            late.challenges += 1
        if late.challenges >= CHALLENGES:
            self._late = None
        self._holders.discard(client)
        return Request("acquire", KEY)

    def _wake_up(self, late: _LateHolder) -> Request | None:
        if late.successor is not None:
            late.stage = "sent"
            return Request(late.function, KEY)
        if time.monotonic() < late.gives_up_s:
            return None
        self._late = None
        return Request("release", KEY)

    def can_move(self, client: int) -> bool:
        return client not in self._holders and not (self._late and self._late.sleeps(client))

    def convert(self, request: Request, answer: Any) -> Any:
        return as_integer(answer, "a fencing token") if request.f == "acquire" else answer

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f != "release" and answer is not False:
            self._holders.add(client)
        late = self._late
        if late is None:
            return
        if request.f != "acquire":
            late.note_return(client)
        elif late.stage == "sleeping":
            late.successor = client
        else:  # the successor has lost the lease, in time or not
            self._late = None

    def refused(self, client: int, request: Request) -> None:
        if self._late is not None:
            self._late.note_return(client)

    def mark_end(self) -> None:
        self._faults_are_over = True

    def finale(self) -> Iterator[Request | float]:
        """Be late once in each way. During faults, a sleeping holder's connection rarely outlives its lease."""
        if self.clients == 1:
            return
        for function in self.late_functions:
            self._next_late_function = function
            while self._next_late_function or self._late is not None:
                yield POLL_S

    def last(self, client: int) -> list[Request]:
        """One more grant shows whether the tokens and the last lease survived the final power cut."""
        return [Request("acquire", KEY)]


class RenewedLeases(Leases):
    name = "renewed-lease"
    about = "a lease that holders also renew"
    needs = ("acquire", "renew", "release")
    renewed_share = 0.6
    late_functions = ("release", "renew")
