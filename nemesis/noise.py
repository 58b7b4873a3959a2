"""Generates the faults for a consensus program, within its fault model.

Mistakes in Paxos need several partly delivered ballots in one instance. So a search keeps all links noisy for the whole
run, while agents pause and restart quickly. The program's timeouts are unknown, so each seed has another time scale.
"""

from collections.abc import Iterator, Sequence
from itertools import cycle, product

from msgspec.structs import replace

from nemesis.children import ANY, CHILD
from nemesis.draws import choice, sample, stream
from nemesis.fault_model import USUAL_KINDS, FaultModel
from nemesis.faults import KINDS, KINDS_ON_CHILD, Fault, Parameter, Trait, has_trait
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.faults.messages import WITHIN
from nemesis.plan import MILLISECOND, SECOND

SCALES_MS = (300, 100, 1000, 300, 20, 300, 2000)
"""How late a message usually is, at most. Consecutive seeds take them in turn."""
STRAGGLER_FACTOR = 4
"""A few messages are this much later."""
RESTARTS = 8
PAUSES = 3
CRASH_STOP_SHARE = 0.25
"""The share of runs in which agents crash for good. Fewer agents leave fewer ways to disagree."""
SEEDS_PER_ABSENCE = 8
SLOT_NS = 2500 * MILLISECOND
"""The usual time for one fault and its aftermath, if they come one by one."""


def search_faults(model: FaultModel, seed: int, duration_ns: int, recovery_ns: int) -> tuple[Fault, ...]:
    search = _Search(model, seed, duration_ns)
    if seed % SEEDS_PER_ABSENCE == SEEDS_PER_ABSENCE - 1 and (absence := search.long_absence(recovery_ns)):
        return absence
    faults = [*search.noise(), *search.partitions(), *search.pauses(), *search.restarts()]
    faults += one_by_one(model, sorted(model.kinds - USUAL_KINDS), seed, duration_ns)
    if not faults or search.draw() < CRASH_STOP_SHARE:
        faults += search.lasting_crashes()
    return tuple(sorted(faults, key=lambda fault: fault.at_ns or 0))


