"""The forked agents that faults have killed or taken away: which came back, and whether the others can do without them.

A *role* is a group of processes that run the same code and print the same kinds of step. As with separate nodes, the
others must do without a minority of a role, or without one of a pair. The acceptors must keep their quorums.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from functools import cached_property

import msgspec
from msgspec.structs import replace

from harness.checkers.case import Case
from harness.programs.checks.facts import note, starts
from harness.programs.consensus.checkers.crashed_agents import ALIVE_NOTE, hit_children
from harness.programs.consensus.checkers.printed_record import Step, record_of
from harness.programs.consensus.system import PATTERNS
from harness.record.log_lines import LogLine
from harness.record.results import Violation
from harness.text.lists import joined
from nemesis.faults import Trait, has_trait
from nemesis.targets import minority_size
from nemesis.targets.agents import AGENTS
from nemesis.targets.child_processes import HIT
from nemesis.triggers.printed_steps import ACCEPTED, LEARNED, PROMISED

ABANDONED_LOCK = "Lock of a Queue never released"
_STEPS = (LEARNED, PROMISED, ACCEPTED)


class _Process(msgspec.Struct, frozen=True):
    """An entry of the note ``agents``."""

    pid: int
    names: tuple[str, ...]
    code: str = ""
    steps: tuple[str, ...] = ()
    is_running: bool = False
    awaited_locks: tuple[int, ...] = ()

    @property
    def votes(self) -> bool:
        return PROMISED in self.steps or ACCEPTED in self.steps

    @property
    def role(self) -> tuple[str, bool, bool]:
        return self.code, self.votes, LEARNED in self.steps


class Hit(msgspec.Struct, frozen=True):
    """One process that a fault has hit. Times count from the start of the load."""

    fault: int
    is_kill: bool
    time_ns: int
    node: str
    process: _Process
    held_locks: tuple[int, ...]
    siblings: int
    """How many children its node had before. 0 in an older record."""

    @property
    def name(self) -> str:
        return self.process.names[0]


class AbsentAgents:
    def __init__(self, case: Case) -> None:
        self._case = case
        self._record = record_of(case)
        self._noted = note(case, AGENTS)

    @cached_property
    def _processes(self) -> dict[int, _Process]:
        """Without the note, the lines show what they can."""
        if self._noted:
            return {one.pid: one for one in msgspec.convert(self._noted["processes"], list[_Process])}
        names: dict[int, dict[str, None]] = defaultdict(dict)
        steps: dict[int, dict[str, None]] = defaultdict(dict)
        for kind in _STEPS:
            for one in self._record.printed(kind):
                if one.line.pid:
                    names[one.line.pid][one.fields.agent or f"process {one.line.pid}"] = None
                    steps[one.line.pid][kind] = None
        kills = (row for row in self._case.faults if has_trait(row.kind, Trait.RESTARTS))
        killed = {child["pid"] for row in kills for node in row.targets for child in hit_children(row, node)}
        return {pid: _Process(pid, tuple(names[pid]), "", tuple(steps[pid]), pid not in killed) for pid in names}

    @cached_property
    def hits(self) -> list[Hit]:
        return [
            Hit(
                row.fault,
                has_trait(row.kind, Trait.RESTARTS),
                row.time_ns - self._case.started_ns,
                node,
                self._processes.get(child["pid"], _Process(child["pid"], (f"process {child['pid']}",))),
                tuple(child.get("held_locks", ())),
                row.evidence.get(HIT, {}).get(node, {}).get("children", 0),
            )
            for row in self._case.faults
            if row.edge == "begin" and (HIT in row.evidence or AGENTS in row.evidence)
            for node in row.targets
            for child in hit_children(row, node)
        ]

    @cached_property
    def kills(self) -> list[Hit]:
        return [hit for hit in self.hits if hit.is_kill]

    @cached_property
    def lost(self) -> list[Hit]:
        """The kills after which the agent has not come back."""
        latest = {(kill.node, kill.process.names, kill.process.code): kill for kill in self.kills}
        return [kill for kill in latest.values() if not self._is_replaced(kill)]

    def _is_replaced(self, kill: Hit) -> bool:
        later = (row for row in self._case.faults if row.time_ns - self._case.started_ns >= kill.time_ns)
        if any(starts(row, kill.node) for row in later):
            return True
        dead = kill.process
        alike = [one for one in self._processes.values() if one.is_running and one.code == dead.code]
        if any(one.pid > dead.pid and one.names[0] == kill.name for one in alike):
            return True
        if not self._was_working(kill):  # `main()` may still have been starting the others
            return False
        # A successor may hang before it has printed its name.
        siblings = max(other.siblings for other in self.kills if other.node == kill.node)
        has_successor = not self._noted or any(one.pid > dead.pid and not one.steps for one in alike)
        return has_successor and 0 < siblings <= len(note(self._case, ALIVE_NOTE).get(kill.node, ()))

    def _was_working(self, hit: Hit) -> bool:
        return any(step.time_ns < hit.time_ns for step in self._record.decisions[:1])

    def kills_of(self, steps: Sequence[Step], among: Sequence[Hit]) -> list[Hit]:
        """Those that may have hit the agent that took these steps. Real time does not always show which one that was."""
        if not among:
            return []
        lines = {step.line for step in steps}
        pids = {line.pid for line in lines}
        names = {self._printed_names.get(line, "") for line in lines}
        printers = [self._processes[pid] for pid in pids if pid in self._processes]
        is_unknown = not printers and not any(names.intersection(one.names) for one in self._processes.values())

        def may_be_its(kill: Hit) -> bool:
            dead = kill.process
            is_alike = not printers or any(one.code == dead.code for one in printers)
            return (
                dead.pid in pids or (is_alike and not names.isdisjoint(dead.names)) or (is_unknown and not dead.steps)
            )

        nodes = {line.node for line in lines}
        return [kill for kill in among if kill.node in nodes and may_be_its(kill)]

    @cached_property
    def _printed_names(self) -> dict[LogLine, str]:
        return {one.line: one.fields.agent for kind in PATTERNS for one in self._record.printed(kind)}

    def too_few(self, absent: Collection[Hit]) -> str:
        """Why the others certainly cannot go on without these agents."""
        voters = [hit for hit in absent if hit.process.votes]
        if voters and len(voters) > self._spare_acceptors():
            return f"too few agents are left without {joined([hit.name for hit in voters])}"
        return ""

    def doubt(self, absent: Collection[Hit]) -> str:
        """Why the others may be unable to go on without these agents, although the program is correct."""
        needed = [hit.name for hit in absent if not self._is_spare(hit, absent)]
        return f"the others may need {joined(needed)}, since no other agent is known to do its work" if needed else ""

    def _is_spare(self, hit: Hit, absent: Collection[Hit]) -> bool:
        process = hit.process
        if process.votes:
            return self._voters >= self._record.declared.acceptors and not self.too_few(absent)
        everyone = self._processes.values()
        if not process.steps:  # only its code shows its role, and only once the others have shown theirs
            shares_code = any(one.code == process.code and one.steps for one in everyone)
            if not process.code or shares_code or self._may_hide_printers() or not self._was_working(hit):
                return False
        missing = {other.process.pid for other in absent if other.process.role == process.role}
        left = sum(one.role == process.role and one.is_running and one.pid not in missing for one in everyone)
        is_one_of_pair = (left, len(missing)) == (1, 1)
        return is_one_of_pair or len(missing) <= minority_size(left + len(missing))

    def _may_hide_printers(self) -> bool:
        """Whether a code may stand for several roles in real time. Not if the unmapped names are as many as run one code."""
        unmapped = self._noted.get("unmapped", ())
        sizes = Counter(one.code for one in self._processes.values() if not one.steps).values()
        return bool(unmapped) and len(unmapped) not in sizes

    @cached_property
    def _voters(self) -> int:
        by_name = len({step.agent for step in self._record.steps(ACCEPTED)})
        return max(by_name, len({one.names[0] for one in self._processes.values() if one.votes}))

    def _spare_acceptors(self) -> int:
        declared = self._record.declared
        acceptors = declared.acceptors or self._voters
        if declared.vote_quorum:  # phase 1 must meet each quorum of phase 2
            return min(acceptors - declared.vote_quorum, declared.vote_quorum - 1)
        return minority_size(acceptors)

    def lock_waits(self) -> dict[str, str]:
        """Each running process that waits for a lock which a killed one has held -> a sentence about that."""
        holders = {lock: kill.name for kill in self.kills for lock in kill.held_locks}
        waiting = [(one.names[0], one.awaited_locks) for one in self._processes.values()]
        waiting.append(("main()", self._noted.get("awaited_by_main", ())))
        return {
            name: f"{name} waits for the lock of a Queue that the killed {holders[lock]} held"
            for name, locks in waiting
            for lock in locks
            if lock in holders
        }

    def with_lock_waits(self, outage: Violation) -> Violation:
        """An outage with this cause has an anomaly of its own, so that its finding hides no other."""
        if not (waits := self.lock_waits()):
            return outage
        sentence = f"{outage.sentence.removesuffix('.')}. {'; '.join(waits.values())}"
        return replace(outage, sentence=sentence, anomaly=ABANDONED_LOCK)

    def silent_successors(self) -> list[Hit]:
        """The last kill of each agent that the program has started again, if it has printed no step since."""
        lost = {kill.name for kill in self.lost}
        latest = {kill.name: kill for kill in self.kills if kill.name not in lost}
        steps = [step for kind in _STEPS for step in self._record.steps(kind)] if latest else []
        return [kill for kill in latest.values() if not any(self._is_by_successor(step, kill) for step in steps)]

    def _is_by_successor(self, step: Step, kill: Hit) -> bool:
        return step.time_ns > kill.time_ns and self._printed_names[step.line] in (*kill.process.names, "")
