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

from harness.checkers.agreed_log import Entry
from harness.checkers.case import Case, conclude
from harness.checkers.coverage import all_of
from harness.paxos.checkers.violations import about_entry
from harness.record.results import CheckResult, Violation
from harness.record.rows import client_name
from paxos_impl.extensions.decrees import DECREES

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


class _SessionRules:
    """Checks the commands of the log, in order."""

    def __init__(self, capacity: int) -> None:
        self.uses = _Uses(capacity)
        self.opened: dict[int, list[int]] = {}
        """Client -> the slots in which it has opened sessions."""
        self.session_of: dict[int, int] = {}
        """Client -> the session of its last executed command, unless it has opened another one since."""
        self.violations: list[Violation] = []

    def add(self, position: int, entry: Entry) -> None:
        command = entry.command
        client = command.client
        if entry.skip is None:
            if command.f == "open":
                self._on_open(entry)
            else:
                if self.uses.is_gone(client):
                    self._report_outlived(entry)
                self.session_of[client] = command.session
            self.uses.executed[client] = position
        elif entry.skip == "expired" and command.f != "open":
            self._check_expiry(entry)
        self.uses.used[client] = position

    def _on_open(self, entry: Entry) -> None:
        client = entry.command.client
        slots = self.opened.setdefault(client, [])
        if self.uses.must_exist(client):
            before = slots[-1] if slots else entry.slot
            name = client_name(client)
            what = f"opened another session for client {name}, whose session of slot {before} must still be there"
            self.violations.append(about_entry("sessions/opened-twice", entry, what))
        slots.append(entry.slot)
        self.session_of.pop(client, None)

    def _report_outlived(self, entry: Entry) -> None:
        command = entry.command
        what = (
            f"executed operation {command.seq} of client {client_name(command.client)}, although {self.uses.capacity} other "
            "sessions were used since its last one, so its session should have expired"
        )
        self.violations.append(about_entry("sessions/outlived", entry, what, key=command.key))

    def _check_expiry(self, entry: Entry) -> None:
        """A late command may belong to an earlier session of its client, and is then rightly refused."""
        command = entry.command
        client = command.client
        if client in self.session_of:
            is_current_session = self.session_of[client] == command.session
        else:
            is_current_session = len(self.opened.get(client, ())) == 1
        if is_current_session and self.uses.must_exist(client):
            what = (
                f"rejected operation {command.seq} of client {client_name(client)} as expired, although fewer than "
                f"{self.uses.capacity} other sessions were used since its last one"
            )
            self.violations.append(about_entry("sessions/expired-early", entry, what))


def check(case: Case) -> CheckResult:
    rules = _SessionRules(case.plan.limits.max_sessions)
    for position, entry in enumerate(case.entries):
        if entry.applied is not None and entry.command.f not in DECREES:  # the cluster's own commands have no session
            rules.add(position, entry)
    sessions = len(rules.opened)
    summary = f"{sessions} sessions, none expired early or late"
    coverage = all_of(sessions, "sessions")
    return conclude(
        NAME, ABOUT, case, ("decided",), rules.violations, summary, {"sessions": sessions}, coverage=coverage
    )
