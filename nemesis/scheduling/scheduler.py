"""The scheduler begins each fault of a plan at its time or trigger, and heals it. All backends use it.

It does no I/O and reads only the backend's clock. The run calls ``advance`` when ``next_time_ns`` has come, ``observe``
when a node did something that a trigger waits for, and ``heal_all`` at the end. Each kind of fault defines its own
steps (``faults/``). Here a fault is known by its ``index`` in the plan, and a node (an *agent* in
``backend_interface.py``) by its id.

Rules
-----
* *Targets* are chosen when the fault begins. Random targets are chosen among the nodes that are up.
* *Evidence*: every begin and every end is recorded with what the backend saw, even if a node was already down or no
  node fits the target. A fault whose evidence has ``{"unsupported": …}`` is healed at once, in case a part of it took
  effect. One with ``{"error": …}`` is healed at its planned end. A backend in real time also has each fault
  watched (``faults/observation.py``).
* *Healing*: ``heal_all`` heals all faults, the newest first. If one cannot be healed, that is recorded and the others
  are still healed. It may be called again. No fault begins afterwards, and triggers that never fired are noted.
* *Healing a majority*: with ``heal: majority``, faults that disable only a minority (``Steps.disables``) stay active.
"""

from collections import Counter
from collections.abc import Callable
from difflib import get_close_matches
from typing import Literal

from nemesis.backend_interface import AgentView, EndsTheRun, Evidence, FaultHost, NotSupported
from nemesis.draws import Draw, stream
from nemesis.faults import KINDS, Fault, Trait, fault_params, has_trait, ignores_target, steps_of
from nemesis.faults.evidence import LEADER, MISSED
from nemesis.faults.observation import Observer, ObservingHost
from nemesis.faults.steps import Active, Nodes
from nemesis.plan import Plan, fault_keys
from nemesis.scheduling.agent_faults import Aimed, aimed_at_agents
from nemesis.scheduling.timetable import Timetable
from nemesis.targets import LEADING_ROLES, VOTING_ROLES, depends_on_leader, resolve
from nemesis.targets.agents import AGENTS
from nemesis.triggers import Triggers, event_of
from nemesis.triggers.printed_steps import Party, PrintedStep
from nemesis.triggers.request_steps import RequestHost, RequestStep, is_request
from nemesis.triggers.single_call import CALL, StepHost
from nemesis.triggers.sites import operation_of

Edge = Literal["begin", "end", "note"]
Record = Callable[[Edge, int, str, tuple[str, ...], Evidence], None]
"""(edge, index of the fault, kind, names of the targets, evidence)"""


BEGIN, END = 1, 0  # at equal times, faults end before others begin
TESTS_ITS_TARGET = (
    Trait.CRASHES
    | Trait.CUTS_POWER
    | Trait.DAMAGES_DATA
    | Trait.FAILS_DISK_CALLS
    | Trait.SHIFTS_CLOCK
    | Trait.HOLDS_THREADS
    | Trait.STARVES_THREAD
)
"""Trusted programs are spared the faults with these traits."""


def may_hit(fault: Fault, agent: AgentView) -> bool:
    """Whether the fault respects the node's trusted programs. A written plan may hit those that it names."""
    if not agent.trust.trusted or not has_trait(fault.kind, TESTS_ITS_TARGET):
        return True
    is_named = fault.target == "it" or fault.target.startswith(("agent:", "role:"))
    if is_named and not fault.scenario:
        return True
    return fault.process in agent.trust.tested


def fault_stream(plan: Plan, key: str) -> Draw:
    return stream(f"{plan.seed}/fault/{key}")


