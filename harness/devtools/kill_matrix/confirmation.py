"""Confirms the kill matrix: does a plan that killed a planted bug in the simulator also kill it on real processes?

Rules
* The plan is shrunk and run once *in lockstep*. It must break the same rule with the same digest.
* In *real time* it gets several tries with different seeds, alternating between the shrunk and the whole plan. If a record
  cannot show the rule that killed, another plan of the trial is used. A try counts if it breaks any rule and the unmodified
  code passes the same plan. A busy machine can stall progress, so liveness counts only for bugs that it found in the
  simulator.
* Bugs that show only in the simulator (``seen_in``) get no tries.
* Results are appended to a state file, and are not repeated for the same source.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec

from harness.errors import UserError
from harness.paxos.mutation.trial import Trial, first_violation, is_equivalent, plan_for
from harness.paxos.runners import free, lockstep, simulated
from harness.record.state_file import append
from harness.search.replay import Try
from harness.search.shrink import ShrinkResult, shrink
from nemesis.plan import SECOND, Plan, Plant
from paxos_impl.mutants.registry import find, plant

FREE_TRIES = 20
SHRINK_BUDGET = 200
RECORDED_SCHEDULES = 100
"""How many schedules are searched for a violation that a record can show."""
FREE_DURATION_NS = 2 * SECOND
"""A shrunk plan may end before a real cluster has elected its first leader."""


class Confirmation(msgspec.Struct, frozen=True):
    mutant: str
    source_hash: str
    rule: str
    """The rule broken in the simulator; empty if the matrix has no kill."""
    plan: Plan | None
    """The shrunk plan."""
    faults_before: int
    faults: int
    lockstep: bool
    free_tries: int
    """Tries in real time. The last one succeeded if ``free_rule`` is set."""
    free_rule: str = ""
    not_free: str = ""
    """Why the bug cannot show in real time."""


Progress = Callable[[Confirmation, int, int], None]
Runner = Callable[[Plan], Try]


def killing_plan(trial: Trial) -> Plan:
    mutants = find(trial.mutant)
    plan = plan_for(trial.strategy, trial.seed, mutants)
    return msgspec.structs.replace(plan, mutant=Plant(trial.mutant, trial.source_hash))


def confirm(
    trial: Trial, *, tries: int = FREE_TRIES, in_lockstep: Runner = lockstep, freely: Runner = free
) -> Confirmation:
    """Shrink the killing plan, and run it on real processes."""
    whole = killing_plan(trial)
    shrunk = shrink(whole, budget=SHRINK_BUDGET)
    if shrunk.rule is None:
        raise UserError(f"{trial.mutant}: seed {trial.seed} no longer finds this bug; run the matrix again")
    here, there = simulated(shrunk.plan), in_lockstep(shrunk.plan)
    why_not = not_free(trial.mutant)
    made, rule = (0, "") if why_not or not tries else _try_in_real_time(*plan_for_free(trial, shrunk), tries, freely)
    return Confirmation(
        trial.mutant, trial.source_hash, shrunk.rule, shrunk.plan, shrunk.faults_before, shrunk.faults_after,
        here.rule == there.rule and here.digest == there.digest, made, rule, why_not,
    )  # fmt: skip


def not_free(ids: str) -> str:
    """Why the bug is not tried in real time, or ""."""
    hidden = [
        one for one in find(ids) if "free" not in one.seen_in and one.seen_in.startswith(("simulated", "lockstep"))
    ]
    return "; ".join(f"{one.id} is seen in {one.seen_in}" for one in hidden)


def plan_for_free(trial: Trial, shrunk: ShrinkResult) -> tuple[Plan, Plan, str]:
    """(shrunk plan, whole plan, rule) of the next schedule whose record would show the bug, or else of the kill."""
    parts = plant(find(trial.mutant))
    for seed in range(trial.seed, trial.seed + RECORDED_SCHEDULES):
        whole = killing_plan(msgspec.structs.replace(trial, seed=seed))
        found, _ = first_violation(whole, parts, as_recorded=True)
        if found is not None and not found.rule.startswith("harness/"):
            recorded = shrink(whole, budget=SHRINK_BUDGET, as_recorded=True)
            if recorded.rule is not None:
                return recorded.plan, whole, recorded.rule
    return shrunk.plan, killing_plan(trial), shrunk.rule or ""


def _try_in_real_time(shrunk: Plan, whole: Plan, rule: str, tries: int, run: Runner) -> tuple[int, str]:
    stuck = rule.startswith("liveness/")
    longer = msgspec.structs.replace(
        shrunk,
        duration_ns=max(shrunk.duration_ns, FREE_DURATION_NS),
        settle_ns=whole.settle_ns,
        final_power_cut=whole.final_power_cut,
        workload=msgspec.structs.replace(shrunk.workload, operations=0),
    )
    for number in range(1, tries + 1):
        plan = longer if number % 2 else whole
        plan = msgspec.structs.replace(plan, seed=plan.seed + number)
        shown = next((one for one in run(plan).rules if stuck or not one.startswith("liveness/")), "")
        if shown and not run(msgspec.structs.replace(plan, mutant=None)).rules:
            return number, shown
    return tries, ""


def first_kills(trials: Sequence[Trial]) -> list[Trial]:
    """The first killing trial of each bug that is not equivalent."""
    first: dict[str, Trial] = {}
    for trial in trials:
        if trial.mutant and trial.killed and not is_equivalent(find(trial.mutant)):
            first.setdefault(trial.mutant, trial)
    return list(first.values())


def confirm_all(
    trials: Sequence[Trial],
    *,
    tries: int = FREE_TRIES,
    state: Path | None = None,
    progress: Progress | None = None,
    one: Callable[..., Confirmation] = confirm,
) -> list[Confirmation]:
    """Confirm each bug's first kill. After an interrupt, the finished results are in ``state``."""
    first = first_kills(trials)
    known = {done.mutant: done for done in read_confirmations(state)} if state is not None else {}
    found: list[Confirmation] = []
    for trial in first:
        done = known.get(trial.mutant)
        if done is None or done.source_hash != trial.source_hash or _tried_less(done, tries):
            try:
                done = one(trial, tries=tries)
            except KeyboardInterrupt:
                return found
            if state is not None:
                append(state, done)
        found.append(done)
        if progress is not None:
            progress(done, len(found), len(first))
    return found


