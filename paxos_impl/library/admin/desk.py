"""Desk: answers an operator's inquiries, at any node and without the log.

An inquiry is a request with the function ``operator``, and its topic as the key.
"""

from collections.abc import Callable
from typing import Any

from paxos_impl.library.admin.backup_server import BackupServer
from paxos_impl.library.admin.status import Report
from paxos_impl.library.safety.learners import LibraryLearner
from paxos_impl.library.safety.replica import LibraryReplica
from paxos_impl.messages import MALFORMED, OK, Command, Reply, Request
from paxos_impl.parts import Parts
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.states import LEADING
from paxos_impl.runtime.agent import Agent, Handler
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context

INQUIRY = "operator"
STATUS = "status"
DIGEST = "digest"
BACKUP = "backup"
PAGE = "page"
ENROL = "enrol"
_SILENT_TIMEOUTS = 3
"""A leader reports a member that has been silent for this many election timeouts."""


class Desk(Component):
    def __init__(self, agent: Agent) -> None:
        super().__init__(agent.context)
        self.agent = agent
        self.proposer = agent if isinstance(agent, Proposer) else None
        self.learner = agent if isinstance(agent, LibraryLearner) else None
        self.topics: dict[str, Callable[[Command], tuple[str, Any]]] = {
            STATUS: lambda _: (OK, self.report()),
            DIGEST: lambda _: (OK, self.digest()),
        }
        """Topic -> the function that returns the status and the result of the reply."""
        if isinstance(agent, LibraryReplica):
            self.proposer = agent.proposer
            self.learner = agent.learner
            backups = BackupServer(agent)
            self.topics |= {BACKUP: backups.begin, PAGE: backups.next_page}
        self._on_command: Handler = agent.handlers.get(Request, lambda *_: None)
        agent.handlers[Request] = self.on_request

    def on_request(self, source: int, message: Request) -> None:
        command = message.command
        if command.f != INQUIRY:
            self._on_command(source, message)
            return
        if command.key in self.topics:
            status, result = self.topics[command.key](command)
        else:
            status, result = MALFORMED, f"a {self.config.role} does not offer {command.key[:40]!r}"
        self.send(source, Reply(command.client, command.seq, status, result, self.node))

    def leads(self) -> bool:
        return self.proposer is not None and self.proposer.leadership.state == LEADING

    def report(self) -> Report:
        applied = self.learner.applied_slot() if self.learner else None
        members = sorted(self.local.members().latest) if self.config.collapsed else None
        if self.proposer is None or not self.leads():
            return Report(applied=applied, members=members, problems=self.problems())
        since_ns = self.context.now_ns - _SILENT_TIMEOUTS * self.config.election_timeout_ns
        heard_ns = self.proposer.followers.heard_ns
        unheard = [node for node in self.proposer.quorums.voters() if heard_ns.get(node, since_ns) <= since_ns]
        return Report(True, self.proposer.leadership.ballot, applied, members, unheard, self.problems())

    def digest(self) -> int | None:
        """A user's snapshot may encode one state in several ways, so only the results of such a machine are covered."""
        if self.learner is None:
            return None
        if self.learner.code.is_built_in:
            return self.learner.state_digest()
        return self.learner.applier.outcomes

    def problems(self) -> list[str]:
        problems = self.learner.problems() if self.learner else []
        admitted_since = self.local.members().latest.get(self.node, 0) if self.config.collapsed else 0
        marker = self.context.marker
        if marker is not None and admitted_since > marker.since:
            problems.append("its directory has been replaced by a newer one; empty it, and let the node rejoin")
        elif self.context.forgot:  # even if it has not learned yet that it is a member
            problems.append(f"does not vote until a majority readmits it, because {self.context.forgot}")
        return problems


def operated(parts: Parts, on_made: Callable[[Desk], None] = lambda _: None) -> Parts:
    """The same parts, for an agent with a desk."""

    class OperatedParts(Parts):
        def make_agent(self, context: Context) -> Agent:
            agent = parts.make_agent(context)
            on_made(Desk(agent))
            return agent

    return OperatedParts(**vars(parts))
