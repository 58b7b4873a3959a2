"""A workload: the requests that clients send, and the model that checks the replies.

A workload is a small class in ``harness/workloads/`` or in a user's file::

    class Votes(Workload):
        name = "votes"
        needs = ("add", "members")          # methods that a client of the system must have
        model = "set"                       # `torture list models`, or your Model class

        def next(self, client):
            return Request("add", "votes", (self.unique(),)) if self.draw() < 0.5 else Request("members", "votes")

A system's client object has plain methods, which may block, and ``ask`` calls them. An exception named ``Refused``
means that the operation definitely did not happen; after any other one it may have happened.
"""

from collections.abc import Callable, Iterator
from functools import cached_property
from typing import Any, ClassVar, TypeIs

import msgspec

from nemesis.draws import weighted
lazy from harness.programs.servers.specifications.workload import SpecifiedWorkload

MODEL_ATTRIBUTE = ".model"
"""A model that a workload holds as a class or an object is named ``FILE.py:Workload.model``."""
METHODS = {
    "read": "read(key) returns the value of a register, or None",
    "write": "write(key, value)",
    "cas": "cas(key, expected, new) returns True if it replaced the expected value; "
    "else False, or (False, value found)",
    "delete": "delete(key) leaves a register without a value",
    "append": "append(key, value)",
    "add": "add(key, value) adds to a set",
    "members": "members(key) returns all elements of a set",
    "increment": "increment(key, by)",
    "count": "count(key) returns the value of a counter",
    "enqueue": "enqueue(queue, value)",
    "dequeue": "dequeue(queue) returns the removed value, or None if the queue is empty",
    "transfer": "transfer(source, target, amount) raises Refused, or returns False, if it moves nothing",
    "balances": "balances() returns {account: balance} for all accounts at once",
    "txn": 'txn([["append", key, value], ["r", key, None], ["w", key, value]]) '
    "returns the steps with the reads filled in",
    "acquire": "acquire(lock) returns an increasing fencing token, or None",
    "release": "release(lock)",
    "send": "send(topic, value) returns the offset in the log",
    "poll": "poll(topic, offset) returns [[offset, value], …] from that offset on",
    "generate": "generate() returns an id that was never returned before",
    "echo": "echo(value) returns the value",
    "vread": "vread(key) returns (version, value), or None",
    "vwrite": "vwrite(key, value) returns the new version",
    "vcas": "vcas(key, version, value) returns the new version, or None if the key has another version",
    "vdelete": "vdelete(key) returns the version of the delete, or None if the key had no value",
    "watch": 'watch(key, after) returns the next changes as [[version, value], …], or {"compacted": version}',
    "renew": "renew(lock) restarts the time to live of the client's lease",
}
"""The client methods that bundled workloads call, and their results."""


class Request(msgspec.Struct, frozen=True):
    f: str
    """The name of the client's method."""
    key: Any = None
    """Its first argument, unless None."""
    arguments: tuple[Any, ...] = ()
    """Its further arguments."""
    recorded: str = ""
    """The function's name in the history, if it differs from the method's."""

    @property
    def function(self) -> str:
        return self.recorded or self.f

    @property
    def value(self) -> Any:
        """The argument in the history: None, the single argument, or a list of several."""
        if len(self.arguments) == 1:
            return self.arguments[0]
        return list(self.arguments) or None


class Backlog(msgspec.Struct, frozen=True):
    """What a consumer has yet to receive."""

    request: Request
    """The request that fetches the next part."""
    size: int
    """The number of missing records."""
    description: str
    """Completes "client 3 …", such as "is at offset 4 of t0, which ends at 9"."""


