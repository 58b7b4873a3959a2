"""Calls the user's client object, and turns what it returns or raises into an outcome.

``Refused`` and a failure to connect are ``fail``. Any other exception is ``info``: the operation may have happened, or
may happen later.
"""

import datetime
from collections.abc import Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any
from uuid import UUID

from harness.programs.clients.announcing import announced
from harness.programs.clients.client import NOT_IN_LOAD, Client, Outcome
from harness.programs.clients.follower_errors import FollowerErrors
from harness.programs.clients.lost_connections import is_lost_connection
from harness.record.redaction.masking import cut
from harness.record.rows import NO_CONNECTION as NO_CONNECTION
from harness.systems.loading.hooks import trusted_names
from harness.systems.own_code.calls import as_raised, attempt
from harness.systems.system import Cluster, Node, Refused, System
from harness.workloads.answers import UnreadableAnswer
from harness.workloads.workload import Request, Workload, ask, is_specified
lazy from harness.programs.servers.specifications.workload import SpecifiedWorkload


class Caller:
    """Shared by all client threads. It connects a client on first use, and sets its ``declined`` after an error."""

    def __init__(
        self,
        system: System,
        cluster: Cluster,
        nodes: Sequence[Node],
        workload: Workload,
        side_loads: Mapping[str, Workload] | None = None,
    ) -> None:
        self.system = system
        self.cluster = cluster
        self.nodes = nodes
        self.workload = workload
        self._side_loads = side_loads or {}
        self._follower_errors = FollowerErrors()
        self._announces = bool(trusted_names(system))

    def call(self, client: Client, request: Request) -> Outcome:
        if not self._announces:
            return self._outcome_of(client, request)
        with announced(client, request):
            return self._outcome_of(client, request)

    def _outcome_of(self, client: Client, request: Request) -> Outcome:
        """Anything that the user's code raises is an outcome, even ``SystemExit``."""
        node = self.nodes[client.node_index % len(self.nodes)]
        workload = self._side_loads.get(str(request.key), self.workload)
        raised = None
        try:
            if client.connection is None:
                client.connection = attempt(self.system.connect, node, self.cluster)
            if is_specified(workload):
                return Outcome("ok", answer=_specified_answer(workload, client.connection, request))
            answer = recordable(attempt(ask, client.connection, request, yields=[]))
            return Outcome("ok", answer=workload.convert(request, answer))
        except UnreadableAnswer as error:
            client.declined = False
            return Outcome("info", describe_exception(error))
        except BaseException as error:
            raised = error
            client.declined = self._follower_errors.recognizes(error)
            if client.connection is None:
                return Outcome("fail", f"{NO_CONNECTION}: {describe_exception(error)}")
            return Outcome("fail" if isinstance(error, Refused) else "info", describe_exception(error))
        finally:
            if client.index != NOT_IN_LOAD and client.connection is not None and workload is self.workload:
                self._follower_errors.learn(node.number, request.f, raised)
            raised = None  # a cycle through its traceback would keep the sockets of a failed connect() open


def _specified_answer(workload: SpecifiedWorkload, connection: Any, request: Request) -> Any:
    """Make the call, and return its answer. An expected error is an answer, unless the connection was lost."""
    try:
        returned = attempt(workload.invoke, connection, request, yields=[])
    except Exception as error:
        answer = workload.answer_of_error(request, error)
        if answer is None or is_lost_connection(error):
            raise
        return answer
    return workload.answer_of(request, returned)


def describe_exception(error: BaseException) -> str:
    error = as_raised(error)
    first, _, rest = f"{type(error).__name__}: {error}".partition("\n")
    if first.rstrip().endswith(":"):  # the reason follows, as in the errors of gRPC
        first = " ".join([first.rstrip(), *rest.split()])
    return cut(first.rstrip(": "), 200)


def recordable(answer: Any) -> Any:
    """Convert an answer to a form that the record can hold. Bytes become text."""
    if isinstance(answer, bytes):
        return answer.decode("utf-8", "replace")
    if answer is None or isinstance(answer, (str, bool, int, float)):
        return answer
    if isinstance(answer, dict):
        return {recordable(key): recordable(value) for key, value in answer.items()}
    if isinstance(answer, (list, tuple, set, frozenset)):
        return [recordable(one) for one in answer]
    if isinstance(answer, datetime.date | datetime.time):
        return answer.isoformat()
    return str(answer) if isinstance(answer, Decimal | UUID) else repr(answer)


def close(connection: Any) -> None:
    """Close a client if it has a ``close`` method. Errors are ignored."""
    with suppress(Exception):
        attempt(connection.close)
