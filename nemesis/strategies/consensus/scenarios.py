"""Generates episodes: the orders of steps in which the mistakes of Paxos show.

Each scenario is a few stages. An absence ends when the others have acted, so no scenario knows whether there is a leader.
The measured pace only limits the wait.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault, Parameter
from nemesis.faults.fault import LONGEST_NS, UNTIL_THE_END
from nemesis.faults.partition import HELD, IN_FLIGHT, LOST
from nemesis.plan import MILLISECOND
from nemesis.strategies.consensus.time_scale import TimeScale
from nemesis.tolerance.fault_model import FaultModel, named_nodes
from nemesis.triggers import FAULT, ordinal, printed_steps
from nemesis.triggers.printed_steps import RIVAL, STEP

VOTE = STEP + printed_steps.VOTE
QUORUM = STEP + printed_steps.QUORUM
PROMISE_QUORUM = STEP + printed_steps.PROMISE_QUORUM
RIVAL_VOTE = STEP + RIVAL + printed_steps.VOTE
RIVAL_QUORUM = STEP + RIVAL + printed_steps.QUORUM
RIVAL_PROMISE_QUORUM = STEP + RIVAL + printed_steps.PROMISE_QUORUM
DECIDED = STEP + printed_steps.DECIDED
REPLY = STEP + printed_steps.REPLY
NEXT_ROUND = STEP + printed_steps.NEXT_ROUND

PARTITION = "partition"
OTHER_REMOVAL_SHARE = 0.1
"""So many absences are not of the kind after which the others went on in the trial."""
SPREAD_SHARE = 0.2
WINDOW_SHARE = 0.8
"""If nobody goes on without an agent, so many partitions stop only its current calls, and let it answer new ones."""
LONG_LAG = (20, 30)
"""In instances: enough to pass a snapshot of a program that has made one in the trial."""

Stage = list[Fault]


class Printed(NamedTuple):
    """Which steps a system file declares, beside the learners'."""

    votes: bool = False
    promises: bool = False
    promises_in_instance: bool = False
    """Whether each instance has a phase 1 of its own."""
    single_decree: bool = False