class Scheduler:
    """Executes one plan once. Times are those of the run (``FaultHost.now_ns``)."""

    while_forming = False
    """It executes only the faults that have this value in their field of the same name."""

    def __init__(self, plan: Plan, backend: FaultHost, record: Record) -> None:
        """Raises ``triggers.TriggerError`` for an invalid trigger."""
        self.plan = plan
        self.backend = backend
        self.errors: list[str] = []
        """Exceptions raised by the backend's methods.

        If there are any, the run cannot pass; its verdict is ERROR or worse.
        """
        self.healed = False
        self._record = record
        self._keys = fault_keys(plan)
        self._keyed_faults = plan.faults
        self._due = Timetable()
        """When faults ``BEGIN`` and ``END``."""
        self._triggered_by: dict[int, int] = {}
        """Index of a fault that has yet to begin -> the node that triggered it."""
        self._request_names: set[str] = set()
        self._active: dict[int, Active] = {}
        self._observing_host = backend if isinstance(backend, ObservingHost) else None
        self._observers: dict[int, Observer] = {}
        self._triggers = self._new_triggers(
            {index: fault.trigger for index, fault in self._own_faults() if fault.trigger is not None}
        )
        self.nodes = Nodes(backend, plan.client_links_faulty, self._triggers.on_restart)
        self.nodes.spares_parents = plan.spares_parents
        for index, fault in self._own_faults():
            if fault.at_ns is not None:
                self._due.add(fault.at_ns, BEGIN, index)

    def _new_triggers(self, triggers: dict[int, str]) -> Triggers:
        views = self.backend.agents()
        return Triggers(triggers, {view.id: view.name for view in views}, {view.id: view.system_role for view in views})

    def _own_faults(self) -> list[tuple[int, Fault]]:
        faults = enumerate(self.plan.faults)
        return [(index, fault) for index, fault in faults if fault.while_forming == self.while_forming]

    @property
    def watched_kinds(self) -> frozenset[str]:
        """Kinds of event that must be reported to ``observe``. Empty after ``heal_all``."""
        return frozenset() if self.healed else self._triggers.watched_kinds

    def next_time_ns(self) -> int | None:
        """When ``advance`` must be called next; None: never. Ask again after every ``advance`` and ``observe``."""
        return self._due.next_time_ns()

    def advance(self, now_ns: int) -> None:
        """Begin and end the faults that are due."""
        for due in self._due.pop_due(now_ns):
            if due.action == BEGIN:
                self._begin(due.fault, now_ns, self._triggered_by.pop(due.fault, None))
            else:
                self._time_is_up(due.fault)

    def observe(self, agent: int, role: str, kind: str, slot: int, now_ns: int) -> None:
        """Report a node's event (``triggers.WATCHABLE``).

        Faults that wait for it start now, or after their ``after_ns``.
        """
        if self.healed:
            return
        self._fire(self._triggers.observe(agent, role, kind, slot), PrintedStep(kind, Party(agent)), now_ns)

    def _fire(self, faults: list[int], cause: PrintedStep, now_ns: int) -> None:
        for index in faults:
            after_ns = self.plan.faults[index].after_ns
            if after_ns:
                self._triggered_by[index] = cause.party.node
                self._due.add(now_ns + after_ns, BEGIN, index)
            else:
                self._begin(index, now_ns, cause.party.node)

    def heal_all(self, broken: frozenset[int] = frozenset()) -> None:
        """Heal all faults; none starts afterwards. May be called again.

        The nodes in ``broken`` stay down, paused or isolated until the next call,
        provided that the faults on them affect no other node.
        """
        was_healed = self.healed
        self.healed = True  # set first, because a node that resumes may reach a trigger at once
        self._due.clear()
        for index in reversed(list(self._active)):
            disabled = self._disabled_by(self._active[index])
            if not disabled or not broken.issuperset(disabled):
                self._end(index)
        if not was_healed:
            for index in self._triggers.waiting():
                self._note_not_begun(index, "did not fire")
            for index in sorted(self._triggered_by):
                self._note_not_begun(index, "fired too late")

    def _note_not_begun(self, index: int, why: str) -> None:
        fault = self.plan.faults[index]
        if is_request(event_of(fault.trigger)) and not fault.scenario:
            why += self._similar_requests(event_of(fault.trigger))
        self._record("note", index, fault.kind, (), {"not_begun": f"trigger {fault.trigger!r} {why}"})

    def _similar_requests(self, event: str) -> str:
        if isinstance(self.backend, RequestHost):
            self._request_names.update(sighting.step.name for sighting in self.backend.requests_seen())
        names = get_close_matches(RequestStep.parse(event).name, self._request_names, cutoff=0)
        return f"; the most similar requests were {', '.join(map(repr, names))}" if names else ""

    def _disabled_by(self, active: Active) -> list[int]:
        return steps_of(active.fault).disables(active, self.nodes)

    def broken(self) -> list[int]:
        """The nodes that a fault has made unavailable to the others, the most recently affected first."""
        hit = [node for active in self._active.values() for node in self._disabled_by(active)]
        return list(dict.fromkeys(reversed(hit)))

    def minority(self) -> frozenset[int]:
        """The nodes that stay broken when only a majority is healed.

        The most recently affected nodes are chosen, up to the failures that each role tolerates: fewer than half of the
        voters and half of any other role, minus damaged nodes.
        """
        roles = {view.id: view.role if view.votes else "learner" for view in self.backend.agents()}
        tolerated = {
            role: (count - 1) // 2 if role in VOTING_ROLES else count // 2
            for role, count in Counter(roles.values()).items()
        }
        for node in self.nodes.damaged:
            tolerated[roles[node]] -= 1
        left = set()
        for node in self.broken():
            if tolerated[roles[node]] > 0:
                tolerated[roles[node]] -= 1
                left.add(node)
        return frozenset(left)

    def active(self) -> list[int]:
        """Indexes of the active faults, in the order in which they began."""
        return list(self._active)

    def targets_of(self, index: int) -> tuple[str, ...]:
        """The names of the nodes that an active fault affects."""
        return self._active[index].names

    def agents_of(self, index: int) -> tuple[str, ...]:
        """The names of the agents of one program that an active fault affects. Empty if it affects whole nodes."""
        return tuple(agent["name"] for agent in self._active[index].evidence.get(AGENTS, ()))

    def begun_ns(self, index: int) -> int:
        return self._active[index].begun_ns

    def armed(self) -> frozenset[int]:
        """The faults whose triggers are counting events."""
        return frozenset(self._triggers.waiting())

    def needs_more_time(self) -> bool:
        """Whether the run should go on after its planned time. Subclasses that adapt the plan override this."""
        return False

    # -- beginning and ending one fault

    def _fault(self, index: int) -> Fault:
        """The fault to inject. Subclasses resolve its aliases here."""
        return self.plan.faults[index]

    def _key(self, index: int) -> str:
        """The key of the fault's random stream."""
        if self._keyed_faults is not self.plan.faults:  # subclasses move and add faults
            self._keys = fault_keys(self.plan)
            self._keyed_faults = self.plan.faults
        return self._keys[index]

    def _targets(self, index: int, trigger_node: int | None) -> tuple[list[int], Draw]:
        """The nodes that the fault would hit if it started now, and its random stream after that choice."""
        fault = self._fault(index)
        draw = fault_stream(self.plan, self._key(index))
        if ignores_target(fault):
            return [], draw
        candidates = KINDS[fault.kind].steps.candidates(fault_params(fault), self.backend.agents())
        candidates = [view for view in candidates if may_hit(fault, view)]
        targets = resolve(fault.target, candidates, leader=self.backend.leader(), it=trigger_node, draw=draw)
        eligible = {view.id for view in candidates}  # the leader or the trigger's node may not be among them
        return [node for node in targets if node in eligible], draw

    def _aimed_at_agents(self, index: int) -> Aimed | None:
        if self.nodes.agents is None or self.plan.storm is not None:
            return None
        [node] = self.backend.agents()
        draw = fault_stream(self.plan, self._key(index))
        return aimed_at_agents(self._fault(index), node, self.nodes.agents, draw, f"faults[{index}]")

    def _aim(self, index: int, trigger_node: int | None) -> Evidence:
        """Evidence of who leads, if the fault's targets depend on that."""
        if depends_on_leader(self.plan.faults[index].target, trigger_node):
            return self._leader_evidence()
        return {}

    def _leader_evidence(self) -> Evidence:
        candidates = {view.id: view.name for view in self.backend.agents() if view.role in LEADING_ROLES}
        leader = self.backend.leader()
        is_application = leader is None and any(view.trust.trusted for view in self.backend.agents())
        if len(candidates) < 2 or is_application:
            return {}
        if leader is None or leader not in candidates:
            return {MISSED: "no leader was known, so a random node took its place"}
        return {LEADER: candidates[leader]}

    def _call_evidence(self, fault: Fault, trigger_node: int) -> Evidence:
        event = event_of(fault.trigger)
        is_step = operation_of(event) or is_request(event)
        if fault.after_ns or not is_step or not isinstance(self.backend, StepHost):
            return {}
        call = self.backend.call_at(trigger_node, event)
        return {CALL: call} if call else {}

    def _begin(self, index: int, now_ns: int, trigger_node: int | None) -> None:
        """Inject the fault, record it, and schedule its end. ``trigger_node`` is the node that fired its trigger."""
        fault = self._fault(index)
        if aimed := self._aimed_at_agents(index):
            fault = aimed.fault
            targets, draw = aimed.nodes, fault_stream(self.plan, self._key(index))
        else:
            targets, draw = self._targets(index, trigger_node)
        name_of = {view.id: view.name for view in self.backend.agents()}
        names = tuple(name_of[node] for node in targets)
        active = Active(
            index,
            fault,
            params=fault_params(fault),
            targets=targets,
            names=names,
            draw=draw,
            key=self._key(index),
            begun_ns=now_ns,
            evidence={},
        )
        self._active[index] = active
        evidence: Evidence = {} if fault.trigger is None else {"trigger": fault.trigger}
        if trigger_node is not None:
            evidence["triggered_by"] = name_of[trigger_node]
            evidence |= self._call_evidence(fault, trigger_node)
        if aimed:
            evidence |= aimed.evidence
        elif targets:
            evidence |= self._aim(index, trigger_node)
        elif not ignores_target(fault):
            evidence["nobody"] = f"no node matches the target {fault.target!r}"
        try:
            observer = self._observing_host.observer_for(active) if self._observing_host else Observer()
            self._observers[index] = observer
            evidence |= steps_of(fault).inject(active, self.nodes)
            active.evidence = evidence
            evidence |= observer.after_inject()
        except NotSupported as reason:
            active.evidence = evidence | {"unsupported": str(reason)}
            self._record("begin", index, fault.kind, names, active.evidence)
            self._end(index)
            return
        except EndsTheRun:
            raise
        except Exception as error:
            evidence["error"] = self._add_error(f"faults[{index}] ({fault.kind}) did not begin", error)
        active.evidence = evidence
        self._record("begin", index, fault.kind, names, evidence)
        # Injection takes time on real processes, so the duration counts from when it has finished.
        active.begun_ns = max(now_ns, self.backend.now_ns())
        if has_trait(fault.kind, Trait.CRASHES) and targets and self.nodes.crash_stop.issuperset(targets):
            return  # it lasts, whatever its duration
        if fault.duration_ns == 0:
            self._end(index)
        elif fault.duration_ns > 0:
            self._due.add(active.begun_ns + fault.duration_ns, END, index)

    def _time_is_up(self, index: int) -> None:
        """The fault has lasted its duration. A subclass may extend it instead of ending it."""
        self._end(index)

    def _end(self, index: int) -> None:
        active = self._active.get(index)
        if active is None:
            return
        try:
            evidence = self._heal(active)
        except EndsTheRun:
            raise
        except Exception as error:
            evidence = {"error": self._add_error(f"faults[{index}] ({active.fault.kind}) could not be healed", error)}
        self._active.pop(index, None)
        self.nodes.release(active)
        active.evidence = active.evidence | evidence
        self._record("end", index, active.fault.kind, active.names, evidence)

    def _heal(self, active: Active) -> Evidence:
        observer = self._observers.pop(active.index, None) or Observer()
        try:
            observed = observer.before_heal()
        finally:
            evidence = steps_of(active.fault).heal(active, self.nodes)
        return evidence | observed | observer.after_heal(evidence)

    def _add_error(self, what: str, error: Exception) -> str:
        text = f"{what}: {type(error).__name__}: {error}"
        self.errors.append(text)
        return text
