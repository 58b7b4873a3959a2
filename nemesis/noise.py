"""Generates the faults for a consensus program, within its fault model.

Mistakes in Paxos need several partly delivered ballots in one instance. So a search keeps the links noisy for the whole
run. Equal noise on all links mostly slows the protocol down, so most *scenarios* disturb one direction of the proposers'
links. Consecutive seeds take the scenarios in turn, and each round has another time scale, because the program's timeouts
are unknown.
"""

from collections.abc import Iterator, Sequence
from itertools import cycle, product

from msgspec.structs import replace

from nemesis.children import ANY, CHILD
from nemesis.draws import choice, sample, stream
from nemesis.fault_model import USUAL_KINDS, FaultModel
from nemesis.faults import KINDS, KINDS_ON_CHILD, Fault, Parameter, Trait, has_trait
from nemesis.faults.fault import LONGEST_NS, UNTIL_THE_END
from nemesis.faults.messages import WITHIN
from nemesis.plan import MILLISECOND, SECOND

SCALES_MS = (200, 100, 200, 800, 100, 400, 20)
"""A guess at the program's timeout. Delays are multiples of it."""
RESTARTS = 4
PAUSES = 3
LEAST_SLOTS = 5
SLOT_NS = 2500 * MILLISECOND
"""The usual time for one fault and its aftermath, if they come one by one."""


def search_faults(model: FaultModel, seed: int, duration_ns: int, recovery_ns: int) -> tuple[Fault, ...]:
    round_, turn = divmod(seed, len(_SCENARIOS))
    search = _Search(model, seed, duration_ns, SCALES_MS[round_ % len(SCALES_MS)] * MILLISECOND)
    name, scenario = _SCENARIOS[turn]
    if scenario is _Search.everything and round_ % 2 and (absence := search.long_absence(recovery_ns)):
        return absence
    faults = list(scenario(search)) or list(search.everything())
    faults += one_by_one(model, sorted(model.kinds - USUAL_KINDS), seed, duration_ns)
    return tuple(replace(fault, scenario=name) for fault in sorted(faults, key=lambda fault: fault.at_ns or 0))


