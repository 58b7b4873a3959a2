"""Generates *hand-overs*: one minority after another is cut off, for long enough that the others take over.

Each new majority then shares as few nodes with the last one as Paxos allows. Those are the *witnesses*, which alone know
what was chosen. Nodes also crash before they return, because only a crash makes TCP lose messages.
"""

from collections.abc import Iterator, Sequence
from itertools import count, cycle

from msgspec.structs import replace

from nemesis.children import CHILD
from nemesis.draws import Draw, choice, sample
from nemesis.fault_model import FaultModel
from nemesis.faults import Fault, Parameter
from nemesis.plan import MILLISECOND
from nemesis.time_scale import TimeScale

ABSENCE = (1.5, 3.0)
WRITE_WINDOW = (1.2, 2.2)
RENAME_WAIT = 3.5
"""In takeover times: how long an absence lasts; when a crash begins to wait for a write; how long a cut waits for a rename."""
RETURN_CRASH_SHARE = 0.2
WITNESS_CRASH_SHARE = 0.65
CALM_SHARE = 0.1
PAUSE_SHARE = 0.15
MUTE_SHARE = 0.15
_CRASH_POINTS = {"kill": "before file:write *", "power": "before file:sync *"}
"""A message that was sent earlier survives, and the step that it reports does not."""


def named_nodes(nodes: Sequence[str]) -> str:
    return "agent:" + ",".join(sorted(nodes))


