"""A Paxos with a phase 1 in each instance. Its roles are separate, or each node plays all. ``mistake`` plants one."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Any, NamedTuple

from benchmarks.schedules.cluster import Host
from benchmarks.schedules.safety import Ballot
from nemesis.triggers.printed_steps import ACCEPTED, LEARNED, PROMISED

TIMEOUT_S = 0.2
TICK_S = 0.05
Vote = tuple[Ballot, str]
Message = dict[str, Any]

IN_MEMORY = (
    *("ignores_votes", "picks_lowest", "picks_first", "picks_last", "picks_largest_value", "keeps_own_value"),
    *("ignores_promise", "vote_keeps_promise", "prepare_lowers_promise", "promise_erases_vote", "keeps_old_ballot"),
    *("reports_promised_ballot", "refusal_changes_vote", "compares_rounds", "stale_promise", "stale_ack"),
    *("keeps_promises", "keeps_acks", "commits_own_vote", "answers_with_vote"),
)
OF_DUPLICATES = ("double_promise", "double_ack")
OF_ACCEPTOR_RESTARTS = (
    *("promise_not_saved", "vote_not_saved", "loads_first_vote", "loads_no_ballot", "loads_promise_as_ballot"),
    *("loads_vote_as_promise", "replies_before_sync", "rewrites_in_place"),
)
OF_PROPOSER_RESTARTS = ("round_not_saved",)


class Layout(NamedTuple):
    acceptors: Sequence[int]
    proposers: Sequence[int]
    learners: Sequence[int]


class Acceptor:
    def __init__(self, host: Host, mistake: str) -> None:
        self._host = host
        self._mistake = mistake
        self._promised: dict[int, Ballot] = defaultdict(tuple)
        self.votes: dict[int, Vote] = {}
        for kind, instance, ballot, value in host.records:
            if kind != "round":
                self._load(kind, instance, ballot, value)

    def _load(self, kind: str, instance: int, ballot: Ballot, value: str) -> None:
        mistake = self._mistake
        if kind == "promise" and mistake == "loads_vote_as_promise" and instance in self.votes:
            return
        self._promised[instance] = max(ballot, self._promised[instance])
        if kind == "vote" and not (mistake == "loads_first_vote" and instance in self.votes):
            self.votes[instance] = ((0, 0) if mistake == "loads_no_ballot" else ballot, value)
        if mistake == "loads_promise_as_ballot" and instance in self.votes:
            self.votes[instance] = (self._promised[instance], self.votes[instance][1])

    def _refuses(self, message: Message) -> bool:
        promised = self._promised[message["instance"]]
        length = 1 if self._mistake == "compares_rounds" else 2
        if message["ballot"][:length] >= promised[:length]:
            return False
        self._reply(message, "refusal", promised=promised)
        return True

    def _reply(self, request: Message, kind: str, **fields: Any) -> None:
        self._host.send(request["sender"], {**request, "kind": kind, "sender": self._host.number, **fields})

    def on_prepare(self, message: Message) -> None:
        instance, ballot = message["instance"], message["ballot"]
        if self._refuses(message):
            if self._mistake == "prepare_lowers_promise":
                self._promised[instance] = ballot
            return
        vote = self.votes.get(instance)
        if vote and self._mistake == "reports_promised_ballot":
            vote = (self._promised[instance], vote[1])
        if self._mistake == "promise_erases_vote":
            self.votes.pop(instance, None)
        self._promised[instance] = ballot
        if self._mistake == "rewrites_in_place":
            self._rewrite_in_place(instance)
        if self._mistake != "promise_not_saved":
            self._host.write(("promise", instance, ballot, ""))
            self._host.sync()
        self._host.print_step(PROMISED, instance, ballot)
        self._reply(message, "promise", vote=vote)

    def _rewrite_in_place(self, instance: int) -> None:
        """It truncates the file of the instance, and then writes its vote again."""
        host = self._host
        host.records[:] = [record for record in host.records if record[:2] != ("vote", instance)]
        host.synced = len(host.records)
        if instance in self.votes:
            host.write(("vote", instance, *self.votes[instance]))

    def on_accept(self, message: Message) -> None:
        instance, ballot, value = message["instance"], message["ballot"], message["value"]
        old = self.votes.get(instance)
        if self._mistake != "ignores_promise" and self._refuses(message):
            if old and self._mistake == "refusal_changes_vote":
                self.votes[instance] = (old[0], value)
            return
        if self._mistake != "vote_keeps_promise":
            self._promised[instance] = max(ballot, self._promised[instance])
        if not (self._mistake == "keeps_old_ballot" and old and old[1] == value):
            self.votes[instance] = (ballot, value)
        if self._mistake == "replies_before_sync":
            self._host.print_step(ACCEPTED, instance, ballot, value)
            self._reply(message, "ack")
        self._host.write(("promise" if self._mistake == "vote_not_saved" else "vote", instance, *self.votes[instance]))
        self._host.sync()
        if self._mistake != "replies_before_sync":
            self._host.print_step(ACCEPTED, instance, ballot, value)
            self._reply(message, "ack")


class Node:
    """A proposer works on the first instance that it does not know. It hears of decisions only if it is a learner too."""

    def __init__(self, host: Host, layout: Layout, mistake: str) -> None:
        self._host = host
        self._layout = layout
        self._mistake = mistake
        self._acceptor = Acceptor(host, mistake)
        self._quorum = len(layout.acceptors) // 2 + 1
        rounds = [ballot[0] for kind, _, ballot, _ in host.records if kind == "round"]
        self._round = 0 if mistake == "round_not_saved" else max(rounds, default=0)
        self._log: list[str] = []
        self._pending: list[str] = []
        self._ballot: Ballot = ()
        self._instance = -1
        self._value = ""
        self._earlier_value = ""
        self._promises: list[tuple[int, Vote | None]] = []
        self._acks: list[int] = []
        self._deadline_s = 0.0

    def receive(self, message: Message) -> None:
        name = "on_" + message["kind"]
        (getattr(self, name, None) or getattr(self._acceptor, name))(message)

    def _broadcast(self, nodes: Sequence[int], kind: str, **fields: Any) -> None:
        me = self._host.number
        message = {"kind": kind, "sender": me, "instance": len(self._log), "ballot": self._ballot, **fields}
        for node in nodes:
            if node != me:
                self._host.send(node, message)
        if me in nodes:
            self.receive(message)

    def submit(self, value: str) -> None:
        self._pending.append(value)
        if not self._ballot:
            self._prepare()

    def tick(self) -> float:
        layout = self._layout
        if self._host.now_s >= self._deadline_s:
            self._prepare()
            if self._host.number in layout.learners and not self._ballot:
                self._broadcast([node for node in layout.proposers if node != self._host.number], "query")
        return TICK_S if self._host.number in layout.proposers else TIMEOUT_S

    # -- the proposer

    def _prepare(self) -> None:
        self._deadline_s = self._host.now_s + TIMEOUT_S * self._host.random.uniform(1, 2)
        self._ballot = ()
        if not self._pending:
            return
        is_retry = self._instance == len(self._log)
        self._instance = len(self._log)
        self._round += 1
        self._ballot = (self._round, self._host.number)
        self._host.write(("round", 0, self._ballot, ""))
        self._host.sync()
        if not (is_retry and self._mistake == "keeps_promises" and not self._value):
            self._promises = []
        if not (is_retry and self._mistake == "keeps_acks"):
            self._acks = []
        self._earlier_value = (self._value or self._earlier_value) if is_retry else ""
        self._value = ""
        self._broadcast(self._layout.acceptors, "prepare")

    def _is_current(self, message: Message, ignores_ballot: str) -> bool:
        is_same_ballot = message["ballot"] == self._ballot or self._mistake == ignores_ballot
        return bool(self._ballot) and message["instance"] == len(self._log) and is_same_ballot

    def on_refusal(self, message: Message) -> None:
        self._round = max(self._round, message["promised"][0])
        if self._is_current(message, ignores_ballot=""):
            self._deadline_s = min(self._deadline_s, self._host.now_s + self._host.random.uniform(0, 2 * TICK_S))

    def on_promise(self, message: Message) -> None:
        if self._value or not self._is_current(message, ignores_ballot="stale_promise"):
            return
        if message["sender"] not in dict(self._promises) or self._mistake == "double_promise":
            self._promises.append((message["sender"], message["vote"]))
        if len(self._promises) >= self._quorum:
            self._value = self._pick([vote for _, vote in self._promises if vote])
            self._broadcast(self._layout.acceptors, "accept", value=self._value)

    def _pick(self, votes: list[Vote]) -> str:
        if self._mistake == "keeps_own_value" and self._earlier_value:
            return self._earlier_value
        if not votes or self._mistake == "ignores_votes":
            return self._pending[0]
        wrong = {
            "picks_lowest": min(votes)[1],
            "picks_first": votes[0][1],
            "picks_last": votes[-1][1],
            "picks_largest_value": max(Counter(value for _, value in votes)),
        }
        return wrong.get(self._mistake, max(votes)[1])

    def on_ack(self, message: Message) -> None:
        if not self._value or not self._is_current(message, ignores_ballot="stale_ack"):
            return
        if message["sender"] not in self._acks or self._mistake == "double_ack":
            self._acks.append(message["sender"])
        if len(self._acks) >= self._quorum:
            self._broadcast(sorted({*self._layout.learners, self._host.number}), "chosen", values=[self._value])

    # -- the learner

    def on_query(self, message: Message) -> None:
        instance = message["instance"]
        values = self._log[instance:]
        if not values and self._mistake == "answers_with_vote" and instance in self._acceptor.votes:
            values = [self._acceptor.votes[instance][1]]
        if values:
            self._host.send(message["sender"], {"kind": "chosen", "instance": instance, "values": values})

    def on_chosen(self, message: Message) -> None:
        known = len(self._log)
        for instance, value in enumerate(message["values"], message["instance"]):
            if instance == len(self._log):
                self._learn(instance, value)
        if len(self._log) > known:
            self._prepare()

    def _learn(self, instance: int, value: str) -> None:
        if self._mistake == "commits_own_vote" and instance in self._acceptor.votes:
            value = self._acceptor.votes[instance][1]
        self._log.append(value)
        self._pending = [other for other in self._pending if other != value]
        if self._host.number in self._layout.learners:
            self._host.print_step(LEARNED, instance, value=value)
