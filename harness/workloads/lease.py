"""Clients compete for one lease. Some holders never release it, so that it must expire."""

from typing import Any, ClassVar

from harness.errors import UserError
from harness.workloads.answers import as_integer
from harness.workloads.workload import Request, Workload

KEY = "lease"
ABANDONED_SHARE = 0.15


class Leases(Workload):
    """Settings: ``ttl_ms`` is the time to live that the client asks for.

    A lease may end ``clock_error_ms`` early (by default a tenth of ``ttl_ms``).
    """

    name = "lease"
    about = "a lock with fencing tokens that expires"
    needs: ClassVar[tuple[str, ...]] = ("acquire", "release")
    model = "lease"
    settings: ClassVar[dict[str, int]] = {"ttl_ms": 1000, "clock_error_ms": 0}
    init: ClassVar[Any] = {"ttl_ms": settings["ttl_ms"]}
    contended = True
    renewed_share: ClassVar[float] = 0.0

    def __init_subclass__(cls) -> None:
        """Options such as ``lease@ttl_ms=2000`` create a subclass. Pass them on to the model."""
        if cls.settings["clock_error_ms"] >= cls.settings["ttl_ms"]:
            raise UserError(f"workload {cls.name}: clock_error_ms must be less than ttl_ms")
        cls.init = {name: cls.settings[name] for name in Leases.settings if cls.settings[name]}

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._holders: set[int] = set()

    def next(self, client: int) -> Request:
        if client not in self._holders:
            return Request("acquire", KEY)
        self._holders.remove(client)  # after a failure the client has a new connection, which holds nothing
        if self.draw() < self.renewed_share:
            return Request("renew", KEY)
        return Request("acquire" if self.draw() < ABANDONED_SHARE else "release", KEY)

    def can_move(self, client: int) -> bool:
        return client not in self._holders

    def convert(self, request: Request, answer: Any) -> Any:
        return as_integer(answer, "a fencing token") if request.f == "acquire" else answer

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f != "release" and answer is not False:
            self._holders.add(client)

    def last(self, client: int) -> list[Request]:
        """One more grant shows whether the tokens and the last lease survived the final power cut."""
        return [Request("acquire", KEY)]


class RenewedLeases(Leases):
    name = "renewed-lease"
    about = "a lease that holders also renew"
    needs = ("acquire", "renew", "release")
    renewed_share = 0.6
