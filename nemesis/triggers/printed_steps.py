"""The steps of a consensus program as a backend reports them, and the triggers and targets that refer to them."""

from collections.abc import Callable, Mapping
from typing import NamedTuple, Protocol, runtime_checkable

import msgspec

STEP = "step:"
"""The prefix of the events and targets below. Alone, it is the event by which a backend says that it has new steps."""
RIVAL = "rival-"

# The kinds of step. The first three are the names of a system file's patterns.
PROMISED = "promised"
ACCEPTED = "accepted"
LEARNED = "learned"
REPLIED = "replied"
SKIPPED = "skipped"
"""Only in a ``StepWait``: a learner does not go on with its next instance."""

# The events, without their prefix.
PROMISE = "promise"
PROMISE_QUORUM = "promise-quorum"
VOTE = "vote"
QUORUM = "quorum"
FIRST_LEARNER = "learned"
NEXT_LEARNER = "learned-again"
DECIDED = "decided"
CAUGHT_UP = "caught-up"
REPLY = "reply"
NEXT_ROUND = "reply-again"
REPLY_AFTER_RETURN = "reply-after-return"
OF_MESSAGES = (REPLY, NEXT_ROUND, REPLY_AFTER_RETURN)
OF_BALLOTS = (PROMISE, PROMISE_QUORUM, VOTE, QUORUM)

EVENTS: dict[str, str] = {
    PROMISE: "a ballot gets its first promise",
    PROMISE_QUORUM: "a quorum has promised a ballot",
    VOTE: "a ballot gets its first vote",
    QUORUM: "a quorum has voted in a ballot, so its value is chosen",
    **{RIVAL + event: f"like `{STEP}{event}`, in a ballot at which no earlier stage began" for event in OF_BALLOTS},
    FIRST_LEARNER: "the first learner prints the instance",
    NEXT_LEARNER: "another learner prints it",
    DECIDED: "any instance is learned for the first time",
    CAUGHT_UP: "each running learner has printed an instance that was decided after the latest stage began",
    REPLY: "an agent sends its first message since it has received one; it need not print anything",
    NEXT_ROUND: "several agents have replied to one sender, and one of them does so again, as at a ballot's first vote",
    REPLY_AFTER_RETURN: f"like `{STEP}{REPLY}`, by an agent that an earlier stage had taken away, as while it catches up",
}
_NOUNS = {
    PROMISE: "first promise",
    PROMISE_QUORUM: "quorum of promises",
    VOTE: "first vote",
    QUORUM: "quorum of votes",
    FIRST_LEARNER: "first learner",
    NEXT_LEARNER: "further learner",
    DECIDED: "decision",
    CAUGHT_UP: "catch-up of all learners",
    REPLY: "reply",
    NEXT_ROUND: "second reply",
    REPLY_AFTER_RETURN: "reply after a return",
}
TARGETS: dict[str, str] = {
    "author": "the agent that took the step",
    "proposer": "the proposer of the step's ballot",
    "rivals": "the other nodes that take values",
    "voter": "one acceptor that has promised or voted in that ballot",
    "voters": "all of those",
    "bystander": "one acceptor that has not",
    "bystanders": "all of those",
    "learners": "the learners that have not printed the instance",
    "returning": "the agents that the previous stage took away",
    "others": "the agents of the author's role, except the author and those returning",
    "untouched": "the agents of the author's role that no earlier stage took away",
    "sender": "the agent whose message the author had last received",
}
PROCESSES = "processes"
"""The argument of a fault on some processes of one node: their ids, separated by commas. The scheduler sets it."""


class Party(NamedTuple):
    """Whom a fault can hit: a node, or in a cluster of one node, one of its processes."""

    node: int
    pid: int = 0


class PrintedStep(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A field is empty if the pattern has no such group."""

    kind: str
    party: Party
    senders: tuple[Party, ...] = ()
    """Who sent the party's latest message, and who had last sent one to that sender."""
    agent: str = ""
    instance: str = ""
    ballot: str = ""
    value: str = ""


class StepWait(msgspec.Struct, frozen=True, gc=False):
    """The steps that might make the scheduler act. It holds until the nodes next stop, and errs towards stopping."""

    kind: str
    count: int = 1
    """Nothing happens before there are steps in so many different instances or ballots."""
    instance: str = ""
    """The steps of other instances do not count."""
    recent_steps: int | None = None
    """For learners: an instance counts only if it is first learned later, or was within so many steps."""


EACH_STEP = tuple(StepWait(kind) for kind in (PROMISED, ACCEPTED, LEARNED))


@runtime_checkable
class PrintedStepHost(Protocol):
    """A backend that can stop all nodes at a printed step.

    A stop is costly. While ``STEP`` is watched, the backend must stop only at a step that ends one of the waits.
    It may report the other steps later, but before any other event. It notices replies only while one is awaited.
    """

    def follow_steps(self, patterns: Mapping[str, str], waits: Callable[[], tuple[StepWait, ...]]) -> None:
        """``patterns``: a kind of step -> its regular expression. Call this before the nodes start."""

    def take_steps(self) -> list[PrintedStep]:
        """The steps since the last call, in order."""


def pids_in(argument: object) -> list[int]:
    return list(map(int, filter(None, str(argument).split(","))))


def is_step(event_or_target: str) -> bool:
    return event_or_target.startswith(STEP)


def in_words(event: str) -> str:
    """Such as "a rival's first vote"."""
    name = event.removeprefix(STEP)
    return f"a rival's {_NOUNS[name.removeprefix(RIVAL)]}" if name.startswith(RIVAL) else f"a {_NOUNS[name]}"


def words_of(target: str) -> list[str]:
    return target.removeprefix(STEP).split(",")


def pattern_for(event: str) -> str:
    """The acceptors' pattern that the event needs, if any."""
    patterns = {PROMISE: PROMISED, PROMISE_QUORUM: PROMISED, VOTE: ACCEPTED, QUORUM: ACCEPTED}
    return patterns.get(event.removeprefix(STEP).removeprefix(RIVAL), "") if is_step(event) else ""
