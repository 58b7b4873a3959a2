"""The conductor carries out a plan: it begins each fault at its time or trigger, and undoes it. The same for every
world.

It does no input or output and reads no clock. The host calls ``advance`` when ``next_time_ns`` has come, ``observe``
when an agent did something that a trigger waits for, and ``heal_all`` at the end. The world behind the port
(``port.py``) does the rest.

Rules
-----
* *Targets* are chosen when the fault begins; random ones among the agents that are up.
* *Overlapping faults*: an agent runs again when the last pause on it ends, and is restarted when the last kill, power
  cut or corruption on it ends, whatever their order. A kill ends the pauses of the process.
* *Evidence*: every begin and every end is recorded with what the world saw, also if an agent was down already or no
  agent fits the target. A fault with ``{"unsupported": …}`` is undone at once, in case a part of it took effect; one
  with ``{"error": …}`` when its time is over.
* *Healing*: ``heal_all`` undoes all faults, the newest first. If one cannot be undone, that is recorded and the others
  are still undone. It may be called again, also after an interrupt. No fault begins afterwards, and triggers that never
  fired are noted.
* *Healing a majority*: faults that keep a minority down, stopped or cut off stay. So does a link that loses everything
  (``drop``, probability 1, with a ``peer``) if one of its ends counts to that minority: all others hear each other, so
  they have a quorum, and pre-votes keep the two ends from disturbing it. ``_of_no_use`` says which end.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import Literal

import msgspec

from nemesis.draws import Draw, below, stream
from nemesis.faults import KINDS, Fault, Parameter, fault_params, ignores_target
from nemesis.faults.members import changes
from nemesis.links import link_rules
from nemesis.plan import Plan, fault_key
from nemesis.port import EndsTheRun, Evidence, NotSupported, World
from nemesis.targets import VOTING_ROLES, resolve
from nemesis.triggers import Triggers

Edge = Literal["begin", "end", "note"]
Record = Callable[[Edge, int, str, tuple[str, ...], Evidence], None]
"""(edge, index of the fault, kind, names of the targets, evidence)"""

STAYS_BROKEN = frozenset({"kill", "power", "pause", "partition"})
"""Kinds that make an agent useless to the others. An agent that is only slow may still lead, and then nobody can be
expected to make progress."""

BEGIN, END = 1, 0  # at equal times what ends makes room for what begins


class Active(msgspec.Struct):
    """A fault that is on."""

    index: int
    fault: Fault
    params: dict[str, Parameter]
    targets: list[int]
    names: tuple[str, ...]
    draw: Draw
    key: str
    begun_ns: int
    evidence: Evidence
    """What the world has seen of it so far."""


class Conductor:
    """Executes one plan once. Times are those of the run (``World.now_ns``)."""

    def __init__(self, plan: Plan, world: World, record: Record) -> None:
        """Raises ``triggers.TriggerError`` for a trigger that cannot be read."""
        self.plan = plan
        self.world = world
        self.errors: list[str] = []
        """Exceptions in the world's methods. Each makes the verdict of the run ERROR at best."""
        self.healed = False
        self._record = record
        self._due: list[tuple[int, int, int]] = []
        self._triggered_by: dict[int, int] = {}
        """Index of a fault that is still to begin -> the agent that triggered it."""
        self._active: dict[int, Active] = {}
        self._down: dict[int, set[int]] = {}
        """Agent -> faults that keep it down."""
        self._paused: dict[int, set[int]] = {}
        self._damaged: set[int] = set()
        """Agents whose disk was damaged or wiped. They may never return, or return without what they knew."""
        self._triggers = Triggers(
            {index: fault.trigger for index, fault in enumerate(plan.faults) if fault.trigger is not None},
            {view.id: view.name for view in world.agents()},
        )
        for index, fault in enumerate(plan.faults):
            if fault.at_ns is not None:
                heapq.heappush(self._due, (fault.at_ns, BEGIN, index))

    @property
    def watched_kinds(self) -> frozenset[str]:
        """Kinds of event that must be reported to ``observe``. None after a heal."""
        return frozenset() if self.healed else self._triggers.watched_kinds

    def next_time_ns(self) -> int | None:
        """When ``advance`` must be called next; None: never. Ask again after every ``advance`` and ``observe``."""
        return self._due[0][0] if self._due else None

    def advance(self, now_ns: int) -> None:
        """Begin and end all faults that are due."""
        while self._due and self._due[0][0] <= now_ns:
            _, edge, index = heapq.heappop(self._due)
            if edge == BEGIN:
                self._begin(index, now_ns, self._triggered_by.pop(index, None))
            else:
                self._time_is_up(index)

    def observe(self, agent: int, role: str, kind: str, slot: int, now_ns: int) -> None:
        """Agent did ``kind`` (see ``triggers.WATCHABLE``): begin the faults that waited for it, at once or when their
        ``after_ns`` has passed."""
        if self.healed:
            return
        for index in self._triggers.observe(agent, role, kind, slot):
            after_ns = self.plan.faults[index].after_ns
            if after_ns:
                self._triggered_by[index] = agent
                heapq.heappush(self._due, (now_ns + after_ns, BEGIN, index))
            else:
                self._begin(index, now_ns, agent)

    def heal_all(self, broken: frozenset[int] = frozenset()) -> None:
        """Undo everything; nothing begins after it. May be called again.

        ``broken``: agents that stay down, stopped or cut off (from all, or from some), as far as the faults on them hit
        nobody else, until the next call.
        """
        self._due.clear()
        for index in reversed(list(self._active)):
            if not self._stays(self._active[index], broken):
                self._end(index)
        if not self.healed:
            self.healed = True
            late = [(index, "came too late") for index in sorted(self._triggered_by)]
            for index, why in [*((index, "did not come") for index in self._triggers.waiting()), *late]:
                fault = self.plan.faults[index]
                self._record("note", index, fault.kind, (), {"not_begun": f"trigger {fault.trigger!r} {why}"})

    def _stays(self, active: Active, broken: frozenset[int]) -> bool:
        hit = self._of_no_use(active)
        return bool(hit) and broken.issuperset(hit)

    def _of_no_use(self, active: Active) -> list[int]:
        """The agents that the others must do without if this fault stays on. None: it does not stay.

        For a link that loses everything that is the peer. But a proposer may lead as long as it reaches acceptors, and
        a learner that it does not reach misses the commit index. So for a proposer's link it is the other end, unless
        the proposer is cut off from all acceptors.
        """
        if active.fault.kind in STAYS_BROKEN:
            return active.targets
        roles = {view.id: view.role for view in self.world.agents()}
        peer = next((view for view in self.world.agents() if view.name == active.params.get("peer")), None)
        if active.fault.kind != "drop" or peer is None or active.params["probability"] != 1 or active.params["limit"]:
            return []
        if active.targets == [peer.id]:
            return []  # no link at all
        if len(active.targets) == 1:
            may_lead = peer.role == "proposer" and roles[active.targets[0]] != "proposer"
            return active.targets if may_lead else [peer.id]
        acceptors = {one for one, role in roles.items() if role == "acceptor"}
        return [peer.id] if peer.role == "proposer" and acceptors.issubset(active.targets) else []

    def broken(self) -> list[int]:
        """Agents that a fault makes useless to the others, the last one hit first."""
        hit = [one for active in self._active.values() for one in self._of_no_use(active)]
        return list(dict.fromkeys(reversed(hit)))

    def minority(self) -> frozenset[int]:
        """The agents that stay broken when only a majority is healed: those hit last, as many of each role as the
        others can do without (fewer than half of the voters whose disks are intact, half of the other agents)."""
        roles = {view.id: view.role if view.votes else "learner" for view in self.world.agents()}
        spare = {
            role: (count - 1) // 2 if role in VOTING_ROLES else count // 2
            for role, count in Counter(roles.values()).items()
        }
        for agent in self._damaged:
            spare[roles[agent]] -= 1
        left = set()
        for agent in self.broken():
            if spare[roles[agent]] > 0:
                spare[roles[agent]] -= 1
                left.add(agent)
        return frozenset(left)

    def active(self) -> list[int]:
        """Indexes of the faults that are on, in the order in which they began."""
        return list(self._active)

    def owes(self) -> bool:
        """Whether the run should go on after its planned time. Never for a plan that is carried out exactly."""
        return False

    # Begin and end of one fault.

    def _targets(self, index: int, it: int | None) -> tuple[list[int], Draw]:
        """Whom the fault would hit if it began now, and its random stream behind that choice."""
        fault = self.plan.faults[index]
        draw = stream(f"{self.plan.seed}/fault/{fault_key(self.plan, index)}")
        if ignores_target(fault):
            return [], draw
        agents = self.world.agents()
        if KINDS[fault.kind].device == "members":  # who is to be added is no member yet, the others are
            is_member = fault_params(fault)["change"] != "add"
            agents = [view for view in agents if view.votes == is_member]
        targets = resolve(fault.target, agents, leader=self.world.leader(), it=it, draw=draw)
        named = {view.id for view in agents}
        return [one for one in targets if one in named], draw

    def _begin(self, index: int, now_ns: int, it: int | None) -> None:
        fault = self.plan.faults[index]
        targets, draw = self._targets(index, it)
        named = {view.id: view.name for view in self.world.agents()}
        names = tuple(named[one] for one in targets)
        key = fault_key(self.plan, index)
        active = Active(index, fault, fault_params(fault), targets, names, draw, key, now_ns, {})
        self._active[index] = active
        evidence: Evidence = {} if fault.trigger is None else {"trigger": fault.trigger}
        if it is not None:
            evidence["triggered_by"] = named[it]
        if not targets and not ignores_target(fault):
            evidence["nobody"] = f"no agent fits target {fault.target!r}"
        try:
            evidence |= self._inject(active)
        except NotSupported as reason:
            active.evidence = evidence | {"unsupported": str(reason)}
            self._record("begin", index, fault.kind, names, active.evidence)
            self._end(index)
            return
        except EndsTheRun:
            raise
        except Exception as error:
            evidence["error"] = self._failed(f"faults[{index}] ({fault.kind}) did not begin", error)
        active.evidence = evidence
        self._record("begin", index, fault.kind, names, evidence)
        # Real processes may take long until a fault has begun. It still lasts as long as the plan says.
        active.begun_ns = max(now_ns, self.world.now_ns())
        if fault.duration_ns == 0:
            self._end(index)
        elif fault.duration_ns > 0:
            heapq.heappush(self._due, (active.begun_ns + fault.duration_ns, END, index))

    def _time_is_up(self, index: int) -> None:
        self._end(index)

    def _end(self, index: int) -> None:
        active = self._active.get(index)
        if active is None:
            return
        try:
            evidence = self._undo(active)
        except EndsTheRun:
            raise
        except Exception as error:
            evidence = {"error": self._failed(f"faults[{index}] ({active.fault.kind}) could not be undone", error)}
        self._active.pop(index, None)
        self._forget(active)
        active.evidence = active.evidence | evidence
        self._record("end", index, active.fault.kind, active.names, evidence)

    def _failed(self, what: str, error: Exception) -> str:
        text = f"{what}: {type(error).__name__}: {error}"
        self.errors.append(text)
        return text

    def _inject(self, active: Active) -> Evidence:
        kind, targets = active.fault.kind, active.targets
        if KINDS[kind].leaves == "down":
            return self._take_down(active)
        if KINDS[kind].leaves == "stopped":
            return self._pause(active)
        match KINDS[kind].device:
            case "process":
                return self.world.slow(active.index, kind, targets, active.params)
            case "link":
                return self._touch_links(active)
            case "disk":
                return self.world.disk_fault(active.index, kind, targets, active.params, self._seed(active))
            case "clock":
                return self.world.clock_fault(active.index, kind, targets, active.params)
            case "members":
                return self._change_members(active)
            case "memory":
                return self.world.damage_memory(targets, active.params, self._seed(active))
        raise NotSupported(f"nobody knows how to inject {kind!r}")

    def _undo(self, active: Active) -> Evidence:
        kind, targets, index = active.fault.kind, active.targets, active.index
        if KINDS[kind].leaves == "down":
            return self._bring_up(self._released(self._down, active), active)
        if KINDS[kind].leaves == "stopped":
            released = self._released(self._paused, active)
            evidence = self.world.resume(released)
            held = self._names(set(targets) - set(released) - self._gone(active))
            gone = self._names(self._gone(active))
            return evidence | ({"still_paused": held} if held else {}) | ({"gone": gone} if gone else {})
        match KINDS[kind].device:
            case "process":
                return self.world.unslow(index, kind, targets)
            case "link":
                return self.world.remove_links(index)
            case "disk":
                evidence = self.world.heal_disk(index, kind, targets)
                # A disk error stops an agent. It restarts when the disk works again.
                stopped = [view.id for view in self.world.agents() if view.id in targets and not view.up]
                return evidence | self._bring_up([one for one in stopped if not self._down.get(one)], active)
            case "members":
                return self.world.end_change(index)
            case "memory":
                return {}
            case _:
                return self.world.heal_clock(index, kind, targets)

    def _change_members(self, active: Active) -> Evidence:
        change, by = str(active.params["change"]), str(active.params["by"])
        wanted = changes(change, by, self.world.agents(), active.targets, active.draw)
        if len(wanted) < len(active.targets):
            return {"nobody": "no agent is left to take the place"} | self.world.change_members(active.index, wanted)
        return self.world.change_members(active.index, wanted)

    # What takes agents down, and up again.

    def _take_down(self, active: Active) -> Evidence:
        kind, targets = active.fault.kind, active.targets
        up = {view.id for view in self.world.agents() if view.up}
        alive = [one for one in targets if one in up]
        evidence: Evidence = {}
        if len(alive) < len(targets):
            evidence["already_down"] = self._names(set(targets) - set(alive))
        for one in targets:
            self._down.setdefault(one, set()).add(active.index)
            self._paused.pop(one, None)
        if kind == "power":
            return evidence | self.world.power_cut(targets, str(active.params["unsynced"]), self._seed(active))
        if alive:
            evidence |= self.world.kill(alive)
        if KINDS[kind].device == "disk":
            self._damaged.update(targets)
            evidence |= self.world.disk_fault(active.index, kind, targets, active.params, self._seed(active))
        return evidence

    def _bring_up(self, agents: Sequence[int], active: Active) -> Evidence:
        for one in agents:
            self._triggers.begin_life(one)
        evidence: Evidence = self.world.restart(list(agents)) if agents else {}
        held = [one for one in active.targets if self._down.get(one, set()) - {active.index}]
        return evidence | ({"still_down": self._names(held)} if held else {})

    def _pause(self, active: Active) -> Evidence:
        up = {view.id for view in self.world.agents() if view.up}
        alive = [one for one in active.targets if one in up]
        fresh = [one for one in alive if not self._paused.get(one)]
        evidence: Evidence = {}
        if len(alive) < len(active.targets):
            evidence["already_down"] = self._names(set(active.targets) - set(alive))
        if len(fresh) < len(alive):
            evidence["already_paused"] = self._names(set(alive) - set(fresh))
        for one in alive:
            self._paused.setdefault(one, set()).add(active.index)
        return evidence | (self.world.pause(fresh) if fresh else {})

    def _touch_links(self, active: Active) -> Evidence:
        rules, groups = link_rules(
            active.index,
            active.fault.kind,
            active.params,
            self.world.agents(),
            active.targets,
            leader=self.world.leader(),
            draw=active.draw,
            clients=self.plan.client_links_faulty,
            stream_key=active.key,
        )
        evidence = self.world.add_links(rules)
        return evidence | ({"groups": [self._names(group) for group in groups]} if groups else {})

    # Agents that several faults keep down or stopped.

    def _released(self, holds: dict[int, set[int]], active: Active) -> list[int]:
        """Agents that only this fault keeps down or stopped."""
        return [one for one in active.targets if holds.get(one) == {active.index}]

    def _gone(self, active: Active) -> set[int]:
        """Agents that this fault does not pause any more: they were killed since, or were down when it began."""
        return {one for one in active.targets if active.index not in self._paused.get(one, set())}

    def _forget(self, active: Active) -> None:
        for holds in (self._down, self._paused):
            for one in active.targets:
                if one in holds:
                    holds[one].discard(active.index)
                    if not holds[one]:
                        del holds[one]

    def _seed(self, active: Active) -> int:
        return below(active.draw, 2**48)

    def _names(self, agents: Iterable[int]) -> list[str]:
        wanted = set(agents)
        return [view.name for view in self.world.agents() if view.id in wanted]
