"""Shrinking tactics for a black-box system.

A run costs roughly its duration, so the faults that remain are moved to the start and the plan ends soon after them.

* In real time, runs are not reproducible. A candidate is rejected after ``tries`` passing runs, so one that fails half of the
  time is rejected by mistake with probability ``0.5 ** tries``.
* On a deterministic backend, removing a fault changes everything after it, so a candidate is tried under several seeds.
  Cutting the end of a plan changes nothing before the cut, which makes that the cheapest step.
"""

from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec.structs import replace

from harness.backends.virtual.code_sites import known_coverage
from harness.search.runner import Attempt, Begun, Best, Move, Moves, Runner
from harness.search.tactics import FEW_FAULTS, in_order, simpler_faults, without_one_fault
from nemesis.draws import Draw, below, between, sample
from nemesis.faults import Fault
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND, SECOND, Plan

TRIES = 5
WARM_UP_NS = SECOND
"""How long the load runs before the first fault."""
COOL_DOWN_NS = SECOND
GAP_NS = 2 * SECOND
"""Longest pause between faults that did not overlap."""
SEEDS = 3
EPISODES_TRIED = 12
SEARCHED_FAULTS = 8
"""The random search picks from this many of the latest faults."""
UNLIMITED = 1 << 30


class BlackBoxTactics:
    many_faults = FEW_FAULTS

    def __init__(self, *, deterministic: bool, tries: int = TRIES) -> None:
        self._deterministic = deterministic
        self.tries = 1 if deterministic else tries
        self.final_runs = 2 if deterministic else tries
        self.search_replays = (12, 60) if deterministic else (0, 0)
        self.leave_out_replays = 60 if deterministic else UNLIMITED

    def attempt(self, runner: Runner, plan: Plan, scratch: Path) -> Attempt:
        with known_coverage(None):  # nobody reads the coverage of a candidate
            return runner.attempt(plan, scratch)

    def confirms(self, best: Best, candidate: Plan) -> bool:
        return True

    def cut(self, best: Best) -> Iterator[Move]:
        """Yield candidates that drop whole episodes (faults generated together). In order, they keep: no faults; the episodes
        up to the likely cause; a single episode; the last few; all but one. Then yield ever longer prefixes of the plan,
        because a violation is often seen long after its cause."""
        plan, suspects = best.plan, self.suspects(best)
        episodes = _episodes(best, suspects)
        if plan.faults:
            yield "none", _moved_to_start(best, ())
        count = len(suspects)
        likely = [1 + max(map(suspects.index, episode)) for episode in episodes[:2]]
        yield from self._prefixes(best, [*sorted(likely), count])
        for name, kept, step in self._episode_subsets(best, episodes) if len(episodes) > 1 else ():
            yield f"{name}/{step}", replace(_moved_to_start(best, kept), seed=plan.seed + step)
        yield from self._prefixes(best, [count - (count >> shift) for shift in range(1, count.bit_length())])

    def _episode_subsets(self, best: Best, episodes: list[list[int]]) -> Iterator[tuple[str, list[int], int]]:
        """Yield (name, fault indexes, seed offset). An episode that targets a code location often fails under any seed."""

        def name(episode: list[int]) -> str:
            return f"{best.plan.faults[episode[0]].from_ns}"

        for step in range(SEEDS if self._deterministic else 1):
            yield from ((f"only {name(episode)}", episode, step) for episode in episodes[:2])
        if not self._deterministic:
            return
        in_time = sorted(episodes)
        nearest = in_time.index(episodes[0])
        for length in (2, 4):
            if length < len(episodes):
                recent = in_time[max(0, nearest + 1 - length) : nearest + 1]
                yield f"last {length}", [index for episode in recent for index in episode], 0
        yield from ((f"only {name(episode)}", episode, 0) for episode in episodes[2:EPISODES_TRIED])
        for episode in in_time[:EPISODES_TRIED] if len(episodes) > 2 else ():
            yield f"without {name(episode)}", [index for one in in_time if one is not episode for index in one], 0

    def _prefixes(self, best: Best, lengths: list[int]) -> Iterator[Move]:
        suspects = self.suspects(best)
        for keep in lengths if self._deterministic else ():
            if 0 < keep < len(best.plan.faults):
                yield f"first {keep}", _at_original_times(best, sorted(suspects[:keep]))

    def suspects(self, best: Best) -> list[int]:
        last = best.last
        return [index for index in in_order(best) if not last.time_ns or last.begun[index].time_ns <= last.time_ns]

    def with_only(self, best: Best, kept: Sequence[int], *, persist: bool) -> Iterator[Plan]:
        plan = best.plan
        early = _moved_to_start(best, kept)
        if not self._deterministic:
            yield early
            return
        yield from (_at_original_times(best, kept), early)
        if persist or len(kept) <= FEW_FAULTS:
            yield from (replace(early, seed=plan.seed + step) for step in range(1, SEEDS))

    def random_candidate(self, best: Best, draw: Draw) -> Plan | None:
        latest = self.suspects(best)[-SEARCHED_FAULTS:]
        if len(latest) < 2:
            return None
        count = between(draw, min(2, len(latest) - 1), min(FEW_FAULTS, len(latest) - 1))
        start = below(draw, len(latest) - count + 1)
        chosen = latest[start : start + count] if draw() < 0.5 else sample(draw, latest, count)
        return replace(_moved_to_start(best, sorted(chosen)), seed=best.plan.seed + 1 + below(draw, 1_000_000))

    def simplifications(self) -> Sequence[Moves]:
        if not self._deterministic:
            return (_without_final_power_cut,)
        return (without_one_fault, _without_final_power_cut, _smaller_run, simpler_faults)