class HandOvers:
    """``crashable``: the nodes that may crash in this run. ``factor`` stretches the measured takeover time."""

    def __init__(
        self, model: FaultModel, scale: TimeScale, draw: Draw, crashable: Sequence[str], factor: float, duration_ns: int
    ) -> None:
        self._model = model
        self._draw = draw
        self._forked = scale.pace.forked
        self._restarting = [node for node in crashable if node in model.restarting]
        self._takeover_ns = scale.takeover_ns * factor
        self._first_ns = min(scale.pace.start_ns + self._takeovers(1), duration_ns // 4)
        self._duration_ns = duration_ns
        self._roles = {
            role: nodes
            for role, nodes in model.roles.items()
            if model.spare(role) and nodes[0] not in model.likely_learners
        }

    @property
    def are_possible(self) -> bool:
        if self._model.is_one_program:
            return bool(self._forked) and "pause" in self._model.kinds
        return bool(self._roles and self._model.kinds & {"partition", "pause"})

    def timed(self, crashes: float = 1) -> Iterator[Fault]:
        """``crashes`` scales their frequency."""
        if self._model.is_one_program:
            yield from self._of_children()
            return
        at_ns = self._first_ns
        returning: list[str] = []
        for minority in self._minorities():
            length_ns = min(self._between(ABSENCE), self._duration_ns - at_ns)
            if length_ns < self._takeovers(0.5):
                return
            yield self._absence(minority, at_ns, length_ns)
            if returning and self._draw() < crashes * WITNESS_CRASH_SHARE:
                yield from self._crash(self._others(minority + returning), at_ns)
            at_ns += length_ns
            if self._draw() < crashes * RETURN_CRASH_SHARE:
                yield from self._crash(minority, at_ns - self._takeovers(0.1))
            returning = minority
            if self._draw() < CALM_SHARE:
                at_ns += self._takeovers(1)
                returning = []

    def ending_at_writes(self) -> Iterator[Fault]:
        """Soon after each takeover, the next node that stores a step crashes just before. Then the absent ones return."""
        kinds = [kind for kind in ("kill", "kill", "power") if kind in self._model.kinds]
        if not kinds or not self._restarting or self._model.is_one_program:
            return
        at_ns = self._first_ns
        for number, minority in zip(count(1), self._minorities()):
            wait_ns = self._between(WRITE_WINDOW)
            length_ns = wait_ns + self._takeovers(1)
            if at_ns + length_ns > self._duration_ns:
                return
            name = f"crash{number}"
            yield replace(self._cut(minority, at_ns, length_ns), until=f"fault:{name}")
            kind = choice(self._draw, kinds)
            crash = Fault(kind, "it", trigger=self._who_crashes() + _CRASH_POINTS[kind], duration_ns=MILLISECOND)
            yield replace(crash, name=name, from_ns=at_ns + wait_ns, within_ns=self._takeovers(1))
            at_ns += length_ns

    def at_renames(self) -> Iterator[Fault]:
        """One minority misses some values. The next is cut off just when a witness has replaced a file, such as its log."""
        if self._model.is_one_program:
            return
        at_ns = self._first_ns
        minorities = self._minorities()
        for number in count(1):
            first, second = next(minorities), next(minorities)
            wait_ns, length_ns = self._takeovers(RENAME_WAIT), self._between(ABSENCE)
            witnesses = self._others(first + second)
            if at_ns + wait_ns > self._duration_ns or not witnesses:
                return
            name = f"cut{number}"
            yield replace(self._cut(first, at_ns, wait_ns), until=f"fault:{name}")
            trigger = f"agent {choice(self._draw, witnesses)} file:rename *"
            cut = replace(self._cut(second, at_ns, length_ns), at_ns=None, trigger=trigger, name=name)
            yield replace(cut, from_ns=at_ns + self._takeovers(0.5), within_ns=wait_ns)
            at_ns += wait_ns + length_ns // 2

    def _others(self, nodes: Sequence[str]) -> list[str]:
        return [node for peers in self._roles.values() for node in peers if node not in nodes]

    def _who_crashes(self) -> str:
        """The beginning of a trigger that only nodes which may restart can fire."""
        if len(self._restarting) == len(self._model.nodes):
            return ""
        node = choice(self._draw, self._restarting)
        role = self._model.role_of(node)
        return f"role {role} " if set(self._model.roles[role]) <= set(self._restarting) else f"agent {node} "

    def _of_children(self) -> Iterator[Fault]:
        numbers = range(1, self._forked + 1)
        at_ns = self._first_ns
        for number in cycle(sample(self._draw, numbers, len(numbers))):
            length_ns = self._between(ABSENCE)
            if at_ns + length_ns > self._duration_ns:
                return
            yield Fault("pause", "all", at_ns, duration_ns=length_ns, process=f"{CHILD}{number}")
            at_ns += length_ns

    def _minorities(self) -> Iterator[list[str]]:
        """A part of each role. With an even number of nodes it is sometimes half, so that no side may decide."""
        turns = {role: cycle(sample(self._draw, nodes, len(nodes))) for role, nodes in self._roles.items()}
        while True:
            minority = []
            for role, nodes in self._roles.items():
                spare = self._model.spare(role)
                size = choice(self._draw, (spare, spare, max(spare, len(nodes) // 2)))
                minority += [next(turns[role]) for _ in range(size)]
            yield minority

    def _absence(self, nodes: Sequence[str], at_ns: int, length_ns: int) -> Fault:
        fault = self._cut(nodes, at_ns, length_ns)
        chance = self._draw()
        if chance < PAUSE_SHARE and "pause" in self._model.kinds:
            return replace(fault, kind="pause")
        if chance > 1 - MUTE_SHARE and fault.kind == "partition":
            params: dict[str, Parameter] = {"shape": "one_way", "direction": "mute"}
            return replace(fault, params=params)
        return fault

    def _cut(self, nodes: Sequence[str], at_ns: int, length_ns: int) -> Fault:
        kind = "partition" if "partition" in self._model.kinds else "pause"
        return Fault(kind, named_nodes(nodes), at_ns, duration_ns=length_ns)

    def _crash(self, nodes: Sequence[str], at_ns: int) -> Iterator[Fault]:
        victims = [node for node in nodes if node in self._restarting]
        kinds = [kind for kind in ("power", "kill") if kind in self._model.kinds]
        if victims and kinds:
            yield Fault(kinds[0], named_nodes(victims), at_ns, duration_ns=MILLISECOND)

    def _between(self, limits: tuple[float, float]) -> int:
        least, most = limits
        return self._takeovers(least + self._draw() * (most - least))

    def _takeovers(self, number: float) -> int:
        return max(1, int(number * self._takeover_ns) // MILLISECOND) * MILLISECOND