class _Search:
    def __init__(self, model: FaultModel, seed: int, duration_ns: int, scale_ns: int) -> None:
        self._draw = stream(f"{seed}/noise")
        self._model = model
        self._duration_ns = duration_ns
        self._scale_ns = scale_ns

    # -- the scenarios

    def partial_broadcasts(self) -> Iterator[Fault]:
        """Each request reaches only some acceptors in time."""
        yield from self._noise(lost_requests=0.3, request_delay=1, reply_delay=0.5)
        yield from self._restart_in_first_ballot()

    def late_requests(self) -> Iterator[Fault]:
        """Requests from before a restart arrive after it. Nothing is lost, so even a program without retries gets on."""
        if self._model.is_one_program:
            yield from self._late(self._model.nodes, WITHIN, 0.3, 0.1)
            yield from self._late(self._model.nodes, WITHIN, 0.05, 5)
        else:
            yield from self._noise(lost_requests=0, request_delay=3, reply_delay=0)
        for _ in range(RESTARTS):
            yield from self._restart(self._some_of_a_role(), self._up_to(self._duration_ns))

    def late_replies(self) -> Iterator[Fault]:
        """Replies arrive in a later ballot, or after the proposer's restart."""
        yield from self._noise(lost_requests=0.3, request_delay=1, reply_delay=5)
        yield from self._restart_in_first_ballot()

    def leader_changes(self) -> Iterator[Fault]:
        """A stable leader gets a rival only if it is away for long."""
        yield from self.partial_broadcasts()
        takers = self._model.takers
        kinds = self._of("pause") if self._model.is_one_program else self._of("pause", "partition")
        slot_ns = self._duration_ns // len(takers)
        for number, node in enumerate(sample(self._draw, takers, len(takers)) if kinds else ()):
            length_ns = self._up_to(slot_ns // 2) + slot_ns // 4
            yield _on_agent(self._model, choice(self._draw, kinds), node, number * slot_ns + slot_ns // 4, length_ns)

    def everything(self) -> Iterator[Fault]:
        """The only scenario in which agents crash for good, since fewer agents leave fewer ways to disagree."""
        model = self._model
        yield from self._late(model.nodes, "both", 0.4, 2)
        yield from self._on_links("drop", model.nodes, "both", probability=0.15)
        yield from self._on_links("duplicate", model.nodes, "both", probability=0.1, jitter_ns=self._scale_ns)
        kinds = self._of("pause", "stutter") if model.is_one_program else self._of("pause", "stutter", "partition")
        for _ in range(PAUSES if kinds else 0):
            at_ns = self._moment_ns()
            length_ns = min(MILLISECOND + self._up_to(10 * self._scale_ns), self._duration_ns - at_ns)
            yield _on_agent(model, choice(self._draw, kinds), choice(self._draw, model.nodes), at_ns, length_ns)
        yield from self._restart(self._some_of_a_role(), self._moment_ns())
        victims = _crash_stop_victims(model, self._draw()) if self._of("kill") else []
        for node in victims[: choice(self._draw, (1, len(victims)))]:
            yield _on_agent(model, "kill", node, self._moment_ns(), UNTIL_THE_END)

    def long_absence(self, recovery_ns: int) -> tuple[Fault, ...]:
        """With a declared quorum: the spare nodes of one role are away for longer than a recovery may take."""
        model = self._model
        roles = [role for role in model.roles if model.spare(role)]
        if not model.has_declared_quorum or not roles or not self._of("kill"):
            return ()
        role = choice(self._draw, roles)
        target = _target(sample(self._draw, model.roles[role], model.spare(role)))
        length_ns = recovery_ns + 2 * SECOND
        return (Fault("kill", target, SECOND, duration_ns=length_ns, must_serve=True, scenario="long absence"),)

    # -- their parts

    def _noise(self, lost_requests: float, request_delay: float, reply_delay: float) -> Iterator[Fault]:
        model = self._model
        if model.is_one_program:  # its roles are unknown, and a late message holds up the later ones of its Queue
            yield from self._late(model.nodes, WITHIN, 0.1, request_delay)
            yield from self._late(model.nodes, WITHIN, choice(self._draw, (0.1, 0.15)), 12)
        else:
            yield from self._late(model.takers, "out", 0.5, request_delay)
            yield from self._late(model.takers, "in", 0.5, reply_delay)
            # Learners that hear of each ballot at once would agree on the first, whatever is chosen later.
            yield from self._late(model.likely_learners, "in", 0.8, 12)
            if not self._of("drop"):
                yield from self._late(model.takers, "out", lost_requests, 12)
        yield from self._on_links("drop", model.takers, "out", probability=lost_requests)
        yield from self._on_links("duplicate", model.nodes, "both", probability=0.1, jitter_ns=self._scale_ns)

    def _late(self, nodes: Sequence[str], way: str, probability: float, scales: float) -> Iterator[Fault]:
        jitter_ns = min(int(scales * self._scale_ns), LONGEST_NS)
        if jitter_ns and self._of("reorder"):
            yield from self._on_links("reorder", nodes, way, probability=probability, jitter_ns=jitter_ns)
        elif jitter_ns:
            yield from self._on_links("delay", nodes, way, delay_ns=0, jitter_ns=int(probability * jitter_ns))

    def _on_links(self, kind: str, nodes: Sequence[str], way: str, **params: Parameter) -> Iterator[Fault]:
        if nodes and self._of(kind) and params.get("probability") != 0:
            params["way"] = WITHIN if self._model.is_one_program else way
            target = "all" if len(nodes) == len(self._model.nodes) else _target(nodes)
            yield Fault(kind, target, at_ns=0, duration_ns=UNTIL_THE_END, params=params)

    def _some_of_a_role(self) -> Sequence[str]:
        """Mostly all nodes of a role that restarts, because a quorum hides what a single one forgets."""
        if not self._model.restarting:
            return ()
        node = choice(self._draw, self._model.restarting)
        peers = next(nodes for nodes in self._model.roles.values() if node in nodes)
        return choice(self._draw, (peers, peers, (node,)))

    def _restart_in_first_ballot(self) -> Iterator[Fault]:
        """A proposer that forgets its ballots repeats the first one."""
        if self._model.restarting and not self._model.is_one_program:
            takers = [node for node in self._model.takers if node in self._model.restarting]
            yield from self._restart(takers, self._scale_ns // 2 + self._up_to(self._scale_ns))

    def _restart(self, nodes: Sequence[str], at_ns: int) -> Iterator[Fault]:
        kinds = self._of("kill", "power", "power")
        if kinds and nodes and nodes[0] in self._model.restarting and at_ns < self._duration_ns:
            yield Fault(choice(self._draw, kinds), _target(nodes), at_ns, duration_ns=MILLISECOND)

    def _of(self, *kinds: str) -> list[str]:
        return [kind for kind in kinds if kind in self._model.kinds]

    def _up_to(self, limit_ns: int) -> int:
        return int(self._draw() * limit_ns) // MILLISECOND * MILLISECOND

    def _moment_ns(self) -> int:
        """Early moments are likelier, because the program may soon end."""
        return self._up_to(self._duration_ns // choice(self._draw, (1, 1, 10)))


_SCENARIOS = (
    ("partial broadcasts", _Search.partial_broadcasts),
    ("late requests", _Search.late_requests),
    ("late replies", _Search.late_replies),
    ("partial broadcasts", _Search.partial_broadcasts),
    ("leader changes", _Search.leader_changes),
    ("everything", _Search.everything),
)


def _target(nodes: Sequence[str]) -> str:
    return "agent:" + ",".join(sorted(nodes))


def one_by_one(model: FaultModel, kinds: Sequence[str], seed: int, duration_ns: int) -> tuple[Fault, ...]:
    """Each kind hits each role at least once, with calm in between. The crashes that last come at the end."""
    draw = stream(f"{seed}/one by one")
    turns = {role: cycle(sample(draw, nodes, len(nodes))) for role, nodes in model.roles.items()}
    pairs = [(kind, role) for kind, role in product(kinds, model.roles) if _heals(model, kind, role)]
    victims = _crash_stop_victims(model, draw()) if "kill" in kinds else []
    repeats = max(1, (max(LEAST_SLOTS, duration_ns // SLOT_NS) - len(victims)) // max(1, len(pairs)))
    passing = [(kind, next(turns[role])) for kind, role in sample(draw, pairs, len(pairs)) * repeats]
    hits = passing + [("kill", node) for node in victims]
    slot_ns = duration_ns // max(1, len(hits))
    faults = []
    for number, (kind, node) in enumerate(hits):
        length_ns = slot_ns // 2 if number < len(passing) else UNTIL_THE_END
        at_ns = number * slot_ns + min(slot_ns // 4, SECOND)
        faults.append(replace(_on_agent(model, kind, node, at_ns, length_ns), scenario="one by one"))
    return tuple(faults)


def _heals(model: FaultModel, kind: str, role: str) -> bool:
    if has_trait(kind, Trait.RESTARTS):
        return model.roles[role][0] in model.restarting
    return not (model.is_one_program and KINDS[kind].device == "link")


def _crash_stop_victims(model: FaultModel, seed: float) -> list[str]:
    """As many as may die together, in random order."""
    if model.is_one_program:
        return [] if model.restarting else model.nodes
    draw = stream(f"{seed}/victims")
    victims = [node for role, nodes in model.roles.items() for node in sample(draw, nodes, model.spare(role))]
    return [node for node in sample(draw, victims, len(victims)) if node not in model.restarting]


def _on_agent(model: FaultModel, kind: str, node: str, at_ns: int, length_ns: int) -> Fault:
    fault = Fault(kind, f"agent:{node}", at_ns, duration_ns=length_ns)
    if model.is_one_program and kind in KINDS_ON_CHILD:
        return replace(fault, process=CHILD + ANY)
    return fault