def _episodes(best: Best, indexes: list[int]) -> list[list[int]]:
    """The faults that were generated together, the episode nearest to the likely cause first."""
    by_start: dict[int, list[int]] = {}
    for index in indexes:
        if (from_ns := best.plan.faults[index].from_ns) is not None:
            by_start.setdefault(from_ns, []).append(index)
    cause_ns = best.last.cause_ns or best.plan.duration_ns

    def distance_ns(start_ns: int) -> int:
        return max(0, start_ns - cause_ns, cause_ns - max(_end_ns(best, index) for index in by_start[start_ns]))

    return [sorted(by_start[start_ns]) for start_ns in sorted(by_start, key=distance_ns)]


def _end_ns(best: Best, index: int) -> int:
    """When the fault ended in the last run. A fault that an event ends may be much shorter than its planned duration."""
    begun, length_ns = best.last.begun[index], best.plan.faults[index].duration_ns
    unlimited = length_ns < 0 or best.plan.faults[index].kind == VERIFY
    planned_ns = best.plan.duration_ns if unlimited else begun.time_ns + length_ns
    return min(planned_ns, begun.end_ns or planned_ns)


def _at_original_times(best: Best, kept: Sequence[int]) -> Plan:
    """The plan with only these faults, at their original times. If later ones were dropped, the load ends soon after."""
    plan, begun = best.plan, [index for index in kept if index in best.last.begun]
    faults = tuple(plan.faults[index] for index in begun)
    if not begun or in_order(best)[-1] in begun:
        return replace(plan, faults=faults)
    end_ns = max(_end_ns(best, index) for index in begun)
    return replace(plan, faults=faults, duration_ns=min(plan.duration_ns, _rounded_up(end_ns + GAP_NS)))


def _moved_to_start(best: Best, kept: Sequence[int]) -> Plan:
    """The plan with only these faults, moved to the start."""
    begun = best.last.begun
    spans = [(_timed(best.plan.faults[index], begun[index]), _end_ns(best, index)) for index in kept if index in begun]
    return _compacted(best.plan, spans)


def _timed(fault: Fault, begun: Begun) -> Fault:
    """A trigger that counts from the start of the run cannot be moved, so it becomes the time at which it fired."""
    if fault.trigger is None or fault.from_ns is not None:
        return fault
    target = f"agent:{','.join(begun.targets)}" if fault.target in ("it", "others") and begun.targets else fault.target
    return replace(fault, trigger=None, after_ns=0, at_ns=max(0, begun.time_ns), target=target)


def earlier(plan: Plan) -> Plan:
    """The plan with its faults at the start and no long pauses between them; it ends soon after the last one. Faults that
    overlapped still do. A plan with triggers is returned unchanged."""
    if any(fault.trigger is not None for fault in plan.faults):
        return plan
    return _compacted(plan, [(fault, (fault.at_ns or 0) + max(0, fault.duration_ns)) for fault in plan.faults])


def _compacted(plan: Plan, spans: list[tuple[Fault, int]]) -> Plan:
    """``spans``: each fault, and when it ends. The faults of an episode move together."""
    faults: list[Fault] = []
    shift_ns = busy_until_ns = 0
    for fault, end_ns in sorted(spans, key=lambda span: _start_ns(span[0])):
        gap_ns = _start_ns(fault) - shift_ns - busy_until_ns
        shift_ns += max(0, gap_ns - (GAP_NS if faults else WARM_UP_NS))
        busy_until_ns = max(busy_until_ns, end_ns - shift_ns)
        times = {
            name: time_ns - shift_ns for name in ("at_ns", "from_ns") if (time_ns := getattr(fault, name)) is not None
        }
        faults.append(replace(fault, **times))
    duration_ns = min(plan.duration_ns, _rounded_up(busy_until_ns + COOL_DOWN_NS + WARM_UP_NS))
    return replace(plan, faults=tuple(faults), duration_ns=duration_ns)


def _start_ns(fault: Fault) -> int:
    return fault.at_ns or 0 if fault.from_ns is None else fault.from_ns


def _rounded_up(time_ns: int) -> int:
    return -(-time_ns // MILLISECOND) * MILLISECOND


def _without_final_power_cut(best: Best) -> Iterator[Move]:
    if best.plan.final_power_cut:
        yield "power", replace(best.plan, final_power_cut=False)


def _smaller_run(best: Best) -> Iterator[Move]:
    plan = best.plan
    yield "earlier", _moved_to_start(best, range(len(plan.faults)))
    for clients in (1, 2, 4):
        if clients < plan.workload.clients:
            yield f"clients {clients}", replace(plan, workload=replace(plan.workload, clients=clients))
    for name in ("split_share", "socket_buffer_bytes"):  # if one cannot be zeroed, it is part of the cause
        if getattr(plan.virtual, name):
            yield name, replace(plan, virtual=replace(plan.virtual, **{name: 0}))
