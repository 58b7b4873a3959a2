"""Generates the dense faults of a program that starts all its agents itself. They also reach threads, as no episode does.

Its roles are unknown, and a late message holds up the later ones of its Queue, so most messages stay on time.
"""

from collections.abc import Iterator

from harness.programs.consensus.strategy.one_by_one import crash_stop_victims, on_agent
from harness.programs.consensus.strategy.program import Program
from harness.programs.consensus.strategy.stage_faults import late_messages, on_links
from nemesis.draws import choice, stream
from nemesis.faults import Fault
from nemesis.faults.fault import LONGEST_NS, UNTIL_THE_END
from nemesis.faults.messages import WITHIN
from nemesis.plan import MILLISECOND

FACTORS = (1, 0.5, 1, 4, 0.5, 2, 0.1)
"""Consecutive rounds stretch the unit of time by these."""
LOSS = 0.15
DUPLICATES = 0.1
RESTARTS = 4
PAUSES = 3
PAUSE_UNITS = 10


def faults_within(program: Program, seed: int, number: int, duration_ns: int) -> Iterator[Fault]:
    """``number`` counts such runs. Three scenarios take turns."""
    round_, turn = divmod(number, 3)
    faults = _Faults(program, FACTORS[round_ % len(FACTORS)], seed, duration_ns)
    return (faults.partial_broadcasts, faults.late_requests, faults.everything)[turn]()


class _Faults:
    def __init__(self, program: Program, factor: float, seed: int, duration_ns: int) -> None:
        self._model = program.model
        self._node = program.model.nodes[0]
        self._draw = stream(f"{seed}/noise")
        self._duration_ns = duration_ns
        self._unit_ns = min(int(factor * program.scale.unit_ns), LONGEST_NS)
        self._crashable = program.model.crashable(seed)

    def partial_broadcasts(self) -> Iterator[Fault]:
        """Each request reaches only some acceptors in time."""
        yield from self._late(0.1, units=0.1)
        yield from self._late(choice(self._draw, (0.1, 0.15)), units=12)
        yield from self._unreliable(loss=0.6)

    def late_requests(self) -> Iterator[Fault]:
        """Requests from before a restart arrive after it. Nothing is lost, so even a program without retries gets on."""
        yield from self._late(0.3, units=0.1)
        yield from self._late(0.05, units=5)
        for _ in range(RESTARTS):
            yield from self._restart(self._up_to(self._duration_ns))

    def everything(self) -> Iterator[Fault]:
        """An agent also crashes for good here, which leaves fewer ways to disagree."""
        yield from self._late(0.4, units=2)
        yield from self._unreliable(LOSS)
        kinds = self._of("pause", "stutter")
        for _ in range(PAUSES if kinds else 0):
            at_ns = self._moment_ns()
            length_ns = min(MILLISECOND + self._up_to(PAUSE_UNITS * self._unit_ns), self._duration_ns - at_ns)
            yield on_agent(self._model, choice(self._draw, kinds), self._node, at_ns, length_ns)
        yield from self._restart(self._moment_ns())
        if self._of("kill") and crash_stop_victims(self._model, self._crashable, self._draw()):
            yield on_agent(self._model, "kill", self._node, self._moment_ns(), UNTIL_THE_END)

    def _late(self, probability: float, units: float) -> Iterator[Fault]:
        return late_messages(self._model, probability, int(units * self._unit_ns))

    def _unreliable(self, loss: float) -> Iterator[Fault]:
        model = self._model
        yield from on_links(model, "drop", model.nodes, WITHIN, probability=loss)
        yield from on_links(model, "duplicate", model.nodes, WITHIN, probability=DUPLICATES, jitter_ns=self._unit_ns)

    def _restart(self, at_ns: int) -> Iterator[Fault]:
        kinds = self._of("kill", "power", "power")
        if kinds and self._model.restarting and self._crashable:
            yield Fault(choice(self._draw, kinds), f"agent:{self._node}", at_ns, duration_ns=MILLISECOND)

    def _of(self, *kinds: str) -> list[str]:
        return [kind for kind in kinds if kind in self._model.kinds]

    def _up_to(self, limit_ns: int) -> int:
        return int(self._draw() * limit_ns) // MILLISECOND * MILLISECOND

    def _moment_ns(self) -> int:
        """Early moments are likelier, because the program may soon end."""
        return self._up_to(self._duration_ns // choice(self._draw, (1, 1, 10)))
