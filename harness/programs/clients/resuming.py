"""Lets new clients go on from the history of an earlier run, for the test of a crash image."""

from collections.abc import Iterable
from typing import cast

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.client import Client, Outcome
from harness.record.rows import NO_CONNECTION, Operation
from harness.workloads.workload import ResumableWorkload, Workload

EARLIER_HISTORY = "history/before-crash.rows"


def can_resume(workload: type[Workload]) -> bool:
    """A user's subclass may keep state that the history does not show."""
    packages = ("harness.workloads.", "harness.programs.servers.specifications.")
    is_bundled = all(base.__module__.startswith(packages) for base in workload.__mro__[:-1])
    return is_bundled and issubclass(workload, ResumableWorkload)


def resume(clients: BlackBoxClients, history: Iterable[Operation], serial: int) -> None:
    """Let the clients learn from these operations as from their own. No earlier value or process has reached ``serial``."""
    workload = cast(ResumableWorkload, clients.workload)
    workload.skip_to(serial)
    ledger = clients.ledger
    ledger.processes = serial
    in_flight: dict[int, Client] = {}
    for row in history:
        if row.type == "invoke":
            client = in_flight[row.process] = Client(clients.plan.workload.clients, row.process, "probe")
            client.is_recorded = False
            client.node_index = clients.numbers.index(row.node)
            ledger.invoke(client, workload.recall(row.f, row.key, row.value), row.time_ns, row.time_ns)
        else:
            client = in_flight.pop(row.process)
            error = row.error or ""
            client.declined = row.type == "fail" and not error.startswith(NO_CONNECTION)
            ledger.complete(client, Outcome(row.type, error, row.value), row.time_ns)
