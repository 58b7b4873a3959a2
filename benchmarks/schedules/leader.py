"""Runs the Multi-Paxos of ``benchmarks/own_paxos`` in the model, and plants further mistakes in it."""

from importlib import import_module
from typing import Any

from benchmarks.schedules.cluster import Host
from nemesis.triggers.printed_steps import LEARNED, PROMISED

core: Any = import_module("benchmarks.own_paxos.programs.leader.core")
"""It stands for a user's program, and has no type annotations."""
TICK_S = 0.05
FURTHER_MISTAKES = (
    *("keeps_old_ballot", "reports_promised_ballot", "loads_first_vote", "loads_no_ballot", "loads_promise_as_ballot"),
    *("compaction_drops_promise", "compaction_drops_votes", "promise_erases_votes", "serves_votes", "keeps_promises"),
    *("trusts_older_vote", "forgets_own_votes", "late_accept_cuts_log"),
)


class _Replica(core.Replica):  # type: ignore[misc]
    votes: dict[int, Any]
    promises: dict[int, Any]

    def replay(self, kind: str, *fields: Any) -> None:
        if kind == "vote" and self.bug == "loads_first_vote" and fields[0] in self.votes:
            return
        super().replay(kind, *fields)
        if kind == "vote" and self.bug == "loads_no_ballot":
            self.votes[fields[0]] = ((0, 0), fields[2])
        if self.bug == "loads_promise_as_ballot":
            self.votes = {slot: (self.promised, value) for slot, (_, value) in self.votes.items()}

    def vote(self, slot: int, ballot: Any, value: str, sync: bool = True) -> None:
        old = self.votes.get(slot)
        super().vote(slot, ballot, value, sync)
        if self.bug == "keeps_old_ballot" and old and old[1] == value:
            self.votes[slot] = old
        if self.bug == "late_accept_cuts_log" and not old and slot + 4 in self.votes:
            self.votes = {other: vote for other, vote in self.votes.items() if other <= slot}

    def admit(self, message: dict[str, Any]) -> bool:
        if self.bug != "vote_keeps_promise" or message["type"] == "prepare" or message["ballot"] <= self.promised:
            return bool(super().admit(message))
        self.step_down()
        return True

    def promise(self, ballot: Any) -> None:
        self.earlier_promise = self.promised
        super().promise(ballot)

    def report(self, first: int) -> dict[str, Any]:
        report: dict[str, Any] = super().report(first)
        if self.bug == "reports_promised_ballot":
            report["votes"] = [[slot, self.earlier_promise, value] for slot, _, value in report["votes"]]
        if self.bug == "promise_erases_votes":
            self.votes = {}
        return report

    def campaign(self, ballot: Any) -> None:
        earlier = self.promises
        super().campaign(ballot)
        if self.bug == "keeps_promises" and len(earlier) < self.quorum:
            self.promises = earlier | self.promises
        if self.bug == "forgets_own_votes":
            self.promises[self.me] = []

    def on_fetch(self, message: dict[str, Any]) -> None:
        known = self.known(message["first"])
        if self.bug == "serves_votes":
            known["decided"] += [[slot, value] for slot, (_, value) in self.votes.items() if slot >= self.applied]
        self.send(message["from"], "catchup", **known)

    def on_catchup(self, message: dict[str, Any]) -> None:
        if self.bug == "trusts_older_vote":
            own = {slot: value for slot, (_, value) in self.votes.items()}
            message = message | {"decided": [[slot, own.get(slot, value)] for slot, value in message["decided"]]}
        super().on_catchup(message)


class Node:
    """It is the replica's ``io``. The replica numbers its nodes from 1."""

    def __init__(self, host: Host, size: int, mistake: str) -> None:
        self._host = host
        self._mistake = mistake
        self.write = host.write
        self.sync = host.sync
        self._replica = _Replica(host.number + 1, size, self, list(host.records), host.now_s, mistake, host.random)

    def receive(self, message: dict[str, Any]) -> None:
        self._replica.receive(message, self._host.now_s)

    def submit(self, value: str) -> None:
        self.receive({"type": "request", "value": value})

    def tick(self) -> float:
        self._replica.tick(self._host.now_s)
        return TICK_S

    def send(self, to: int, message: dict[str, Any]) -> None:
        self._host.send(to - 1, message)

    def rewrite(self, records: list[Any]) -> None:
        dropped = {"compaction_drops_promise": "promise", "compaction_drops_votes": "vote"}.get(self._mistake)
        self._host.rewrite([record for record in records if record[0] != dropped])

    def say(self, line: str) -> None:
        kind, *words = line.split()
        if kind == PROMISED:
            self._host.print_step(kind, ballot=_ballot(words[0]))
        elif kind == LEARNED:
            self._host.print_step(kind, words[0], value=words[1])
        elif kind == "accepted":
            self._host.print_step(kind, words[0], _ballot(words[1]), words[2])


def _ballot(text: str) -> tuple[int, ...]:
    return tuple(map(int, text.split(".")))
