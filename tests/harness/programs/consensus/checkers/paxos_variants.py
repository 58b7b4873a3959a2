"""A small model of many kinds of Paxos, correct or with one mistake, that prints what a user's program would."""

import random
from collections import defaultdict
from dataclasses import dataclass

from harness.programs.consensus.checkers.ballot_order import readings
from harness.programs.consensus.checkers.printed_record import Step
from harness.programs.consensus.checkers.step_order.uncertainty import Gap, Uncertainty
from harness.programs.consensus.checkers.vote_rules import VoteRules
from harness.record.log_lines import LogLine

INSTANCES = ("0", "1")
PROPOSERS = (9, 10, 11)
FIRST_BALLOT = (0, PROPOSERS[0])
STEPS = 400


@dataclass(frozen=True)
class Variant:
    acceptors: int = 3
    vote_quorum: int = 2
    one_promise_for_all: bool = False
    first_ballot_skips_phase_1: bool = False
    prints_before_storing: bool = False
    prints_repeated_steps: bool = True
    vote_is_promise: bool = True
    spelling: str = "({}, 'p{}')"
    mistake: str = ""

    @classmethod
    def correct(cls, seed):
        rng = random.Random(seed)
        acceptors = rng.randint(3, 5)
        switches = [rng.random() < 0.5 for _ in range(5)]
        return cls(acceptors, rng.randint(1, acceptors), *switches, rng.choice(("({}, 'p{}')", "{}.{}", "{}-{}")))


class Crash(Exception):
    pass


class KnownCrashes(Uncertainty):
    """A crash can lose or hide only a step of its own moment."""

    def __init__(self, crashes_ns, idle_crashes_ns):
        self.crashes_ns = crashes_ns
        self.idle_gaps = [Gap(time_ns, time_ns, needs_request=True) for time_ns in idle_crashes_ns]

    def may_be_lost(self, step):
        return step.time_ns in self.crashes_ns[step.agent]

    def precedes(self, first, second):
        return first.time_ns < second.time_ns

    def gaps(self, agent):
        return self.idle_gaps + [Gap(time_ns, time_ns) for time_ns in self.crashes_ns[agent]]