class Writer:
    """Writes the stages of each scenario. ``in_flight``: what this run's partitions may do to messages."""

    def __init__(
        self,
        model: FaultModel,
        scale: TimeScale,
        printed: Printed,
        in_flight: Sequence[str],
        draw: Draw,
        *,
        restarts: bool,
    ) -> None:
        self.restarts = restarts and can_restart(model)
        self.model = model
        self.scale = scale
        self.printed = printed
        self._in_flight = in_flight
        self._draw = draw

    # -- with the acceptors' steps

    def three_ballots(self) -> Iterator[Stage]:
        """One value gets a minority, and another is chosen. A third ballot then hears of both."""
        yield self._away(VOTE, "proposer,voters" + self._maybe(",bystanders"), RIVAL_QUORUM)
        yield self._away(RIVAL_QUORUM, "proposer,voters", RIVAL_QUORUM) + self._sometimes_restart(
            RIVAL_QUORUM, "returning"
        )

    def hidden_choice(self) -> Iterator[Stage]:
        """A value is chosen, and as few as possible know of it."""
        yield self._away(QUORUM, "proposer,voters", RIVAL_QUORUM)

    def forgetful_voter(self) -> Iterator[Stage]:
        """The same, but the voter that is left restarts. If nodes play all roles, that may be the proposer."""
        if len(self.model.roles) == 1 and self._draw() < 0.5:
            stage = self._cut(QUORUM, "voters", RIVAL_QUORUM, LOST) + self._lose_in_flight(QUORUM, "proposer")
            yield stage + self._restart(QUORUM, "proposer", after_reply=True, prefers_power=True)
        else:
            stage = self._away(QUORUM, "proposer,voters", RIVAL_QUORUM)
            yield stage + self._restart(QUORUM, "voters", after_reply=True, prefers_power=True)

    def crash_after_takeover(self) -> Iterator[Stage]:
        """A new proposer crashes just before it stores what it may have sent. Its older requests arrive after that."""
        yield self._cut(VOTE, "proposer", RIVAL_PROMISE_QUORUM, HELD)
        yield list(map(self._with_spread, self._cut(RIVAL_PROMISE_QUORUM, "returning", FAULT + "crash", HELD)))
        kind, *_ = self._of("kill", "power")
        yield [Fault(kind, STEP + "author", trigger="before file:write *", duration_ns=MILLISECOND, name="crash")]

    def late_request(self) -> Iterator[Stage]:
        """An old request arrives after a newer promise, and perhaps after the acceptor's restart."""
        first = choice(self._draw, (VOTE, PROMISE_QUORUM)) if self.printed.promises_in_instance else VOTE
        linger_ns = 2 * self.scale.reaction_ns + self.scale.flight_ns
        old_proposer = self._hold(first, "proposer", RIVAL_PROMISE_QUORUM, linger_ns)
        yield old_proposer if first == VOTE else _one_way(old_proposer, "mute")
        stage = self._away(RIVAL_PROMISE_QUORUM, "proposer", QUORUM, limit_ns=self.scale.patience_ns // 2)
        yield stage + self._restart(RIVAL_PROMISE_QUORUM, "voters", after_reply=True)

    def missed_promise(self) -> Iterator[Stage]:
        """An acceptor votes in a ballot that it has not promised. Then an older request arrives, and a third ballot."""
        stage = _one_way(self._cut(PROMISE_QUORUM, "proposer", QUORUM, HELD), "mute")
        yield stage + _one_way(self._cut(PROMISE_QUORUM, "voter", RIVAL_PROMISE_QUORUM, LOST), "deaf")
        yield _one_way(self._cut(RIVAL_PROMISE_QUORUM, "voter", QUORUM, LOST), "deaf")
        yield self._cut(QUORUM, "proposer,voter", RIVAL_QUORUM, LOST)

    def late_replies(self) -> Iterator[Stage]:
        """The promises of one ballot arrive when their proposer has begun another, and a rival's value is chosen."""
        linger_ns = self._up_to(self.scale.patience_ns // 2)
        if self.printed.promises_in_instance:
            yield self._hold(PROMISE_QUORUM, "proposer", RIVAL_QUORUM, linger_ns=linger_ns)
            return
        yield self._away(VOTE, "proposer", RIVAL_PROMISE_QUORUM)
        yield self._hold(RIVAL_PROMISE_QUORUM, "proposer", self._nth(2, 4, DECIDED), linger_ns=linger_ns)

    def restarted_proposer(self) -> Iterator[Stage]:
        """It may use its ballot again, for another value. Nobody may outbid it first."""
        stage = self._lose_in_flight(VOTE, "proposer") + self._restart(VOTE, "proposer")
        yield stage + self._cut(VOTE, "voters,rivals", QUORUM, LOST)

    def lone_votes(self) -> Iterator[Stage]:
        """Three ballots get one vote each."""
        for trigger in (VOTE, RIVAL_VOTE, RIVAL_VOTE):
            yield self._away(trigger, "proposer" + self._maybe(",voters"), RIVAL_VOTE)

    # -- with the learners' steps alone

    def first_learner(self) -> Iterator[Stage]:
        """Whoever learns first is taken away with its proposer, until the others decide. Then the same again."""
        for _ in range(between(self._draw, 2, 4)):
            yield self._hide_decision() + self._sometimes_restart(
                DECIDED, choice(self._draw, ("returning", "others", "bystanders"))
            )

    def unfinished_request(self) -> Iterator[Stage]:
        """The three ballots, blindly: a second reply stands in for the first vote, and a decision for a rival's quorum."""
        yield self._away(self._replier() + NEXT_ROUND, "proposer,voters", DECIDED)
        yield self._hide_decision()

    def unanswered_request(self) -> Iterator[Stage]:
        """A proposer's replies, or else its next request, arrive long after a rival's value was learned."""
        reply = self._nth(1, 3, self._replier() + REPLY)
        late = self._hold(reply, "proposer", DECIDED, self._up_to(self.scale.patience_ns // 4))
        yield _one_way(late, choice(self._draw, ("deaf", "deaf", "mute")))
        yield self._hide_decision() + self._restart(DECIDED, "bystanders")

    def _hide_decision(self) -> Stage:
        """The other learners hear of the instance only from a later ballot."""
        return self._away(DECIDED, "author,proposer,voters", DECIDED) + self._lose_in_flight(DECIDED, "learners")

    def forgetful_witness(self) -> Iterator[Stage]:
        """A value is learned. Some of those that know of it are taken away, and the others restart."""
        away = choice(self._draw, ("author,proposer,voters", "voters"))
        stage = self._away(DECIDED, away, self._nth(1, 2, DECIDED)) + self._lose_in_flight(DECIDED, "learners")
        yield stage + self._restart(DECIDED, "proposer,voters,bystanders")

    def lagging_successor(self) -> Iterator[Stage]:
        """Some agents miss a few instances. They return just when the proposer leaves."""
        is_long = self.scale.pace.renames and self._draw() < 0.5
        caught_up = self._nth(*(LONG_LAG if is_long else (2, 5)), DECIDED)
        yield self._cut(
            DECIDED, "bystanders,voters", caught_up, LOST, limit_ns=(1 + 3 * is_long) * self.scale.patience_ns
        )
        stage = self._away(caught_up, "proposer,voters", self._nth(2, 4, DECIDED))
        yield stage + self._sometimes_restart(caught_up, "returning")

    def compaction(self) -> Iterator[Stage]:
        """The same, at the moment when a witness has replaced a file, such as its log."""
        renamed = "file:rename *"
        yield self._cut(DECIDED, "bystanders,voters", renamed, LOST, limit_ns=4 * self.scale.patience_ns)
        yield self._away(renamed, "others", self._nth(2, 4, DECIDED)) + self._sometimes_restart(renamed, "returning")

    def crash_at_write(self) -> Iterator[Stage]:
        """An agent crashes just before it stores a step that it may have sent. Those that have heard of it then leave."""
        kind = choice(self._draw, self._of("kill", "power", "power"))
        write = self._nth(1, 3, "before file:write *" if kind == "kill" else "before file:sync *")
        first = self._cut(
            DECIDED, choice(self._draw, ("bystanders,voters", "voters", "proposer")), FAULT + "crash", LOST
        )
        yield [replace(fault, linger_ns=self.scale.flight_ns) for fault in first]
        crash = Fault(kind, STEP + "author", trigger=write, duration_ns=MILLISECOND, name="crash")
        witnesses = self._cut(write, "others", self._nth(1, 2, DECIDED), LOST)
        yield [crash, *(replace(fault, after_ns=self.scale.flight_ns) for fault in witnesses)]

    def halves(self) -> Iterator[Stage]:
        """Neither half of a role with an even size may decide."""
        nodes = choice(self._draw, even_roles(self.model))
        half = named_nodes(sample(self._draw, nodes, len(nodes) // 2))
        yield [replace(fault, target=half) for fault in self._cut(DECIDED, "", self._nth(6, 10, DECIDED), LOST)]

    def lasting_crash(self) -> Iterator[Stage]:
        """The proposer is killed for good, so this is the last episode of a run."""
        trigger = choice(self._draw, (VOTE, QUORUM)) if self.printed.votes else DECIDED
        stage = [Fault("kill", STEP + "proposer,voter", trigger=trigger, duration_ns=UNTIL_THE_END)]
        stage += self._lose_in_flight(trigger, "proposer")
        yield stage + self._cut(trigger, "learners", self._nth(1, 1, DECIDED), LOST, limit_ns=self.scale.flight_ns)

    # -- their parts

    def _away(self, trigger: str, target: str, until: str, limit_ns: int = 0) -> Stage:
        """Takes the agents away in a manner that the others notice, and stops what they have sent."""
        removals = [PARTITION] if self._in_flight else []
        removals += self._of("pause")
        if self.restarts or (can_restart(self.model) and self.scale.pace.removal == "kill"):
            removals += self._of("kill")
        if not removals:
            return []
        usual = self.scale.pace.removal if self.scale.pace.removal in removals else removals[0]
        removal = choice(self._draw, removals) if self._draw() < OTHER_REMOVAL_SHARE else usual
        if removal == PARTITION:
            stage = self._cut(trigger, target, until, choice(self._draw, self._in_flight), limit_ns=limit_ns)
            return list(map(self._with_spread, stage)) if self._draw() < SPREAD_SHARE else stage
        limit_ns = limit_ns or self.scale.patience_ns
        absence = Fault(removal, STEP + target, trigger=trigger, until=until, duration_ns=limit_ns)
        return [*self._lose_in_flight(trigger, target), absence]

    def _cut(self, trigger: str, target: str, until: str, in_flight: str, *, limit_ns: int = 0) -> Stage:
        """A pause stands in for a partition that the fault model lacks."""
        fault = Fault(
            "pause", STEP + target, trigger=trigger, until=until, duration_ns=limit_ns or self.scale.patience_ns
        )
        if not self._in_flight:
            return [fault] if self._of("pause") else []
        params: dict[str, Parameter] = {IN_FLIGHT: in_flight if in_flight in self._in_flight else self._in_flight[0]}
        if self.scale.needs_every_agent and self._draw() < WINDOW_SHARE:
            params["window_ns"] = min(LONGEST_NS, self.scale.flight_ns // 2)
        return [replace(fault, kind=PARTITION, params=params)]

    def _hold(self, trigger: str, target: str, until: str, linger_ns: int) -> Stage:
        return [replace(fault, linger_ns=linger_ns) for fault in self._cut(trigger, target, until, HELD)]

    def _lose_in_flight(self, trigger: str, target: str) -> Stage:
        if not self._in_flight:
            return []
        return [
            replace(fault, until=None) for fault in self._cut(trigger, target, "", LOST, limit_ns=self.scale.flight_ns)
        ]

    def _restart(self, trigger: str, target: str, *, after_reply: bool = False, prefers_power: bool = False) -> Stage:
        if not self.restarts:
            return []
        kinds = self._of("power", "power", "kill")
        kind = kinds[0] if prefers_power else choice(self._draw, kinds)
        after_ns = self.scale.reaction_ns if after_reply else 0
        return [Fault(kind, STEP + target, trigger=trigger, after_ns=after_ns, duration_ns=MILLISECOND)]

    def _with_spread(self, fault: Fault) -> Fault:
        """The connections resume one by one, as they do when TCP has backed off."""
        if fault.kind != PARTITION:
            return fault
        return replace(fault, params=fault.params | {"spread_ns": min(LONGEST_NS, 2 * self.scale.unit_ns)})

    def _sometimes_restart(self, trigger: str, target: str) -> Stage:
        """Only a crash makes TCP lose messages."""
        return self._restart(trigger, target) if self._draw() < 0.3 else []

    def _replier(self) -> str:
        """The beginning of a trigger that only acceptors fire, if they may have a role of their own."""
        model = self.model
        roles = [role for role, nodes in model.roles.items() if nodes[0] not in (*model.takers, *model.likely_learners)]
        return f"role {choice(self._draw, roles)} " if roles else ""

    def _nth(self, least: int, most: int, event: str) -> str:
        number = between(self._draw, least, most)
        return f"{ordinal(number)} {event}" if number > 1 else event

    def _maybe(self, text: str) -> str:
        return choice(self._draw, ("", text))

    def _up_to(self, limit_ns: int) -> int:
        return int(self._draw() * limit_ns) // MILLISECOND * MILLISECOND

    def _of(self, *kinds: str) -> list[str]:
        return [kind for kind in kinds if kind in self.model.kinds]


def _one_way(stage: Stage, direction: str) -> Stage:
    shape: dict[str, Parameter] = {"shape": "one_way", "direction": direction}
    return [replace(fault, params=fault.params | shape) if fault.kind == PARTITION else fault for fault in stage]


def can_restart(model: FaultModel) -> bool:
    return bool(model.restarting and model.kinds & {"kill", "power"}) and not model.is_one_program


def even_roles(model: FaultModel) -> list[tuple[str, ...]]:
    return [nodes for nodes in model.roles.values() if len(nodes) > 2 and len(nodes) % 2 == 0]
