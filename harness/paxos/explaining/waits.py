"""What an agent waits for, read from its memory. The agent is not asked, and nothing is changed."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.text.lists import joined
from harness.text.plurals import count, plural
from harness.text.times import span
from paxos_impl.acceptor import Acceptor
from paxos_impl.learner import Learner
from paxos_impl.messages import NO_NODE, Accept, CatchUp, FetchPage, Prepare, PreVote
from paxos_impl.node import Node
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.states import LEADING, POLLING, PREPARING
from reports.wording import ballot_name, shown


class Wait(NamedTuple):
    agent: int
    text: str
    """Continues the agent's name."""
    is_blocked: bool = False
    """False if the agent merely has no work."""
    asks: tuple[type, ...] = ()
    """The messages with which it asks for what it lacks."""
    peers: Collection[int] | None = None
    """Whose answer it lacks; None if that of any node would do."""
    slot: int | None = None
    timer: str = ""
    """The timer that makes it try again."""
    is_timer_set: bool = False
    is_for_sync: bool = False


def waits_of(process: SimulatedProcess, now_ns: int) -> list[Wait]:
    if process.node is None:
        reason = f": {shown(process.crashed, 120)}" if process.crashed else ""
        return [Wait(process.id, f"is down{reason}")]
    if process.paused:
        return [Wait(process.id, "is paused")]
    try:
        return list(_Reader(process.node, process.clock.read_ns(now_ns)).waits())
    except AttributeError as error:  # the code under test may have renamed a field
        return [Wait(process.id, f"has a state that cannot be read ({error})")]


class _Reader:
    def __init__(self, node: Node, clock_ns: int) -> None:
        self._node = node
        self._id = node.id
        self._names = node.context.config.names
        self._clock_ns = clock_ns

    def waits(self) -> Iterator[Wait]:
        agent = self._node.agent
        yield from self._of_barrier()
        if self._node.context.forgot:
            yield Wait(self._id, "has lost its disk, and does not vote until it is readmitted")
        proposer = getattr(agent, "proposer", agent)
        if isinstance(proposer, Proposer):
            yield self._of_proposer(proposer)
        learner = getattr(agent, "learner", agent)
        if isinstance(learner, Learner):
            yield self._of_learner(learner)
        if isinstance(agent, Acceptor):
            yield Wait(self._id, "waits for a Prepare or an Accept")

    def _listed(self, agents: Collection[int]) -> str:
        return joined([self._names[agent] for agent in sorted(agents)]) or "nobody"

    def _retrying(self, timer: str, wait: Wait) -> Wait:
        is_set = timer in self._node.timers
        text = wait.text if is_set else f"{wait.text}, and its `{timer}` timer is not set"
        return wait._replace(text=text, timer=timer, is_timer_set=is_set, is_blocked=wait.is_blocked or not is_set)

    def _of_barrier(self) -> Iterator[Wait]:
        held = self._node.gate.held
        if not held:
            return
        log = self._node.log
        offset, _, message = held[0]
        text = (
            f"holds back {count(len(held), 'message')}, starting with {type(message).__name__}, until its log is synced "
            f"to offset {offset:,}; it is synced to {log.durable:,}, and {'a' if log.syncing else 'no'} sync is running"
        )
        yield Wait(self._id, text, is_blocked=not log.syncing, is_for_sync=True)

    def _of_proposer(self, proposer: Proposer) -> Wait:
        leadership = proposer.leadership
        if leadership.state == LEADING:
            return self._of_leader(proposer)
        if leadership.state == PREPARING:
            what = f"promises for ballot {ballot_name(leadership.ballot)}"
            promised = proposer.collector.book.last_page.keys() & proposer.collector.book.completed
            return self._retrying("retransmit", self._for_quorum(what, Prepare, promised, proposer.quorums.electors()))
        if leadership.state == POLLING:
            election = proposer.election
            what = f"pre-votes for ballot {ballot_name(election.polled)}"
            wait = self._for_quorum(what, PreVote, election.pre_votes, proposer.quorums.electors())
            return self._retrying("election", wait)
        if leadership.leader == NO_NODE:
            return self._retrying("election", Wait(self._id, "knows no leader", is_blocked=True, asks=(PreVote,)))
        return self._retrying("election", Wait(self._id, f"follows {self._names[leadership.leader]}"))

    def _for_quorum(self, what: str, asks: type, answered: Collection[int], asked: Collection[int]) -> Wait:
        missing = set(asked) - set(answered)
        has = f"has {plural(len(answered), 'that', 'those')} of {self._listed(answered)}"
        text = f"waits for {what} from {self._listed(missing)} (it {has if answered else 'has none'})"
        return Wait(self._id, text, is_blocked=True, asks=(asks,), peers=missing)

    def _of_leader(self, proposer: Proposer) -> Wait:
        slots = proposer.slots
        leads = f"leads ballot {ballot_name(proposer.leadership.ballot)}"
        if queued := len(proposer.requests.queue):
            leads += f" with {count(queued, 'command')} queued"
        first_open = slots.commit + 1
        proposal = slots.proposals.get(first_open)
        if proposal is not None:
            acceptors = proposer.quorums.acceptors_of(proposal)
            wait = self._for_quorum(f"votes in slot {first_open}", Accept, proposal.accepted_by, acceptors)
            age = span(max(0, self._clock_ns - proposal.sent_ns))
            text = f"{leads}, and {wait.text}; it last sent the Accept {age} ago"
            return self._retrying("retransmit", wait._replace(text=text, slot=first_open))
        if first_open < slots.next_slot:
            text = f"{leads}, and waits for slot {first_open}, which is neither chosen nor in flight"
            return Wait(self._id, text, is_blocked=True, slot=first_open)
        if reads := len(proposer.read_only.waiting):
            return Wait(self._id, f"{leads}, and has not answered {count(reads, 'read')}", is_blocked=True)
        return Wait(self._id, f"{leads}, and has no slot in flight", is_blocked=bool(queued))

    def _of_learner(self, learner: Learner) -> Wait:
        applied = learner.applier.applied
        known = max(learner.catch_up.known_commit, max(learner.chosen.decided, default=0))
        text = f"has applied {count(applied, 'slot')}"
        if known <= applied:
            return Wait(self._id, text)
        if applied + 1 in learner.chosen.decided:
            return Wait(self._id, f"{text}, although it has the value of the next one", is_blocked=True)
        text = f"waits for the value of slot {applied + 1}, and knows that slot {known} is chosen"
        wait = Wait(self._id, text, is_blocked=True, asks=(CatchUp, FetchPage), slot=applied + 1)
        return self._retrying("catch_up", wait) if learner.catch_up.known_commit > applied else wait