class Model:
    """Messages arrive in any order, twice or never. An acceptor may crash between a print and a store."""

    def __init__(self, variant, seed):
        self.variant = variant
        self.rng = random.Random(seed)
        self.now_ns = 0
        self.messages = []
        self.acceptors = [f"a{number}" for number in range(variant.acceptors)]
        self.promised = {acceptor: defaultdict(tuple) for acceptor in self.acceptors}
        self.voted = {acceptor: {} for acceptor in self.acceptors}
        self.replies = defaultdict(list)
        self.voters = defaultdict(set)
        self.printed = defaultdict(list)
        self.crashes_ns = defaultdict(list)
        self.proposed_ns = {}
        self.crash_share = self.rng.choice((0, 0.03, 0.2))
        self.rounds = dict.fromkeys(PROPOSERS, 0)
        if variant.first_ballot_skips_phase_1:
            self.broadcast(self.on_accept, INSTANCES[0], FIRST_BALLOT, "first")
        for _ in range(STEPS):
            self.step()

    def step(self):
        self.now_ns += self.rng.choice((1, 1000))
        if not self.messages or self.rng.random() < 0.1:
            proposer = self.rng.choice(PROPOSERS)
            self.rounds[proposer] += 1
            scope = "" if self.variant.one_promise_for_all else self.rng.choice(INSTANCES)
            self.broadcast(self.on_prepare, scope, (self.rounds[proposer], proposer))
            return
        message = self.messages.pop(self.rng.randrange(len(self.messages)))
        fate = self.rng.choice(["arrives"] * 5 + ["lost", "repeated"])
        if fate == "repeated":
            self.messages.append(message)
        handler, acceptor, *arguments = message
        try:
            if fate != "lost":
                handler(acceptor, *arguments)
        except Crash:
            self.crashes_ns[acceptor].append(self.now_ns)
            if self.variant.mistake == "forgets promises":
                self.promised[acceptor].clear()
            if self.variant.mistake == "forgets votes":
                self.voted[acceptor].clear()

    def broadcast(self, handler, *arguments):
        self.messages += [(handler, acceptor, *arguments) for acceptor in self.acceptors]

    def print(self, kind, agent, instance, ballot, value=""):
        number, proposer = ballot
        if self.variant.mistake == "shares ballots":
            proposer = 0
        line = LogLine(self.now_ns, agent, "")
        self.printed[kind].append(Step(line, agent, instance, self.variant.spelling.format(number, proposer), value))

    def store_and_print(self, state, key, new, line):
        is_printed = self.variant.prints_repeated_steps or state.get(key) != new
        for action in ("print", "store") if self.variant.prints_before_storing else ("store", "print"):
            if action == "store":
                state[key] = max(state.get(key, new), new)
            elif is_printed:
                self.print(*line)
            if self.rng.random() < self.crash_share:
                raise Crash

    def on_prepare(self, acceptor, scope, ballot):
        if ballot >= self.promised[acceptor][scope]:
            self.store_and_print(self.promised[acceptor], scope, ballot, ("promised", acceptor, scope, ballot))
            self.messages.append((self.on_promise, acceptor, scope, ballot, dict(self.voted[acceptor])))

    def on_promise(self, acceptor, scope, ballot, voted):
        variant = self.variant
        replies = self.replies[ballot]
        if acceptor in dict(replies) and variant.mistake != "counts a promise twice":
            return
        replies.append((acceptor, voted))
        needed = variant.acceptors - variant.vote_quorum + 1 - (variant.mistake == "small quorum")
        if len(replies) != needed:
            return
        for instance in (scope,) if scope else INSTANCES:
            votes = sorted(voted[instance] for _, voted in replies if instance in voted)
            value = f"value of {ballot}"
            if votes and variant.mistake != "ignores votes":
                _, value = votes[0] if variant.mistake == "takes the lowest vote" else votes[-1]
            self.proposed_ns.setdefault(value, self.now_ns)
            self.broadcast(self.on_accept, instance, ballot, value)

    def on_accept(self, acceptor, instance, ballot, value):
        scope = "" if self.variant.one_promise_for_all else instance
        if ballot < self.promised[acceptor][scope] and self.variant.mistake != "always votes":
            return
        line = ("accepted", acceptor, instance, ballot, value)
        self.store_and_print(self.voted[acceptor], instance, (ballot, value), line)
        if self.variant.vote_is_promise:
            self.promised[acceptor][scope] = ballot
        self.messages.append((self.on_vote, acceptor, instance, ballot, value))

    def on_vote(self, acceptor, instance, ballot, value):
        voters = self.voters[instance, value if self.variant.mistake == "counts across ballots" else ballot]
        voters.add(acceptor)
        if len(voters) >= self.variant.vote_quorum:
            self.print("learned", "learner", instance, ballot, value)

    def learners_disagree(self):
        learned = {(step.instance, step.value) for step in self.printed["learned"]}
        return len(learned) > len(dict(learned))

    def broken_rules(self, idle_crashes_ns=(), knows_submissions=False):
        """``idle_crashes_ns``: when all acceptors also restarted, while they were storing nothing."""
        promises, votes = self.printed["promised"], self.printed["accepted"]
        uncertainty = KnownCrashes(self.crashes_ns, idle_crashes_ns)
        submitted_ns = self.proposed_ns if knows_submissions else {}
        votings = [
            VoteRules(self.acceptors, self.variant.vote_quorum, reading, uncertainty, submitted_ns, promises, votes)
            for reading in readings({step.ballot for step in promises + votes})
        ]
        return min(({breach.rule for breach in one.breaches(self.printed["learned"])} for one in votings), key=len)