class Workload:
    """Base of all workloads. One object serves all clients of one process."""

    name: ClassVar[str] = ""
    about: ClassVar[str] = ""
    needs: ClassVar[tuple[str, ...]] = ()
    """Methods that a client of the system must have."""
    model: ClassVar[Any] = "register"
    """The model that checks the history: a name from `torture list models`, your ``Model`` class or an instance of it,
    or ``FILE.py:Class``. With "", no model checks the results."""
    init: ClassVar[Any] = None
    """The model's initial value; None means its default."""

    settings: ClassVar[dict[str, int]] = {}
    """The settings that ``NAME@setting=3`` can change, with their defaults."""
    client_settings: ClassVar[tuple[str, ...]] = ()
    """The ``settings`` that only the system's clients can put into effect; see ``System.workload_settings``."""
    level: ClassVar[str | None] = None
    """The isolation level of transactions, or the consistency level of registers and sets; None: the system's."""
    final_reads_agree: ClassVar[bool] = False
    """Whether the system has converged only once all nodes give equal answers to the final requests (``last``)."""
    final_reads_write: ClassVar[bool] = False
    """Whether the final requests change data. They could then hide a loss, and so are not sent before the power cut."""
    reads_may_lag: ClassVar[bool] = False
    """Whether the model accepts stale reads. The final reads are then repeated until all nodes agree."""
    weak_reads: ClassVar[tuple[str, ...]] = ()
    """The functions of the history that a node may answer without a quorum, and that therefore end no outage.

    By default these are all reads if ``reads_may_lag`` or the level is weak, and otherwise none.
    """
    has_consumers: ClassVar[bool] = False
    """Whether each client must catch up after the faults; see ``backlog``."""
    contended: ClassVar[bool] = False
    """Whether clients compete for something, such as a lock. A refusal then counts as an answer."""
    may_refuse_changes: ClassVar[bool] = False
    """Whether a correct system may refuse every change of a key in some state, such as a show that is sold out."""
    has_finale: ClassVar[bool] = False
    """Whether it defines ``finale``."""
    extra_names: ClassVar[tuple[str, ...]] = ()
    """Set by options such as ``register@+delete``; see ``extras.py``."""
    padded_bytes = 0
    """While a surge asks for a request: the size that it wants the values to have. Only registers use it."""
    is_verifying = False
    """True while the harness tests, against a deadline, that the system has recovered."""
    mix: ClassVar[dict[str, float]] = {}
    """Method -> its share of the requests; ``function`` picks methods with these weights. ``--mix`` overrides it."""
    stateless_clients: ClassVar[bool] = False
    """True if a client holds no state, such as a lock or an offset, between requests.

    The harness may then add extra clients (numbered from ``clients`` upwards) and replace a client that is still
    waiting for an answer.
    """
    _is_specified: ClassVar[bool] = False

    def __init__(self, draw: Callable[[], float], writer: str = "", clients: int = 1) -> None:
        """``draw`` returns random floats in [0, 1).

        ``writer`` is a prefix, unique in the run, for the values written.
        """
        self.draw = draw
        self.writer = writer
        self.clients = clients
        self._count = 0
        self._digits = 4
        """`torture explain` can find v0017 in binary data, but not v17."""

    def next(self, client: int) -> Request | None:
        """This client's next request; None if there is none now."""
        raise NotImplementedError

    @classmethod
    def extra_recovery_s(cls) -> float:
        """How long a healthy system may refuse all requests. Time limits grow by this much."""
        return 0.0

    @cached_property
    def weights(self) -> dict[str, float]:
        """This object's own copy of ``mix``."""
        return dict(self.mix)

    def function(self) -> str:
        """Choose a method at random, according to ``mix``."""
        return weighted(self.draw, self.weights)

    def can_probe(self) -> bool:
        """Whether an extra client may send a few requests, to verify that a node has recovered."""
        return self.stateless_clients

    def can_move(self, client: int) -> bool:
        """For a ``contended`` workload: whether the client holds nothing now.

        If so, it may reconnect to another node.
        """
        return False

    def next_of(self, client: int, method: str) -> Request | None:
        """Like ``next``, but force the request to use ``method`` if that method is part of the mix."""
        weights = self.weights
        self.weights = {method: 1.0} if method in weights else weights
        try:
            return self.next(client)
        finally:
            self.weights = weights

    def delegate_reads(self) -> float:
        """Hand some reads over to per-node readers, which call ``probe``.

        Returns those reads' share of all requests.
        """
        return 0.0

    def probe(self, node: int) -> Request | None:
        """The next request of the reader that is pinned to this node."""
        return None

    def with_key(self, request: Request, key: Any) -> Request:
        """The same request for another key, if the workload allows that.

        Used to probe a node that owns only some keys.
        """
        return request

    def convert(self, request: Request, answer: Any) -> Any:
        """The answer as it is recorded and checked. Raises ``UnreadableAnswer`` if it has the wrong type."""
        return answer

    def mark_end(self) -> None:
        """Called after the final heal. Consumers must receive everything that has been acknowledged by now."""

    def finale(self) -> Iterator[Request | float]:
        """What to do once the system has recovered from the last fault: requests to send, and seconds to wait.

        If ``can_probe``, the load pauses meanwhile. The finale is cut short after twice the recovery time.
        """
        return iter(())

    def backlog(self, client: int) -> Backlog | None:
        """What this client lacks of the records before ``mark_end``; None if it has caught up."""
        return None

    def next_page(self, request: Request, received: Any) -> Request | None:
        """The request that continues a final read, if the list ``received`` so far stops short of the end."""
        return None

    def resume(self, request: Request, answer: Any) -> Request | None:
        """The request that continues a subscription in the final reads; None if it has reached the end.

        If that is the same request, it is repeated for the recovery time, and then once more as ``final-FUNCTION``.
        """
        return None

    def answered(self, client: int, request: Request, answer: Any) -> None:
        """Called when a request succeeded."""

    def refused(self, client: int, request: Request) -> None:
        """Called when a request definitely had no effect."""

    def last(self, client: int) -> list[Request]:
        """The requests to send one by one after all faults, such as a final read."""
        return []

    def is_complete(self, answers: list[Any]) -> bool:
        """Whether these answers to the final requests contain every acknowledged write.

        If so, waiting longer is needless.
        """
        return False

    def is_behind(self, request: Request, answer: Any) -> bool:
        """Whether this answer to a final request (see ``last``) seems to lack an acknowledged write.

        The request is then repeated for a while, to distinguish a node that lags from one that lost the write.
        """
        return False

    def old_keys(self) -> list[Any]:
        """The keys that must still take a change at the end of the run, the most important first."""
        return []

    def change_of(self, key: Any) -> Request | None:
        """A new change of one of the ``old_keys``."""
        return None

    def reads_after(self, change: Request, answer: Any) -> list[Request]:
        """The requests that show whether a change from ``change_of`` took effect."""
        return []

    def use_numbers(self) -> None:
        """Write 1000001, 1000002 and so on. Some programs take nothing else, and they are easy to find in a log."""
        self.writer = "1"
        self._digits = 6

    def unique(self) -> str:
        """A value that is written once in the whole run."""
        self._count += 1
        return f"{self.writer}{self._count:0{self._digits}}"

    def choose(self, *options: Any) -> Any:
        return options[min(int(self.draw() * len(options)), len(options) - 1)]


class ResumableWorkload(Workload):
    """One that can go on from the history of an earlier run; see ``clients/resuming.py``."""

    def recall(self, function: str, key: str, value: Any) -> Request:
        """The request behind a recorded invocation. The final reads then cover it."""
        return Request(function, key or None, () if value is None else (value,))

    def skip_to(self, serial: int) -> None:
        """Number new values and keys from here on."""
        self._count = serial


def ask(client: object, request: Request) -> Any:
    """Call the request's method on a system's client."""
    method = getattr(client, request.f.replace("-", "_"))
    if request.key is None:
        return method(*request.arguments)
    return method(request.key, *request.arguments)


def is_specified(workload: Workload) -> TypeIs[SpecifiedWorkload]:
    """Whether it is the workload of a specification. Unlike ``isinstance``, this does not import their code."""
    return workload._is_specified


def is_specified_class(workload: type[Workload]) -> TypeIs[type[SpecifiedWorkload]]:
    return workload._is_specified
