"""Tells the clients when a node leaves, returns, catches up or takes over. See ``harness/programs/clients/aimed.py``."""

from collections import Counter

from harness.programs.consensus.checkers.skips import LEAST_SKIPPED
from harness.record.aimed_reads import Moment
from harness.record.rows import FaultEvent
from harness.runs.run import Run
from nemesis.faults import Trait, has_trait
from nemesis.scheduling.episodes.ballots import Ballots
from nemesis.triggers.printed_steps import (
    ACCEPTED,
    DECIDED,
    LEARNED,
    PROMISE_QUORUM,
    PROMISED,
    QUORUM,
    REPLIED,
    SKIPPED,
    PrintedStep,
)

LEAST_MISSED = 2
"""A node that was away for fewer decisions may not be behind at all."""
REPLIES_WHILE_BEHIND = 3
"""A node that has just returned may know no leader, and send a client on. It knows one soon after it has heard a peer."""


class ClientMoments:
    def __init__(self, run: Run, *, may_skip: bool) -> None:
        """``may_skip``: whether a jump in a learner's instances means that it has got a snapshot."""
        self._run = run
        self._may_skip = may_skip
        self._absences: Counter[int | None] = Counter()
        """Node -> the active faults that keep it away."""
        self._leader: int | None = None
        self._latest_instance: dict[int, int] = {}
        self._missed: Counter[int] = Counter()
        """Node -> the decisions since it has left."""
        self._behind: dict[int, int] = {}
        """A node that has returned -> at how many more of its replies it gets a read."""

    def follow_fault(self, row: FaultEvent) -> None:
        is_crash = has_trait(row.kind, Trait.RESTARTS)
        if self._run.phase != "torture" or not (is_crash or has_trait(row.kind, Trait.ISOLATES | Trait.FREEZES)):
            return
        for node, name in enumerate(self._run.names):
            if name in row.targets:
                self._follow_absence(node, has_begun=row.edge == "begin", is_crash=is_crash)

    def _follow_absence(self, node: int, *, has_begun: bool, is_crash: bool) -> None:
        self._absences[node] += 1 if has_begun else -1
        if self._absences[node]:
            if self._behind.pop(node, None):
                self._missed[node] = LEAST_MISSED
        elif self._missed.pop(node, 0) >= LEAST_MISSED:
            self._behind[node] = REPLIES_WHILE_BEHIND
        if has_begun and not is_crash:
            self._send(Moment.ABSENT, node)
        elif not has_begun and is_crash:
            self._send(Moment.RESTARTED, node)
        elif not self._absences[node]:
            self._send(Moment.RETURNED, node)

    def urgent_steps(self) -> tuple[str, ...]:
        """A vote can show a takeover only while a node is away."""
        is_urgent = {
            PROMISED: True,
            ACCEPTED: any(self._absences.values()),
            REPLIED: bool(self._behind),
            SKIPPED: self._may_skip,
        }
        return tuple(filter(is_urgent.get, is_urgent))

    def follow_step(self, step: PrintedStep, events: list[str], ballots: Ballots) -> None:
        if DECIDED in events:
            self._missed.update(node for node in range(len(self._run.names)) if self._absences[node])
        if step.kind == REPLIED and step.party.node in self._behind:
            self._follow_reply(step.party.node)
        if step.kind == LEARNED and step.instance.isdecimal() and self._may_skip:
            self._follow_learner(step.party.node, int(step.instance))
        is_election = PROMISE_QUORUM in events and not step.instance
        if is_election or QUORUM in events:
            self._follow_leader(ballots.proposer_of(step.ballot).node, is_election=is_election)

    def _follow_reply(self, node: int) -> None:
        self._send(Moment.BEHIND, node)
        self._behind[node] -= 1
        if not self._behind[node]:
            del self._behind[node]

    def _follow_leader(self, leader: int, *, is_election: bool) -> None:
        """Without a promise for all instances, a proposer takes over by getting votes while the previous one is away."""
        has_taken_over = self._leader not in (None, leader) and self._absences[self._leader] > 0
        if is_election or has_taken_over:
            self._send(Moment.ELECTED, leader)
        self._leader = leader

    def _follow_learner(self, node: int, instance: int) -> None:
        latest = self._latest_instance.get(node)
        if latest is not None and instance > latest + LEAST_SKIPPED:
            self._send(Moment.SKIPPED, node)
        self._latest_instance[node] = max(instance, latest or 0)

    def _send(self, moment: Moment, node: int) -> None:
        if self._run.phase == "torture":
            self._run.backend.send_to_clients(f"aim {moment} {node}")
