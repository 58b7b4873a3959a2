"""Sessions: a command is refused as expired only if its session has been evicted, and is not executed afterwards.

There are at most ``limits.max_sessions`` sessions. The least recently used one, in log order, is evicted. So the number
of other sessions used since a client's last command shows whether that client's session must still exist or must have
been evicted, from the log alone. Where it is unclear whether a skipped command counts as a use, the check decides in
the system's favour. A command is attributed to the session that its client used last, or to the only one that the
client opened.

Rules
* sessions/opened-twice: a request to open a session creates only one, even if it is retried.
* sessions/expired-early: a command is not refused while its session should still exist.
* sessions/outlived: a command is not executed after its session should have been evicted.

Source: Ongaro's thesis, section 6.3.
"""

from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.paxos.checkers.violations import about_entry
from harness.record.results import CheckResult, Violation
from paxos_impl.decrees import DECREES

NAME = "sessions"
ABOUT = "A session is opened once, and expires only when it is the least recently used and the table is full."


class _Uses:
    """When each client's session was last used, as a position in the log."""

    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        self.used: dict[int, int] = {}
        """Client -> position of its last command, executed or not."""
        self.executed: dict[int, int] = {}
        """Client -> position of its last command that was executed."""

    def must_exist(self, client: int) -> bool:
        """Whether the session must exist: fewer than ``capacity`` others were used since its last executed command."""
        since = self.executed.get(client)
        if since is None:
            return False
        return sum(number > since for other, number in self.used.items() if other != client) < self.capacity

    def is_gone(self, client: int) -> bool:
        """Whether the session must have been evicted: at least ``capacity`` others were used since its last command."""
        since = self.used.get(client)
        if since is None or len(self.executed) <= self.capacity:
            return False
        return sum(number > since for other, number in self.executed.items() if other != client) >= self.capacity


def check(case: Case) -> CheckResult:
    uses = _Uses(case.plan.limits.max_sessions)
    used = uses.used
    executed = uses.executed
    opened: dict[int, list[int]] = {}
    session_of: dict[int, int] = {}
    violations: list[Violation] = []
    for now, entry in enumerate(case.entries):
        if entry.applied is None or entry.command.f in DECREES:
            continue
        command = entry.command
        why = entry.skip
        client = command.client
        if command.f == "open":
            if why is None:
                if uses.must_exist(client):
                    before = opened.get(client, [entry.slot])[-1]
                    what = (
                        f"opened another session for client {client}, "
                        f"whose session of slot {before} must still be there"
                    )
                    violations.append(about_entry("sessions/opened-twice", entry, what))
                opened.setdefault(client, []).append(entry.slot)
                session_of.pop(client, None)
        elif why is None:
            if len(executed) > uses.capacity and uses.is_gone(client):
                what = (
                    f"executed operation {command.seq} of client {client}, although {uses.capacity} other sessions "
                    "were used since its last one, so its session should have expired"
                )
                violations.append(about_entry("sessions/outlived", entry, what, key=command.key))
            session_of[client] = command.session
        elif why == "expired" and uses.must_exist(client):
            only = client not in session_of and len(opened.get(client, ())) == 1
            if only or session_of.get(client) == command.session:
                what = (
                    f"rejected operation {command.seq} of client {client} as expired, although fewer than "
                    f"{uses.capacity} other sessions were used since its last one"
                )
                violations.append(about_entry("sessions/expired-early", entry, what))
        used[client] = now
        if why is None:
            executed[client] = now
    summary = f"{len(opened)} sessions, none expired early or late"
    coverage = all_of(len(opened), "sessions")
    return conclude(NAME, ABOUT, case, ("decided",), violations, summary, {"sessions": len(opened)}, coverage=coverage)
