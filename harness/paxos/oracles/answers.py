"""Answers: "ok" only for a command that was executed, "not leader" only from a node that never proposed it.

Rules
* answer/not-executed: a client gets "ok" only when its command is chosen and applied (Paxos Made Simple 3).
* answer/refused: each request that reached a node is proposed or refused, not both. A refusal means that the request
  will never be executed, so a client that asked only once reports that the operation did not happen.
* proposal/twice: a leader does not propose a command again while that command is in flight, however often it is
  requested (Ongaro's thesis 6.3). Otherwise the retries of impatient clients would fill all slots.

Assumptions about the events
* Nothing is checked unless requests (``request``) and replies (``told_answer``) are reported.
* The ``leader`` event carries the leader's first new slot. Below that slot it proposes *inherited* values (those found
  in phase 1), not client requests.
* A slot is in flight until a learner knows it as chosen or a quorum has voted in it. Late copies of a client's earlier
  commands are not checked. Nor are inherited commands, which may be requested again between "chosen" and "applied".
* Only the first ``applied`` event of each slot is used, and it carries the slot's value.
"""

from typing import Any

import msgspec

from harness.checkers.agreed_log import Value
from harness.paxos.oracles.events import FirstFreeSlot, RequestId, Status, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot, client_name
from paxos_impl.extensions.decrees import MEMBER

Key = tuple[int, int]
"""(client, seq)"""


class _Requests(msgspec.Struct):
    """The requests that one incarnation received, and their outcomes."""

    incarnation: int
    first_new: int = 0
    """The first slot in which the current leadership proposes requests, rather than inherited values."""
    requests: dict[Key, int] = {}
    """How often each command has arrived. ``proposed`` and ``refused`` count what the agent did with it."""
    proposed: dict[Key, int] = {}
    refused: dict[Key, int] = {}
    inherited: set[Key] = set()
    """Commands that the current leadership inherited."""
    slot_of: dict[Key, int] = {}
    """The slot in which the current leadership last proposed each command."""
    latest: dict[int, int] = {}
    """Client -> the highest seq that the current leadership proposed."""


class Answers(BaseOracle):
    def __init__(self, sink: Sink, votes: Votes) -> None:
        super().__init__(sink)
        self.votes = votes
        self.executed: set[Key] = set()
        self.by_agent: dict[int, _Requests] = {}

    def _requests_of(self, agent: int, inc: int) -> _Requests:
        """Return this incarnation's record. Its first event replaces the record of the previous incarnation."""
        seen = self.by_agent.get(agent)
        if seen is None or seen.incarnation != inc:
            seen = self.by_agent[agent] = _Requests(inc)
        return seen

    def on_first_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Value | None, extra: Unused
    ) -> None:
        for command in value or ():
            self.executed.add((command.client, command.seq))

    def on_request(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: RequestId
    ) -> None:
        key = extra
        requests = self._requests_of(agent, inc).requests
        requests[key] = requests.get(key, 0) + 1

    def note_read(self, key: Key) -> None:
        """A leader has executed this read without the log, so it may answer "ok"."""
        self.executed.add(key)

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstFreeSlot, value: Unused, extra: Unused
    ) -> None:
        seen = self._requests_of(agent, inc)
        seen.first_new = slot
        seen.inherited = set()
        seen.slot_of = {}
        seen.latest = {}

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        seen = self._requests_of(agent, inc)
        if slot < seen.first_new:
            seen.inherited.update(map(_key_of, value))
            return
        proposed = seen.proposed
        slot_of = seen.slot_of
        latest = seen.latest
        for command in value:
            client, seq = key = _key_of(command)
            if key in slot_of and seq == latest[client] and key not in seen.inherited:
                self._check_not_in_flight(agent, time_ns, ballot, slot, key, slot_of[key])
            slot_of[key] = slot
            latest[client] = max(seq, latest.get(client, seq))
            proposed[key] = proposed.get(key, 0) + 1
            if key in seen.refused:
                self._check_handled_once(seen, agent, time_ns, key, f"proposes it in slot {slot} at {show(ballot)}")

    def _check_not_in_flight(self, agent: int, time_ns: int, ballot: Ballot, slot: int, key: Key, before: int) -> None:
        if before not in self.votes.chosen and not self.votes.has_quorum(before):
            what = (
                f"proposes {_describe(key)} in slot {slot} at {show(ballot)}; it already has it in "
                f"flight in slot {before}"
            )
            self.sink.blame("proposal/twice", agent, what, time_ns, slot, ballot=ballot)

    def on_told_answer(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Status, extra: RequestId
    ) -> None:
        status = value
        key = extra
        _, seq = key
        if seq < 0:  # marks a request that takes no slot
            return
        if status == "ok":
            if key not in self.executed:
                what = f"answers that {_describe(key)} is done, but no node has applied it"
                self.sink.blame("answer/not-executed", agent, what, time_ns)
        elif status not in ("expired", "new_epoch"):  # these refusals come from the log, not from this agent
            seen = self._requests_of(agent, inc)
            seen.refused[key] = seen.refused.get(key, 0) + 1
            if key in seen.proposed:
                self._check_handled_once(seen, agent, time_ns, key, f'refuses it ("{status}")')

    def _check_handled_once(self, seen: _Requests, agent: int, time_ns: int, key: Key, what: str) -> None:
        requests = seen.requests.get(key, 0)
        proposed = seen.proposed[key]
        refused = seen.refused[key]
        if proposed + refused > requests:
            sentence = (
                f"handles {_describe(key)} more often than it was requested ({requests} requests, "
                f"{proposed} proposals, {refused} refusals); the latest step is that it {what}"
            )
            self.sink.blame("answer/refused", agent, sentence, time_ns)


def _describe(key: Key) -> str:
    client, seq = key
    return f"command {seq} of client {client_name(client)}"


def _key_of(command: Any) -> Key:
    """Return (client, seq).

    Commands that readmit a node have no client and may share a seq, so they are keyed by that node, as a negative
    number that no client has.
    """
    if command.f == MEMBER:
        return -1 - int(command.key), command.seq
    return command.client, command.seq
