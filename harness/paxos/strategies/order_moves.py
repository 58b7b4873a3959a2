"""Writes the steps of a message-orders plan, one *move* at a time. A move is one step, or a few.

The writer does not run the plan. It guesses who leads and who votes, so that few steps are wasted and its quorums just
suffice. A wrong guess only makes a step do something else.
"""

from collections.abc import Callable, Set
from typing import Any

from harness.paxos.strategies.order_themes import Theme
from nemesis.draws import Draw, below, between, choice, sample, stream, weighted
from nemesis.plan import Plan, members, playing
from nemesis.plan.clockless_steps import CLIENTS, DISK_DAMAGES, LEADER, MANNERS, PHASE_1_ROUNDS, Action, Step

ENOUGH_ROUNDS = 12
"""An exchange normally falls silent before this many rounds."""
TICKS_OF_A_CHANGE = 3
"""A leader needs about this many heartbeats to change the members and to confirm it."""
VICTIM_CHANGES = 0.3
"""The chance that the victim's condition is chosen anew before a move."""
VICTIM_LEADS_FIRST = 0.4
AT_VICTIM = 0.85
"""The share of crashes and disk errors that hit the victim."""
AVOIDS_WITNESSES = 0.6
"""The chance that an election leaves out the leader and those who saw its unfinished proposals, if enough others remain."""
WITH_EVERYBODY = 0.15
"""The share of completed steps in which all voters take part, rather than a bare quorum."""
WITH_NON_VOTER = 0.7
"""The chance of each learner, spare or separate proposer to take part in a step."""
WITH_DETOURS = 0.1
"""The share of adaptive plans that deliver relayed messages. These are many, and most only repeat a direct message."""
_OLD_DELIVERIES: tuple[Action, ...] = ("late", "repeat", "repeat")


