"""Answers: "ok" only for a command that was executed, "not leader" only from an agent that never proposed it.

Rules
* answer/not-executed: a client gets "ok" only when its command is chosen and applied (Paxos Made Simple 3).
* answer/refused: each request that reached an agent is proposed or refused, not both. A refusal means that the request will
  never be executed, so a client that asked only once reports that the operation did not happen.
* proposal/twice: a leader does not propose a command again that it has in flight, however often it is requested (Ongaro's
  thesis 6.3). Otherwise the retries of impatient clients would fill all slots.

Assumptions about the events
* Without ``request`` and ``told_answer`` nothing is checked.
* A leader's own slots begin where ``leader`` says. Below them it proposes inherited values, not client requests.
* A slot is in flight until a learner knows it as chosen or a quorum has voted in it. Late copies of a client's earlier
  commands are not checked. Nor are inherited commands, which may be requested again between "chosen" and "applied".
* ``applied`` comes from the first agent that applies a slot, with the value.
"""

from __future__ import annotations

from typing import Any

from harness.paxos.oracles.oracle import Sink, handlers_of, show
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot
from paxos_impl.decrees import MEMBER

Key = tuple[int, int]
"""(client, seq)"""


class _Requests:
    """The requests that one incarnation received, and their outcomes."""

    __slots__ = ("first_own", "incarnation", "inherited", "latest", "proposed", "refused", "requests", "slot_of")

    def __init__(self, incarnation: int) -> None:
        self.incarnation = incarnation
        self.first_own = 0
        self.requests: dict[Key, int] = {}
        self.proposed: dict[Key, int] = {}
        self.refused: dict[Key, int] = {}
        self.inherited: set[Key] = set()
        """Commands that the current leadership inherited."""
        self.slot_of: dict[Key, int] = {}
        """The slot in which the current leadership last proposed each command."""
        self.latest: dict[int, int] = {}
        """Client -> the highest seq that the current leadership proposed."""


class Answers:
    def __init__(self, sink: Sink, votes: Votes) -> None:
        self.sink = sink
        self.votes = votes
        self.executed: set[Key] = set()
        self.by_agent: dict[int, _Requests] = {}
        self.handlers = handlers_of(self)

    def _requests_of(self, agent: int, inc: int) -> _Requests:
        desk = self.by_agent.get(agent)
        if desk is None or desk.incarnation != inc:
            desk = self.by_agent[agent] = _Requests(inc)
        return desk

    def on_first_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        for command in value or ():
            self.executed.add((command.client, command.seq))

    def on_request(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        """``extra``: (client, seq)."""
        requests = self._requests_of(agent, inc).requests
        requests[extra] = requests.get(extra, 0) + 1

    def on_leader(self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any) -> None:
        desk = self._requests_of(agent, inc)
        desk.first_own, desk.inherited, desk.slot_of, desk.latest = slot, set(), {}, {}

    def on_propose(self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any) -> None:
        desk = self._requests_of(agent, inc)
        if slot < desk.first_own:
            desk.inherited.update(map(_name, value))
            return
        proposed, slot_of, latest = desk.proposed, desk.slot_of, desk.latest
        for command in value:
            client, seq = key = _name(command)
            if key in slot_of and seq == latest[client] and key not in desk.inherited:
                self._not_twice(agent, time_ns, ballot, slot, key, slot_of[key])
            slot_of[key] = slot
            latest[client] = max(seq, latest.get(client, seq))
            proposed[key] = proposed.get(key, 0) + 1
            if key in desk.refused:
                self._each_once(desk, agent, time_ns, key, f"proposes it in slot {slot} at {show(ballot)}")

    def _not_twice(self, agent: int, time_ns: int, ballot: Ballot, slot: int, key: Key, before: int) -> None:
        if before not in self.votes.chosen and not self.votes.has_quorum(before):
            what = (
                f"proposes command {key[1]} of client {key[0]} in slot {slot} at {show(ballot)}; it already has it in "
                f"flight in slot {before}"
            )
            self.sink.blame("proposal/twice", agent, what, time_ns, slot, ballot=ballot)

    def on_told_answer(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        """``value``: the status; ``extra``: (client, seq). A negative seq marks a request that takes no slot."""
        if extra[1] < 0:
            return
        if value == "ok":
            if extra not in self.executed:
                what = f"answers that command {extra[1]} of client {extra[0]} is done, but no node has applied it"
                self.sink.blame("answer/not-executed", agent, what, time_ns)
        elif value not in ("expired", "new_epoch"):  # these refusals come from the log, not from this agent
            desk = self._requests_of(agent, inc)
            desk.refused[extra] = desk.refused.get(extra, 0) + 1
            if extra in desk.proposed:
                self._each_once(desk, agent, time_ns, extra, f'refuses it ("{value}")')

    def _each_once(self, desk: _Requests, agent: int, time_ns: int, key: Key, what: str) -> None:
        requests, proposed, refused = desk.requests.get(key, 0), desk.proposed[key], desk.refused[key]
        if proposed + refused > requests:
            sentence = (
                f"handles command {key[1]} of client {key[0]} more often than it was requested ({requests} requests, "
                f"{proposed} proposals, {refused} refusals); the latest step is that it {what}"
            )
            self.sink.blame("answer/refused", agent, sentence, time_ns)


def _name(command: Any) -> Key:
    """(client, seq). Readmission decrees have no client and may share a seq, so they are distinguished by their node."""
    return (-1 - int(command.key) if command.f == MEMBER else command.client, command.seq)
