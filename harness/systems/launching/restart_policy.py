"""Docker's rules for restarting a container, which nodes and jobs share."""

from harness.systems.service import Service
from nemesis.plan import SECOND

FIRST_DELAY_NS = SECOND // 10
LONGEST_DELAY_NS = 60 * SECOND


def forbidding_policy(service: Service, code: int | None, restarts: int) -> str:
    """The policy that leaves the service down after this exit and so many earlier restarts, or ""."""
    if service.restart == "no" or (service.restart == "on-failure" and code == 0):
        return service.restart
    if 0 < service.max_restarts <= restarts:
        return f"{service.restart or 'on-failure'}:{service.max_restarts}"
    return ""


def restart_delay_ns(service: Service, failed_starts: int) -> int:
    if service.restart_delay_s:
        return round(service.restart_delay_s * SECOND)
    return min(FIRST_DELAY_NS << failed_starts, LONGEST_DELAY_NS)