class StepWriter:
    def __init__(self, plan: Plan, theme: Theme, draw: Draw) -> None:
        self._steps: list[Step] = []
        self._plan = plan
        self._theme = theme
        self._draw = draw
        self._names = [name for name, _ in members(plan.cluster)]
        self._colocated = plan.cluster.deployment == "collapsed"

        # The choices that hold for the whole plan.
        self._completed = choice(draw, theme.completed)
        self._answered = choice(draw, theme.answered)
        self._crashes = choice(draw, theme.crashes)
        self._conditions = choice(draw, theme.victim)
        self._held = choice(draw, (0.0, 0.25, 0.5))
        self._stragglers = choice(draw, theme.stragglers)
        self._detours = plan.timing.adaptive and stream(f"{plan.seed}/detours")() < WITH_DETOURS
        self._weights = dict(theme.moves)
        if not self._colocated or len(self._names) < 3:
            self._weights.pop("members", None)
        if "corrupt-newest" in self._crashes:
            self._weights.pop("disk_error", None)  # a node cannot notice that damage if it could not write its marker

        # What the steps so far have probably brought about.
        self._voters = playing(plan.cluster, "acceptor")
        self._proposers = self._voters if self._colocated else playing(plan.cluster, "proposer")
        self._victim = choice(draw, self._names if draw() < 0.25 else self._voters)
        self._condition = "ordinary"
        self._leader = self._old_leader = self._proposers[0]
        self._leads = False
        self._witnesses: set[str] = set()
        """The nodes that have seen the leader's unfinished proposals."""
        self._followers: set[str] = set()
        """The nodes that have heard of the leader."""
        self._candidates: list[str] = []
        """The nodes whose Prepares are held back, in the order in which they will repeat them."""

    def write(self, count: int) -> tuple[Step, ...]:
        draw = self._draw
        moves: dict[str, Callable[[], None]] = {
            "elect": self._elect,
            "term": self._term,
            "duel": self._duel,
            "deposed": self._answer_deposed_leader,
            "request": self._request,
            "retry": self._retry,
            "give_up": self._give_up,
            "tick": self._tick,
            "visit": self._visit,
            "members": self._change_members,
            "late": self._late,
            "repeat": self._repeat,
            "crash": self._crash,
            "disk_error": self._break_disk,
        }
        if self._victim in self._proposers and draw() < VICTIM_LEADS_FIRST:
            self._elect(self._victim)
        self._condition = choice(draw, self._conditions)
        while len(self._steps) < count:
            if self._leads and self._leader == self._victim and self._condition in ("away", "slow"):
                self._depose()
            moves[weighted(draw, self._weights)]()
            if draw() < VICTIM_CHANGES:
                self._condition = choice(draw, self._conditions)
        return tuple(self._steps)

    # -- elections

    def _elect(self, node: str = "", *, wins: bool = False) -> None:
        """A new candidate campaigns, or one from a duel repeats its Prepare."""
        draw = self._draw
        avoided = {self._leader, *self._witnesses} if draw() < AVOIDS_WITNESSES else set()
        rounds = ENOUGH_ROUNDS if draw() < self._completed else choice(draw, self._theme.election_rounds)
        if wins:
            rounds = max(rounds, PHASE_1_ROUNDS)
        if self._candidates:
            node = self._candidates.pop(0)
            self._add(
                "tick",
                node,
                self._peers(node, self._quorum(node), set(self._candidates or [self._leader])),
                rounds=rounds,
            )
        else:
            node = node or self._choose(self._proposers, 1, avoided)[0]
            held = self._held if rounds < ENOUGH_ROUNDS else 0.0
            self._add("elect", node, self._peers(node, self._quorum(node), avoided), rounds=rounds, held=held)
        if node != self._leader:
            self._old_leader, self._leader = self._leader, node
        self._leads = rounds >= PHASE_1_ROUNDS
        self._witnesses = set()
        self._followers = {node, *self._steps[-1].peers}

    def _term(self) -> None:
        """A new leader proposes something."""
        self._elect(wins=True)
        self._request()

    def _duel(self) -> None:
        """Two candidates win their pre-votes before either's Prepare arrives, so their ballots may share a round."""
        if self._candidates or len(self._proposers) < 2:
            return
        rivals = self._choose(self._proposers, 2)
        voters = [name for name in self._voters if name not in rivals]
        for node in rivals:
            self._add("elect", node, sorted(sample(self._draw, voters, self._quorum(node))))
        self._candidates = (
            sorted(rivals) if self._draw() < 0.8 else rivals
        )  # the lower ballot can win only if it is first
        self._term()
        self._term()

    def _depose(self) -> None:
        """The victim leads, but its proposals reach no other node, and those elect a new leader."""
        self._add("request", self._victim, [], count=between(self._draw, 1, 2))
        self._witnesses = {self._victim}
        self._elect(wins=True)

    def _answer_deposed_leader(self) -> None:
        """The victim lags, leads, and is replaced unawares. Its old messages then get answers from the later ballot."""
        self._victim = victim = self._choose(self._proposers, 1, {self._leader})[0]
        self._condition = "away"
        self._request()
        self._visit()
        self._condition = "ordinary"
        self._elect(victim, wins=True)
        self._condition = "away"
        self._depose()
        self._request()
        for _ in range(between(self._draw, 2, 5)):
            peer = self._choose(self._voters, 1)[0]
            self._add(choice(self._draw, _OLD_DELIVERIES), peer, [victim], rounds=1)
            self._add("request", victim, [])
        self._condition = "ordinary"

    # -- the leader's work

    def _request(self) -> None:
        self._at_leader("request", count=choice(self._draw, (1, 1, 2, 3)))

    def _retry(self) -> None:
        self._at_leader("retry")

    def _give_up(self) -> None:
        self._steps.append(Step("give_up", seed=self._seed()))

    def _tick(self) -> None:
        self._at_leader("tick", count=choice(self._draw, (1, 1, 2, 3)))

    def _visit(self) -> None:
        """The victim hears a heartbeat even if it is away, and catches up as far as it gets."""
        if not self._leads:
            self._elect(wins=True)
        peers = [name for name in self._names if name != self._leader]
        rounds = choice(self._draw, (2, 3, 4, 6, ENOUGH_ROUNDS, ENOUGH_ROUNDS))
        self._add("tick", LEADER, peers, rounds=rounds, held=self._held if rounds < ENOUGH_ROUNDS else 0.0)

    def _change_members(self) -> None:
        draw = self._draw
        others = [name for name in self._names if name not in self._voters]
        adds = bool(others) and (len(self._voters) < 3 or draw() < 0.6)
        removes = not adds or draw() < 0.3
        change = {"add": choice(draw, others) if adds else "", "remove": choice(draw, self._voters) if removes else ""}
        if self._at_leader("members", count=TICKS_OF_A_CHANGE, **change):
            voters = {*self._voters, change["add"]} - {change["remove"]}
            self._voters = self._proposers = [name for name in self._names if name in voters]
            self._leads = self._leader in voters

    def _at_leader(self, action: Action, **details: Any) -> bool:
        """Add a step that a quorum completes, or one that reaches few nodes or ends early. Returns which."""
        draw = self._draw
        if not self._leads:
            self._elect(wins=True)
        if self._old_leader != self._leader and draw() < self._theme.at_old_leader:
            unaware = [name for name in self._voters if name not in self._followers and name != self._old_leader]
            peers = self._peers(self._old_leader, len(unaware) or choice(draw, (0, 0, 1)), self._followers)
            self._add(action, self._old_leader, peers, **details | {"rounds": between(draw, 1, 3), "count": 1})
            return False
        quorum = self._quorum(self._leader)
        if draw() < self._completed:
            size = len(self._voters) if action == "members" or draw() < WITH_EVERYBODY else quorum
            self._add(action, LEADER, self._peers(self._leader, size), rounds=ENOUGH_ROUNDS, **details)
            return True
        rounds = choice(draw, self._theme.rounds)
        size = quorum if rounds > 2 else between(draw, 0, quorum)
        if size < quorum:
            rounds = 2  # nothing can be chosen, so the votes may as well reach the leader and the learners
        peers = self._peers(self._leader, size)
        if action == "request":
            self._witnesses.update((self._leader, *peers))
        elif action == "tick":
            details["count"] = 1  # after two without an answer, the leader would step down
        self._add(action, LEADER, peers, rounds=rounds, held=self._held if rounds < 3 else 0.0, **details)
        return False

    # -- old messages, crashes and disks

    def _late(self) -> None:
        self._deliver_old("late", with_clients=True)

    def _repeat(self) -> None:
        self._deliver_old("repeat", with_clients=self._plan.client_links_faulty)

    def _deliver_old(self, action: Action, *, with_clients: bool) -> None:
        node = choice(self._draw, (self._leader, self._victim, choice(self._draw, self._names)))
        peers = [name for name in self._names if name != node]
        if with_clients:
            peers.append(CLIENTS)
        self._add(action, node, peers, count=choice(self._draw, (1, 3, 10)), rounds=choice(self._draw, (0, 1, 4)))

    def _crash(self) -> None:
        if not self._steps or self._steps[-1].do == "crash":  # there would be nothing to lose
            self._request()
        node = self._struck()
        how = choice(self._draw, self._crashes)
        if how in DISK_DAMAGES and (node != self._victim or node not in self._voters):
            how = "kill"  # one damaged voter leaves a quorum, and the run can go on
        syncs = choice(self._draw, (0, 0, 0, 1, 2)) if self._condition == "slow" else 0
        self._steps.append(Step("crash", node, how=how, syncs=syncs, unsynced=self._unsynced(), seed=self._seed()))

    def _break_disk(self) -> None:
        self._steps.append(Step("disk_error", self._struck(), how=choice(self._draw, MANNERS["disk_error"])))

    def _struck(self) -> str:
        """Choose the node that goes down."""
        node = self._victim if self._draw() < AT_VICTIM else choice(self._draw, self._names)
        if node == self._leader:
            self._leads = False
        return node

    # -- the parts of a step

    def _add(self, action: Action, node: str, peers: list[str], **details: Any) -> None:
        stragglers = between(self._draw, 1, 3) if self._draw() < self._stragglers else 0
        details |= {"stragglers": stragglers, "unsynced": self._unsynced(), "seed": self._seed()}
        self._steps.append(Step(action, node, tuple(peers), detours=self._detours, **details))
        if node == LEADER:
            self._followers.update(peers)

    def _quorum(self, node: str) -> int:
        """How many other voters the node needs."""
        return len(self._voters) // 2 + (node not in self._voters)

    def _peers(self, node: str, voters: int, avoided: Set[str] = frozenset()) -> list[str]:
        """That many voters, and perhaps the victim, other nodes and the clients."""
        peers = set(self._choose([name for name in self._voters if name != node], voters, avoided))
        for name in self._names:
            if name not in self._voters and name not in self._candidates and self._draw() < WITH_NON_VOTER:
                peers.add(name)
        if self._condition == "away":
            peers.discard(self._victim)
        elif self._condition != "ordinary":
            peers.add(self._victim)
        ordered = [name for name in self._names if name in peers and name != node]
        return [*ordered, CLIENTS] if self._draw() < self._answered else ordered

    def _choose(self, names: list[str], count: int, avoided: Set[str] = frozenset()) -> list[str]:
        """A random sample. It has ``avoided`` nodes, and a victim in trouble, only if there are too few others."""
        in_trouble = self._victim if self._condition != "ordinary" else ""
        shuffled = sample(self._draw, names, len(names))
        return sorted(shuffled, key=lambda name: (name == in_trouble, name in avoided))[:count]

    def _unsynced(self) -> tuple[str, ...]:
        return (self._victim,) if self._condition == "slow" else ()

    def _seed(self) -> int:
        return below(self._draw, 1000)
