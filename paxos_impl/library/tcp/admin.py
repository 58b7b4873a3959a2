"""Admin: an operator's access to nodes on TCP."""

import threading
import time
from collections import Counter
from collections.abc import Iterable
from contextlib import closing
from ssl import SSLContext

from paxos_impl.errors import NotExecuted, OutcomeUnknown, SetupError
from paxos_impl.library.admin.console import PAUSE_S, Console, report_of, result_of
from paxos_impl.library.admin.desk import DIGEST, ENROL
from paxos_impl.library.admin.link import ANSWER_S, Link
from paxos_impl.library.admin.status import Finding, summarise
from paxos_impl.library.tcp.addresses import parse_address, parse_addresses
from paxos_impl.library.tcp.admin_link import TcpLink
from paxos_impl.library.tcp.client_network import DEFAULT_CLUSTER
from paxos_impl.library.tcp.credentials import credentials_of
from paxos_impl.library.tcp.roster import Roster
from paxos_impl.library.tcp.wire import Hello
from paxos_impl.messages import BUSY, MALFORMED, NO_NODE, OK, UNKNOWN_SLOT
from paxos_impl.settings import NODES_MAX

TIMEOUT_S = 30.0
_Answer = tuple[Hello | None, Finding]


class Admin(Console):
    """Operates the cluster that has nodes at these addresses. One that runs is enough to find the others.

    It keeps no connection open. ``timeout_s`` limits each call, except for a transfer that makes progress.
    ``ssl`` and ``secret`` are as for ``connect``.
    """

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        cluster: str = DEFAULT_CLUSTER,
        ssl: SSLContext | None = None,
        secret: str | None = None,
        timeout_s: float = TIMEOUT_S,
    ) -> None:
        super().__init__(timeout_s)
        self._addresses = [str(address) for address in parse_addresses(addresses)]
        self._cluster = cluster
        self._credentials = credentials_of(ssl, secret)

    def add(self, node: str) -> None:
        """Make the running node with this address or name a member, once it has caught up. You can repeat the call.

        Raises SetupError, NotExecuted or OutcomeUnknown.
        """
        self._change(_Change(node, is_adding=True))

    def remove(self, node: str) -> None:
        """The opposite of ``add``, with the same errors. When it returns, you can stop the node."""
        self._change(_Change(node, is_adding=False))

    def digest(self, address: str) -> int:
        """A checksum of all results at this node, and of the state of a ``KeyValueStore``. Raises NotExecuted.

        The nodes of an idle cluster have equal ones. The node pauses while it reads its state.
        """
        until_s = time.monotonic() + self._timeout_s
        try:
            with closing(TcpLink(parse_address(address), self._cluster, self._credentials, until_s)) as link:
                return result_of(link.ask(DIGEST), int)
        except OSError as error:
            raise NotExecuted(f"{address} gave no digest: {error}") from error

    def _change(self, change: _Change) -> None:
        try:
            self._at_leader(change.ask, change.failure)
        except NotExecuted as error:
            if not change.was_sent:
                raise
            raise OutcomeUnknown(
                f"the change was not confirmed within {self._timeout_s:g} s: {change.reason}. "
                "It may still happen; check the status, or repeat it"
            ) from error

    def _open(self, node: Finding, until_s: float) -> Link:
        return TcpLink(parse_address(node.address or ""), self._cluster, self._credentials, until_s)

    def _survey(self, until_s: float) -> dict[int, Finding]:
        until_s = (time.monotonic() + until_s) / 2  # a silent node must leave time for the task itself
        answers = self._ask_all(self._addresses, (time.monotonic() + until_s) / 2)
        hellos = [hello for hello, _ in answers.values() if hello]
        if not hellos:
            return {place: finding for place, (_, finding) in enumerate(answers.values())}
        ((cluster, _),) = Counter(map(_cluster_of, hellos)).most_common(1)
        hellos = [hello for hello in hellos if _cluster_of(hello) == cluster]
        roster = max((hello.addresses for hello in hellos), key=len) or self._addresses
        reached = {hello.sender for hello in hellos}
        others = [address for node, address in enumerate(roster) if node not in reached and address not in answers]
        answers |= self._ask_all(others, until_s)
        findings = {hello.sender: one for hello, one in answers.values() if hello and _cluster_of(hello) == cluster}
        for node, address in enumerate(roster):
            if node not in findings:
                _, finding = answers[address]
                error = finding.error or "a node of another cluster, or with another number, has this address"
                findings[node] = Finding(f"r{node}", address, None, error)
        return findings

    def _ask_all(self, addresses: list[str], until_s: float) -> dict[str, _Answer]:
        """Ask all at once, so that their positions can be compared. A slow name lookup is abandoned."""
        answers: dict[str, _Answer] = {one: (None, Finding("?", one, None, "no answer")) for one in addresses}
        until_s = min(until_s, time.monotonic() + 2 * ANSWER_S)

        def ask(address: str) -> None:
            answers[address] = self._ask(until_s, address)

        threads = [threading.Thread(target=ask, args=(address,), daemon=True) for address in addresses]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(max(0.0, until_s - time.monotonic()))
        return dict(answers)

    def _ask(self, until_s: float, address: str) -> _Answer:
        try:
            with closing(TcpLink(parse_address(address), self._cluster, self._credentials, until_s)) as link:
                return link.hello, Finding(f"r{link.hello.sender}", address, report_of(link))
        except OSError as error:
            return None, Finding("?", address, None, error.strerror or str(error))


