"""Console: the operator's tasks that are the same on one machine and over TCP."""

import os
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import msgspec

from paxos_impl.errors import NotExecuted, SetupError
from paxos_impl.library.admin.backup_file import write_backup
from paxos_impl.library.admin.backup_server import Page
from paxos_impl.library.admin.contents import Contents
from paxos_impl.library.admin.desk import BACKUP, PAGE, STATUS
from paxos_impl.library.admin.link import Link
from paxos_impl.library.admin.status import Finding, Report, Status, leader_among, summarise
from paxos_impl.messages import BUSY, MALFORMED, OK, Reply, Value

PAUSE_S = 0.05
_ELECTION_S = 2.0
"""How long ``status`` waits for an election to end."""
_HURRIED_S = 1.0
"""An attempt with less time may fail for that reason alone, so its error does not replace an earlier one."""


class Console(ABC):
    def __init__(self, timeout_s: float) -> None:
        if not timeout_s > 0:
            raise SetupError(f"timeout_s is {timeout_s!r}; it must be above 0")
        self._timeout_s = timeout_s

    @abstractmethod
    def _survey(self, until_s: float) -> dict[int, Finding]:
        """Ask every node for its report."""

    @abstractmethod
    def _open(self, node: Finding, until_s: float) -> Link:
        """Raises OSError."""

    def status(self) -> Status:
        """Ask every node how it is. This needs no majority, and reports an unreachable node instead of raising."""
        began_s = time.monotonic()
        while True:
            status = summarise(self._survey(began_s + self._timeout_s))
            running = [node for node in status.nodes if node.member and node.role != "unreachable"]
            is_electing = status.leader is None and len(running) > len(status.members) / 2
            if not is_electing or time.monotonic() - began_s > min(_ELECTION_S, self._timeout_s / 2):
                return status
            time.sleep(PAUSE_S)

    def backup(self, file: str | os.PathLike[str]) -> int:
        """Save every command that was acknowledged before this call. Returns the last slot in the backup.

        An earlier backup in ``file`` is replaced only by a complete one. Raises NotExecuted or SetupError.
        """
        contents = self._at_leader(lambda link, _: _download(link), "no backup was made")
        write_backup(Path(file), contents)
        return contents.slot

    def _at_leader[Result](self, task: Callable[[Link, dict[int, Finding]], Result], failure: str) -> Result:
        """Run the task on a link to the leader, and begin again while it raises OSError. Raises NotExecuted."""
        until_s = time.monotonic() + self._timeout_s
        reason = ""
        while time.monotonic() < until_s:
            is_hurried = until_s - time.monotonic() < _HURRIED_S
            findings = self._survey(until_s)
            leader = leader_among(findings)
            if leader is None:
                errors = [f"{one.address or one.name}: {one.error}" for one in findings.values() if one.error]
                if not reason or not is_hurried:
                    reason = "; ".join(["no leader answered", *errors])
            else:
                try:
                    with closing(self._open(findings[leader], until_s)) as link:
                        return task(link, findings)
                except OSError as error:
                    if not reason or not is_hurried:
                        reason = f"{findings[leader].name}: {error}"
            time.sleep(PAUSE_S)
        raise NotExecuted(f"{failure} within {self._timeout_s:g} s: {reason}")


class LocalConsole(Console):
    """For a ``Cluster``. ``open_link`` takes an agent's name, and the time limit."""

    def __init__(self, names: list[str], open_link: Callable[[str, float], Link], timeout_s: float) -> None:
        super().__init__(timeout_s)
        self._names = names
        self._open_link = open_link

    def _survey(self, until_s: float) -> dict[int, Finding]:
        findings = {}
        for node, name in enumerate(self._names):
            try:
                with closing(self._open_link(name, until_s)) as link:
                    findings[node] = Finding(name, None, report_of(link))
            except OSError as error:
                findings[node] = Finding(name, None, None, str(error))
        return findings

    def _open(self, node: Finding, until_s: float) -> Link:
        return self._open_link(node.name, until_s)


def report_of(link: Link) -> Report:
    return result_of(link.ask(STATUS), Report)


def result_of[Result](reply: Reply, kind: type[Result]) -> Result:
    """Raises SetupError if the request is invalid, and OSError if another attempt may succeed."""
    if reply.status == MALFORMED:
        raise SetupError(str(reply.result))
    if reply.status != OK:
        raise ConnectionError(str(reply.result))
    try:
        return msgspec.convert(reply.result, kind)
    except msgspec.ValidationError as error:
        raise ConnectionError(f"its answer cannot be decoded: {error}") from error


def _download(link: Link) -> Contents:
    while (reply := link.ask(BACKUP)).status == BUSY:
        time.sleep(PAUSE_S)
    contents = result_of(reply, Contents)
    pieces: list[bytes] = []
    values: list[Value] = []
    while True:
        link.extend()
        page = result_of(link.ask(PAGE), Page)
        if not page.snapshot and not page.values:
            return msgspec.structs.replace(contents, snapshot=b"".join(pieces), values=values)
        pieces.append(page.snapshot)
        values += page.values
