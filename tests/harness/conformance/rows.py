"""The rows of the conformance matrix: one for each workload at each of its levels."""

from typing import NamedTuple

from harness.workloads.catalogue import find_workload
from tests.harness.conformance.stores import (
    AppliesTwice,
    Declined,
    Diverges,
    DropsWrites,
    LosesReplies,
    ServesStaleState,
    SkipsRecords,
)
from tests.harness.workloads.memory_system import MemorySystem


class State(MemorySystem):
    """Refuses a lock that is taken, and overdrafts."""

    def __init__(self):
        super().__init__()
        self.accounts = dict.fromkeys(self.accounts, 10)
        self.fences = iter(range(1, 10**9))
        self.identities = iter(range(10**9))

    def acquire(self, lock):
        if self.holder.get(lock):
            raise Declined("the lock is taken")
        return super().acquire(lock)

    def transfer(self, source, target, amount):
        if self.accounts[source] < amount:
            raise Declined("insufficient funds")
        super().transfer(source, target, amount)


class LeaseState:
    ttl_s = 0.1
    holder = None

    def __init__(self):
        self.token = 0
        self.expires_s = 0

    def acquire(self, name, client=None):
        if self.now_s < self.expires_s:
            raise Declined("the lease is taken")
        self.token += 1
        self.holder = client
        self.expires_s = self.now_s + self.ttl_s
        return self.token

    def renew(self, name, client=None):
        if client != self.holder or self.now_s >= self.expires_s:
            raise Declined("the lease has expired")
        self.expires_s = self.now_s + self.ttl_s

    def release(self, name, client=None):
        if client == self.holder:
            self.expires_s = 0


class Row(NamedTuple):
    workload: str
    exempt: dict = {}  # noqa: RUF012
    """Store -> why it does not apply."""
    lags: bool = False
    """Whether the correct store serves stale reads."""
    state: type = State
    """A deterministic state machine with the client's methods. It may read ``self.now_s`` and raise ``Declined``."""

    def applies(self, store):
        has_method = not store.needs or store.needs & set(find_workload(self.workload).needs)
        return bool(has_method) and store not in self.exempt


IDEMPOTENT = {AppliesTwice: "a repeated change has no effect"}
ANY_ORDER = {AppliesTwice: "a repeated write looks like a reordered one, which the level allows"}
MAY_BE_STALE = {ServesStaleState: "the level allows stale reads"}
NO_STATE = dict.fromkeys((DropsWrites, AppliesTwice, ServesStaleState, Diverges), "clients cannot see any state")
LOCK = {LosesReplies: "a lock without expiry stays taken if a reply is lost"}
LEASE = {AppliesTwice: "a repeated acquire is a grant that nobody sees, and that expires"}

ROWS = (
    *(
        row
        for name in ("register", "plain-register")
        for row in (
            Row(name),
            Row(f"{name}@read-after-write"),
            Row(f"{name}@sequential", lags=True),
            Row(f"{name}@session", lags=True),
            Row(f"{name}@eventual", ANY_ORDER | MAY_BE_STALE, lags=True),
        )
    ),
    *(
        row
        for name in ("decisions", "set")
        for row in (
            Row(name, IDEMPOTENT),
            Row(f"{name}@read-after-write", IDEMPOTENT),
            Row(f"{name}@sequential", IDEMPOTENT, lags=True),
            Row(f"{name}@session", IDEMPOTENT, lags=True),
            Row(f"{name}@eventual", IDEMPOTENT | MAY_BE_STALE, lags=True),
        )
    ),
    Row("broadcast", IDEMPOTENT | MAY_BE_STALE, lags=True),
    Row("counter"),
    Row("stale-counter", MAY_BE_STALE, lags=True),
    Row("pn-counter", MAY_BE_STALE, lags=True),
    Row("queue"),
    Row("fifo-queue"),
    Row("bank", MAY_BE_STALE, lags=True),
    Row("append"),
    Row("append@serializable", lags=True),
    Row("append@snapshot-isolation", lags=True),
    Row("append@read-committed", MAY_BE_STALE, lags=True),
    Row("append@read-uncommitted", MAY_BE_STALE, lags=True),
    Row("txn-register"),
    Row("txn-register@serializable", lags=True),
    Row("txn-register@snapshot-isolation", lags=True),
    Row("txn-register@read-committed", ANY_ORDER | MAY_BE_STALE, lags=True),
    Row("txn-register@read-uncommitted", ANY_ORDER | MAY_BE_STALE, lags=True),
    Row("lock", LOCK),
    Row("fenced-lock", LOCK),
    Row("log", lags=True),
    Row("versions"),
    Row("revisions"),
    Row("tags"),
    Row("watch"),
    Row("coalesced-watch", {SkipsRecords: "it may skip changes; WithholdsLastEvent covers the last one"}),
    Row("lease@ttl_ms=100", LEASE, state=LeaseState),
    Row("renewed-lease@ttl_ms=100", LEASE, state=LeaseState),
    Row("unique-ids", {AppliesTwice: "ids may have gaps"}),
    Row("echo", NO_STATE),
    Row("write-only", NO_STATE),
)
