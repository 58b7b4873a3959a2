"""A Paxos with separate proposers on slow and lossy links, correct or with one mistake, that writes a run's record.

An instance depends only on its number. It takes the same steps with a mistake, until that mistake first changes one.
"""

import heapq
import itertools
import json
import math
import random
from collections import defaultdict

from harness.programs.consensus.checkers.ballot_order import readings
from harness.programs.consensus.checkers.mistake_opportunities import Electorate, Observed, count_exposures
from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.vote_requests import VoteRequests
from harness.record import situations
from harness.record.arrivals import Arrivals, Transmission
from harness.record.file_operations import write_file_operations
from harness.record.log_lines import LogLine
from harness.record.wire import WIRE
from tests.harness.programs.consensus.checkers.test_checks import Record, ns

MISTAKES = {
    "ignores the reported votes": situations.ADOPTED,
    "takes the lowest vote": situations.DIFFERENT_REPORTS,
    "takes the first vote": situations.DIFFERENT_REPORTS,
    "takes the last vote": situations.DIFFERENT_REPORTS,
    "needs one vote less": situations.VOTE_SHORT,
    "always votes": situations.LOWER_BALLOT,
    "forgets promises": situations.LOWER_AFTER_RESTART,
    "forgets votes": situations.REPORT_AFTER_RESTART,
}
"""A mistake -> the situation that it needs."""
ROUND_S = 4
DOWN_S = 0.05
QUIET_S = 0.2
"""An acceptor crashes only so long after its last step, so that none of its lines is in doubt."""