class _Search:
    def __init__(self, model: FaultModel, seed: int, duration_ns: int) -> None:
        self.draw = stream(f"{seed}/noise")
        self._model = model
        self._duration_ns = duration_ns
        self._scale_ns = SCALES_MS[seed % len(SCALES_MS)] * MILLISECOND

    def _up_to(self, limit_ns: int) -> int:
        return int(self.draw() * limit_ns) // MILLISECOND * MILLISECOND

    def _moment_ns(self) -> int:
        """Early moments are likelier, because the program may soon end."""
        return self._up_to(self._duration_ns // choice(self.draw, (1, 1, 1, 10)))

    def _of(self, *kinds: str) -> list[str]:
        return [kind for kind in kinds if kind in self._model.kinds]

    def noise(self) -> Iterator[Fault]:
        draw = self.draw
        scale_ns = self._scale_ns
        layers: list[tuple[str, dict[str, Parameter]]] = [
            ("reorder", {"probability": choice(draw, (0.2, 0.3, 0.5)), "jitter_ns": scale_ns}),
            ("reorder", {"probability": choice(draw, (0.05, 0.1, 0.2)), "jitter_ns": STRAGGLER_FACTOR * scale_ns}),
            ("drop", {"probability": choice(draw, (0.05, 0.15, 0.3))}),
            ("duplicate", {"probability": choice(draw, (0.05, 0.2)), "jitter_ns": scale_ns}),
        ]
        if "reorder" not in self._model.kinds:
            layers.append(("delay", {"delay_ns": 0, "jitter_ns": scale_ns}))
        for kind, params in layers:
            if kind in self._model.kinds:
                way: dict[str, Parameter] = {"way": WITHIN} if self._model.is_one_program else {}
                yield Fault(kind, "all", 0, duration_ns=UNTIL_THE_END, params=params | way, scenario="noisy links")

    def partitions(self) -> Iterator[Fault]:
        """A stable leader gets a rival only if it is away for long."""
        if self._of("partition") and not self._model.is_one_program:
            for _ in range(choice(self.draw, (0, 0, 1, 2))):
                yield self._on_any_agent("partition", self._duration_ns // 3, "isolation")

    def pauses(self) -> Iterator[Fault]:
        kinds = self._of("pause", "pause", "stutter")
        for _ in range(PAUSES if kinds else 0):
            yield self._on_any_agent(choice(self.draw, kinds), STRAGGLER_FACTOR * self._scale_ns, "slow agents")

    def _on_any_agent(self, kind: str, longest_ns: int, scenario: str) -> Fault:
        node = choice(self.draw, self._model.nodes)
        at_ns = self._moment_ns()
        length_ns = min(MILLISECOND + self._up_to(longest_ns), self._duration_ns - at_ns)
        return _on_agent(self._model, kind, node, at_ns, length_ns, scenario)

    def restarts(self) -> Iterator[Fault]:
        """They are so quick that the messages from before still arrive."""
        kinds = self._of("kill", "power", "power")
        if not kinds or not self._model.restarting:
            return
        for _ in range(choice(self.draw, (1, RESTARTS // 2, RESTARTS))):
            target = f"agent:{choice(self.draw, self._model.restarting)}"
            kind = choice(self.draw, kinds)
            yield Fault(kind, target, self._moment_ns(), duration_ns=MILLISECOND, scenario="quick restarts")

    def lasting_crashes(self) -> Iterator[Fault]:
        victims = _crash_stop_victims(self._model, self.draw()) if self._of("kill") else []
        for node in victims[: choice(self.draw, (1, len(victims)))]:
            yield _on_agent(self._model, "kill", node, self._moment_ns(), UNTIL_THE_END, "crash-stop")

    def long_absence(self, recovery_ns: int) -> tuple[Fault, ...]:
        """With a declared quorum: the spare nodes of one role are away for longer than a recovery may take."""
        model = self._model
        roles = [role for role in model.roles if model.spare(role)]
        if not model.has_declared_quorum or not roles or not self._of("kill"):
            return ()
        role = choice(self.draw, roles)
        target = "agent:" + ",".join(sorted(sample(self.draw, model.roles[role], model.spare(role))))
        length_ns = recovery_ns + 2 * SECOND
        return (Fault("kill", target, SECOND, duration_ns=length_ns, must_serve=True, scenario="long absence"),)


def one_by_one(model: FaultModel, kinds: Sequence[str], seed: int, duration_ns: int) -> tuple[Fault, ...]:
    """Each kind hits each role at least once, with calm in between. The crashes that last come at the end."""
    draw = stream(f"{seed}/one by one")
    turns = {role: cycle(sample(draw, nodes, len(nodes))) for role, nodes in model.roles.items()}
    pairs = [(kind, role) for kind, role in product(kinds, model.roles) if _heals(model, kind, role)]
    victims = _crash_stop_victims(model, draw()) if "kill" in kinds else []
    repeats = max(1, (duration_ns // SLOT_NS - len(victims)) // max(1, len(pairs)))
    passing = [(kind, next(turns[role])) for kind, role in sample(draw, pairs, len(pairs)) * repeats]
    hits = passing + [("kill", node) for node in victims]
    slot_ns = duration_ns // max(1, len(hits))
    faults = []
    for number, (kind, node) in enumerate(hits):
        length_ns = slot_ns // 2 if number < len(passing) else UNTIL_THE_END
        at_ns = number * slot_ns + min(slot_ns // 4, SECOND)
        faults.append(_on_agent(model, kind, node, at_ns, length_ns, "one by one"))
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


def _on_agent(model: FaultModel, kind: str, node: str, at_ns: int, length_ns: int, scenario: str) -> Fault:
    fault = Fault(kind, f"agent:{node}", at_ns, duration_ns=length_ns, scenario=scenario)
    if model.is_one_program and kind in KINDS_ON_CHILD:
        return replace(fault, process=CHILD + ANY)
    return fault
