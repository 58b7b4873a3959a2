"""Adds up the printed steps: who has promised, voted and learned what, and whose ballot that was.

It serves only to aim faults, so it trusts every line and reads no values. The checkers work from the logs.
"""

from collections import Counter, defaultdict
from typing import NamedTuple

from msgspec.structs import replace

from nemesis.targets import majority_size
from nemesis.tolerance.fault_model import FaultModel
from nemesis.triggers import printed_steps
from nemesis.triggers.printed_ballots import Ballot, likeliest_reading, parts_of
from nemesis.triggers.printed_steps import ACCEPTED, LEARNED, PROMISED, Party, PrintedStep

_Agent = tuple[Party, str]


class Declared(NamedTuple):
    """What a system file declares about its steps."""

    model: FaultModel
    patterns: dict[str, str]
    """The kind of a step -> its regular expression."""
    acceptors: int = 0
    vote_quorum: int = 0
    learner_roles: tuple[str, ...] = ()
    single_decree: bool = False
    claims_catch_up: bool = True


class Ballots:
    def __init__(self, declared: Declared) -> None:
        self._declared = declared
        model = declared.model
        self._roles = [model.role_of(node) for node in model.nodes]
        self._is_one_program = model.is_one_program
        self._takers = {number for number, node in enumerate(model.nodes) if node in model.takers}
        self._agents: dict[tuple[str, str, str], dict[_Agent, None]] = defaultdict(dict)
        """(kind of step, instance, ballot) -> the agents that have taken it, in order."""
        self._ballots: dict[str, dict[str, None]] = defaultdict(dict)
        """Instance -> the ballots that have votes there, in order."""
        self._askers: dict[str, dict[Party, Party | None]] = defaultdict(dict)
        """Ballot -> each acceptor in it -> whose message it had last received."""
        self._spellings: dict[Ballot, str] = {}
        """Each ballot's text, as it was first printed."""
        self._positions: Counter[_Agent] = Counter()
        self._ages: dict[str, int] = {}
        """Instance -> how many others had appeared before it."""
        self._repliers: dict[Party, set[Party]] = defaultdict(set)
        """A sender -> those that have replied to its latest broadcast."""
        self._leading = ""
        """The highest ballot that a quorum has promised for all instances. A lower one may complete its quorum later."""
        self.latest: dict[Party, PrintedStep] = {}
        """Each acceptor's latest promise or vote."""
        self.learners: dict[Party, None] = {}
        self._acceptor_count = 0
        self._promise_quorum = self._vote_quorum = 0
        self._processes: dict[tuple[bool, str], Party] = {}
        """(Whether it learns, its printed name) -> an agent's latest process."""

    def numbered(self, step: PrintedStep) -> PrintedStep | None:
        """The step with its instance, even if the line has none, and with the first spelling of its ballot.

        None if its pattern does not apply to that node.
        """
        declared = self._declared
        if step.kind == LEARNED and declared.learner_roles and self.role_of(step.party) not in declared.learner_roles:
            return None
        if step.ballot and (spelling := self._spellings.setdefault(parts_of(step.ballot), step.ballot)) != step.ballot:
            step = replace(step, ballot=spelling)
        if declared.single_decree:
            return replace(step, instance="1")
        if step.kind == LEARNED and not step.instance:
            self._positions[step.party, step.agent] += 1
            return replace(step, instance=str(self._positions[step.party, step.agent]))
        return step

    def add(self, step: PrintedStep) -> list[str]:
        """Returns the events that the step is, in any instance. A line that is printed again is none."""
        if step.kind == printed_steps.REPLIED:
            return self._add_reply(step)
        party = step.party
        if party.pid and step.agent:
            self._forget_predecessor(step)
        agents = self._agents[step.kind, step.instance, step.ballot]
        agent = (party, step.agent)
        if agent in agents:
            return []
        agents[agent] = None
        position = len(agents)
        if position == 1:
            self._ages.setdefault(step.instance, len(self._ages))
        if step.kind == LEARNED:
            self.learners[party] = None
            if position > 1:
                return [printed_steps.NEXT_LEARNER]
            self._repliers.clear()
            return [printed_steps.FIRST_LEARNER, printed_steps.DECIDED]
        is_new_acceptor = party not in self.latest
        self.latest[party] = step
        if is_new_acceptor:
            self._acceptor_count = len(self.acceptors())
            self._promise_quorum, self._vote_quorum = self.quorums()
        self._askers[step.ballot][party] = step.senders[0] if step.senders else None
        return self._add_promise(step, position) if step.kind == PROMISED else self._add_vote(step, position)

    def _add_promise(self, step: PrintedStep, position: int) -> list[str]:
        events = [printed_steps.PROMISE] if position == 1 else []
        if position == self._promise_quorum:
            events.append(printed_steps.PROMISE_QUORUM)
            if not step.instance and not (self._leading and self.is_below(step.ballot, self._leading)):
                self._leading = step.ballot
        return events

    def _add_vote(self, step: PrintedStep, position: int) -> list[str]:
        events = []
        if position == 1:
            events.append(printed_steps.VOTE)
            self._ballots[step.instance][step.ballot] = None
        if position == self._vote_quorum:
            events.append(printed_steps.QUORUM)
        return events

    def _forget_predecessor(self, step: PrintedStep) -> None:
        """An agent of one program that was started again is another process, but no further acceptor or learner."""
        key = (step.kind == LEARNED, step.agent)
        predecessor = self._processes.get(key, step.party)
        self._processes[key] = step.party
        if predecessor != step.party:
            (self.learners if step.kind == LEARNED else self.latest).pop(predecessor, None)

    def _add_reply(self, step: PrintedStep) -> list[str]:
        is_voting_process = bool(step.party.pid) and step.party in self.latest
        only_learns = step.party in self.learners and not self.takes_values(step.party) and not is_voting_process
        if only_learns or not step.senders:
            return []
        repliers = self._repliers[step.senders[0]]
        is_next_round = step.party in repliers and len(repliers) > 1
        if step.party in repliers:
            repliers.clear()
        repliers.add(step.party)
        return [printed_steps.REPLY, printed_steps.NEXT_ROUND] if is_next_round else [printed_steps.REPLY]

    def role_of(self, party: Party) -> str:
        return self._roles[party.node]

    def acceptors(self) -> list[Party]:
        """The silent nodes of their roles count too."""
        return self.with_peers(list(self.latest))

    def with_peers(self, parties: list[Party]) -> list[Party]:
        if self._is_one_program:
            return parties
        roles = set(map(self.role_of, parties))
        return [Party(number) for number, role in enumerate(self._roles) if role in roles]

    def acceptor_count(self) -> int:
        return self._declared.acceptors or self._acceptor_count

    def quorums(self) -> tuple[int, int]:
        """The sizes of phases 1 and 2."""
        count = self.acceptor_count()
        if vote_quorum := self._declared.vote_quorum:
            return count - vote_quorum + 1, vote_quorum
        return majority_size(count), majority_size(count)

    def can_open_episode(self, step: PrintedStep) -> bool:
        """Not if another ballot has a vote in its instance. Nor a vote for a replaced leader, which needs no rival."""
        if step.kind == ACCEPTED and self._leading not in ("", step.ballot):
            return False
        return self._ballots.get(step.instance, {}).keys() <= {step.ballot}

    def is_below(self, ballot: str, other: str) -> bool:
        """By the likeliest order of all ballots that were printed so far."""
        reading = likeliest_reading({ballot, other, *self._spellings.values()})
        return reading[ballot] < reading[other]

    def is_newer(self, instance: str, other: str) -> bool:
        return self._ages[instance] > self._ages.get(other, -1)

    def behind(self, step: PrintedStep) -> PrintedStep | None:
        """The promise or vote that names the step's ballot. None if no votes are printed."""
        if step.kind in (PROMISED, ACCEPTED):
            return step
        if ballots := self._ballots.get(step.instance):
            return replace(step, kind=ACCEPTED, ballot=next(reversed(ballots)))
        return self.latest.get(step.party) or next(reversed(self.latest.values()), None)

    def authors(self, kind: str, instance: str, ballot: str = "") -> list[Party]:
        return list(dict.fromkeys(party for party, _ in self._agents.get((kind, instance, ballot), ())))

    def proposer_of(self, ballot: str) -> Party:
        """The agent that explains most steps of the ballot: each follows one of its messages, or is its own.

        A lone step is its author's own if that takes values, because a leader votes before its request has arrived.
        """
        askers = self._askers[ballot]
        explained = Counter([*askers, *filter(None, askers.values())])
        return max(
            explained, key=lambda party: (explained[party], self.takes_values(party), self._is_own(party, ballot))
        )

    def _is_own(self, party: Party, ballot: str) -> bool:
        """Breaks a tie. The roles of processes are unknown, and they are usually separate."""
        return (party in self._askers[ballot]) != self._is_one_program

    def takes_values(self, party: Party) -> bool:
        return not self._is_one_program and party.node in self._takers