def _tried_less(done: Confirmation, tries: int) -> bool:
    """The bug has not shown in real time, and more tries are wanted than were made."""
    return not done.free_rule and not done.not_free and done.free_tries < tries


def read_confirmations(state: Path) -> list[Confirmation]:
    """The confirmations in a state file, ignoring a torn last line."""
    if not state.exists():
        return []
    whole = [line for line in state.read_bytes().split(b"\n")[:-1] if line]
    return [msgspec.json.decode(line, type=Confirmation) for line in whole]


def table(confirmations: Sequence[Confirmation]) -> str:
    """Markdown: the totals, then one row per bug."""
    tried = [one for one in confirmations if one.free_tries]
    lockstep_share = sum(one.lockstep for one in confirmations) / max(1, len(confirmations))
    free_share = sum(bool(one.free_rule) for one in tried) / max(1, len(tried))
    most = max((one.free_tries for one in tried), default=0)
    freely = (
        f"of the {len(tried)} that were also tried in real time, {free_share:.0%} failed there too, within {most} tries"
    )
    lines = [
        f"{lockstep_share:.0%} of {len(confirmations)} shrunk plans give the same violation and digest in lockstep, at the "
        f"first try; {freely if tried else 'none was tried in real time'}.",
        "",
        "| id | rule | faults: generated | shrunk | lockstep | real time: tries | real time: rule |",
        "|---|---|---:|---:|---|---:|---|",
    ]
    for one in sorted(confirmations, key=lambda one: one.mutant):
        free_rule = one.free_rule or one.not_free or ("not seen" if one.free_tries else "not tried")
        same = "yes" if one.lockstep else "no"
        lines.append(
            f"| {one.mutant} | {one.rule} | {one.faults_before} | {one.faults} | {same} | {one.free_tries or '-'} | "
            f"{free_rule} |"
        )
    return "\n".join(lines) + "\n"