class Newcomer(Admin):
    """A node that is about to join, or to start again."""

    def majority_runs(self, code: str) -> bool:
        """Whether most members run the code with this digest."""
        members = self.status().members
        answers = self._ask_all(self._addresses, time.monotonic() + self._timeout_s)
        running = {finding.name for hello, finding in answers.values() if hello and hello.code == code}
        return len(running.intersection(members)) > len(members) / 2

    def enrol(self, address: str) -> Roster:
        """Get a number from the leader, so that two newcomers get different ones. Raises SetupError."""
        try:
            return self._at_leader(lambda link, _: result_of(link.ask(ENROL, address), Roster), "could not join")
        except NotExecuted as error:
            raise SetupError(str(error)) from error


def _cluster_of(hello: Hello) -> tuple[str, str]:
    return hello.members, hello.origin or ""


class _Change:
    """One change of members, which may be put to several leaders."""

    def __init__(self, node: str, is_adding: bool) -> None:
        self._node = str(parse_address(node)) if ":" in str(node) else node
        self._is_adding = is_adding
        self.failure = f"{node} was not {'added' if is_adding else 'removed'}"
        self.was_sent = False
        self.reason = "the leader did not answer"

    def ask(self, link: Link, findings: dict[int, Finding]) -> None:
        number = self._checked_number(findings)
        add, remove = (number, NO_NODE) if self._is_adding else (NO_NODE, number)
        self.was_sent = True
        reply = link.ask_for_change(add, remove, UNKNOWN_SLOT)
        while reply.status == BUSY:
            self.reason = reply.why
            time.sleep(PAUSE_S)
            reply = link.ask_for_change(add, remove, reply.of)
        if reply.status == MALFORMED:
            raise SetupError(f"{self.failure}: {reply.why}")
        if reply.status != OK:
            raise ConnectionError("it is no longer the leader")

    def _checked_number(self, findings: dict[int, Finding]) -> int:
        number = next((node for node, one in findings.items() if self._node in (one.name, one.address)), None)
        if self._is_adding:
            if number is None or findings[number].report is None:
                raise ConnectionError(f"no node of this cluster runs as {self._node}; start it with --join")
            if len({*summarise(findings).members, findings[number].name}) > NODES_MAX:
                raise SetupError(f"{self.failure}: a cluster has at most {NODES_MAX} members")
        if number is None:
            known = ", ".join(f"{one.name} at {one.address}" for one in findings.values())
            raise SetupError(f"the cluster has no node {self._node}; it has {known}")
        return number