class PlantedCluster:
    def __init__(self, mistake="", acceptors=3, proposers=3):
        self._draw = random.Random()
        self._mistake = mistake
        self._acceptors = [f"a{number}" for number in range(acceptors)]
        self._quorum = acceptors // 2 + 1
        self._proposers = [f"p{number}" for number in range(proposers)]
        self._losses = {}
        self._now_s = 0.0
        self._events = []
        self._numbers = itertools.count()
        self._promised = {acceptor: defaultdict(int) for acceptor in self._acceptors}
        self._voted = {acceptor: {} for acceptor in self._acceptors}
        self._busy_s = dict.fromkeys(self._acceptors, 0.0)
        self._crashes_s = defaultdict(list)
        self._replies = defaultdict(dict)
        self._voters = defaultdict(set)
        self._lines = []
        self._wire = []
        self.truth = defaultdict(set)
        """A situation -> the instances in which an agent has met it."""
        self._promised_s = {}

    def play(self, instances):
        """In each instance, every proposer tries two ballots with a value of its own."""
        for instance in instances:
            self._draw.seed(instance)
            self._now_s += 1
            self._losses = {self._on_accept: self._draw.choice((0.1, 0.4, 0.6))}
            for attempt, (number, proposer) in itertools.product((1, 2), enumerate(self._proposers)):
                ballot = 10 * attempt + number
                begin_s = (attempt - 1 + self._draw.random()) * ROUND_S
                self._after(begin_s, self._broadcast, proposer, self._on_prepare, instance, ballot)
            for acceptor in self._acceptors * 3:
                self._after(self._draw.random() * 3 * ROUND_S, self._crash, acceptor)
            while self._events:
                self._now_s, _, action, arguments = heapq.heappop(self._events)
                action(*arguments)
        return self

    def _after(self, delay_s, action, *arguments):
        heapq.heappush(self._events, (self._now_s + delay_s, next(self._numbers), action, arguments))

    def _send(self, source, target, handler, *arguments):
        delay_s = 0.1 + self._draw.expovariate(1.5)
        text = json.dumps([handler.__name__, *arguments])
        row = ["message", ns(self._now_s), None, source, target, len(text), text]
        self._wire.append(row)
        if self._draw.random() >= self._losses.get(handler, 0.15):
            self._after(delay_s, self._arrive, source, target, handler, arguments, row)

    def _broadcast(self, source, handler, *arguments):
        for acceptor in self._acceptors:
            self._send(source, acceptor, handler, *arguments)

    def _arrive(self, source, target, handler, arguments, row):
        crashes_s = self._crashes_s[target]
        if not crashes_s or self._now_s > crashes_s[-1] + DOWN_S + QUIET_S:
            self._now_s = round(self._now_s, 6)
            row[2] = ns(self._now_s)
            handler(source, target, *arguments)

    def _print(self, node, text):
        self._busy_s[node] = self._now_s
        self._lines.append((self._now_s, node, 1 + len(self._crashes_s[node]), text))

    def _crash(self, acceptor):
        if self._now_s < self._busy_s[acceptor] + QUIET_S:
            return
        self._crashes_s[acceptor].append(self._now_s)
        self._busy_s[acceptor] = self._now_s
        if self._mistake == "forgets promises":
            votes = self._voted[acceptor].items()
            self._promised[acceptor] = defaultdict(int, {instance: ballot for instance, (ballot, _) in votes})
        if self._mistake == "forgets votes":
            self._voted[acceptor].clear()

    def _on_prepare(self, proposer, acceptor, instance, ballot):
        if ballot > self._promised[acceptor][instance]:
            self._promised[acceptor][instance] = ballot
            self._promised_s[acceptor, instance] = self._now_s
            self._print(acceptor, f"promised {instance} {ballot}")
            self._send(acceptor, proposer, self._on_promise, instance, ballot, self._voted[acceptor].get(instance))

    def _on_promise(self, acceptor, proposer, instance, ballot, vote):
        replies = self._replies[instance, ballot]
        replies[acceptor] = vote
        if len(replies) == self._quorum:
            self._note_reports(instance, {vote[1] for vote in replies.values() if vote})
            value = self._choice([vote for vote in replies.values() if vote]) or f"{proposer}/{instance}"
            self._broadcast(proposer, self._on_accept, instance, ballot, value)

    def _note_reports(self, instance, values):
        if values:
            self.truth[situations.ADOPTED].add(instance)
        if len(values) > 1:
            self.truth[situations.DIFFERENT_REPORTS].add(instance)

    def _note_lower_ballot(self, acceptor, instance):
        promised_s = self._promised_s.get((acceptor, instance), self._now_s)
        has_restarted = any(crash_s > promised_s for crash_s in self._crashes_s[acceptor])
        self.truth[situations.LOWER_AFTER_RESTART if has_restarted else situations.LOWER_BALLOT].add(instance)

    def _choice(self, votes):
        if not votes or self._mistake == "ignores the reported votes":
            return None
        wrong = {
            "takes the lowest vote": min(votes),
            "takes the first vote": votes[0],
            "takes the last vote": votes[-1],
        }
        _, value = wrong.get(self._mistake, max(votes))
        return value

    def _on_accept(self, proposer, acceptor, instance, ballot, value):
        promised = self._promised[acceptor]
        if ballot < promised[instance]:
            self._note_lower_ballot(acceptor, instance)
        if ballot < promised[instance] and self._mistake != "always votes":
            return
        if self._mistake != "does not raise its promise":
            promised[instance] = max(ballot, promised[instance])
        self._voted[acceptor][instance] = (ballot, value)
        self._print(acceptor, f"accepted {instance} {ballot} {value}")
        self._send(acceptor, proposer, self._on_vote, instance, ballot, value)

    def _on_vote(self, acceptor, proposer, instance, ballot, value):
        voters = self._voters[instance, ballot]
        voters.add(acceptor)
        if len(voters) == self._quorum - 1:
            self.truth[situations.VOTE_SHORT].add(instance)
        if len(voters) == self._quorum - (self._mistake == "needs one vote less"):
            self._print(proposer, f"learned {instance} {value}")

    def situations(self):
        """Those that it has reached, without the cost of writing a record."""
        steps = {"promised": [], "accepted": [], "learned": []}
        for at_s, node, incarnation, text in self._lines:
            kind, instance, ballot, value, *_ = *text.split(), ""
            steps[kind].append(Step(LogLine(ns(at_s), node, text, incarnation), node, instance, ballot, value))
        (reading,) = readings({step.ballot for step in steps["promised"] + steps["accepted"]})
        downtimes = {
            node: [(ns(at_s), ns(at_s + DOWN_S)) for at_s in self._crashes_s[node]] for node in self._acceptors
        }
        electorate = Electorate(dict(zip(self._acceptors, self._acceptors, strict=True)), self._quorum, downtimes)
        proposers = {ballot: self._proposers[int(ballot) % 10] for ballot in reading}
        arrivals = Arrivals(Transmission(sent, arrived or math.inf, *rest) for _, sent, arrived, *rest in self._wire)
        requests = VoteRequests(arrivals, steps["accepted"], proposers, lambda value: [value])
        observed = Observed(proposers, self._proposers, self._proposers, arrivals, requests)
        return count_exposures(steps["promised"], steps["accepted"], reading, electorate, observed)

    def record(self, directory):
        directory.mkdir()
        record = Record(directory)
        record.ended_s = self._now_s + 1
        record.declared |= {
            "roles": dict.fromkeys(self._acceptors, "acceptor") | dict.fromkeys(self._proposers, "proposer"),
            "needed": {"acceptor": self._quorum, "proposer": 1},
            "takers": tuple(self._proposers),
            "restarts": ("acceptor",),
            "submitted": "",
            "promised": r"promised (?P<instance>\d+) (?P<ballot>\d+)",
            "accepted": r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)",
        }
        logs = defaultdict(list)
        for at_s, node, incarnation, text in self._lines:
            logs[f"{node}.{incarnation}.log"].append(f"{at_s:12.6f} {text}\n")
        for name, lines in logs.items():
            (directory / "logs" / name).write_text("".join(lines))
        for acceptor in self._acceptors:
            for crash_s in self._crashes_s[acceptor]:
                record.fault("kill", acceptor, crash_s, crash_s + DOWN_S)
        (directory / WIRE).parent.mkdir()
        write_file_operations(directory, [])  # no crash has come during a write
        (directory / WIRE).write_text("".join(json.dumps(row) + "\n" for row in self._wire))
        return record
