"""Checks that a plan which detects a planted bug in the simulator also detects it on real processes.

* The plan is shrunk and run once in lockstep. It must break the same rule with the same digest.
* In real time it gets several tries with different seeds, alternating between the shrunk and the original plan. A try
  succeeds if it breaks any rule and the unmodified code passes the same plan. Because a busy machine can stall
  progress, a liveness violation counts only if the simulator found one too.
* If only the simulator can check the broken rule, a later seed that breaks a rule checkable in real time is tried
  instead. Bugs that cannot show in real time (according to their ``seen_in``) are not tried.
* Results are appended to a state file, and are reused until the bug's source changes.

In field names, ``free`` means real time. The names are kept because they are keys of the JSON output.
"""

from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.devtools.markdown import markdown_table
from harness.errors import UserError
from harness.failures.reproducing.replay import Try
from harness.failures.reproducing.shrinking.result import ShrinkResult
from harness.failures.reproducing.shrinking.shrinker import shrink
from harness.paxos.mutation.trial import Trial, first_violation, is_equivalent, plan_for
from harness.paxos.runners import free, lockstep, simulated
from harness.paxos.strategies.message_orders import NAME as MESSAGE_ORDERS
from harness.record import state_file
from nemesis.plan import SECOND, Plan, Plant
from paxos_impl.mutants.registry import find, plant

REAL_TIME_TRIES = 20
SHRINK_BUDGET = 200
RECORDED_SCHEDULES = 100
"""How many plans are searched for a violation that the checkers of a real-time run can detect."""
MIN_DURATION_NS = 2 * SECOND
"""A shrunk plan is extended to this length, so that a real cluster has time to elect its first leader."""


class Confirmation(msgspec.Struct, frozen=True):
    mutant: str
    source_hash: str
    rule: str
    """The rule broken in the simulator; empty if no trial detected the bug."""
    plan: Plan | None
    """The shrunk plan."""
    faults_before: int
    faults: int
    lockstep: bool
    free_tries: int
    """The number of real-time runs made. If ``free_rule`` is set, the last of them broke that rule."""
    free_rule: str = ""
    not_free: str = ""
    """Why the bug cannot show in real time."""


Progress = Callable[[Confirmation, int, int], None]
Runner = Callable[[Plan], Try]


def killing_plan(trial: Trial) -> Plan:
    mutants = find(trial.mutant)
    plan = plan_for(trial.plan_strategy, trial.seed, mutants)
    return replace(plan, mutant=Plant(trial.mutant, trial.source_hash))


def confirm(
    trial: Trial, *, tries: int = REAL_TIME_TRIES, in_lockstep: Runner = lockstep, freely: Runner = free
) -> Confirmation:
    """Shrink the plan that detected the bug, and run it on real processes."""
    original = killing_plan(trial)
    shrunk = shrink(original, budget=SHRINK_BUDGET)
    if shrunk.rule is None:
        raise UserError(f"{trial.mutant}: seed {trial.seed} no longer finds this bug; run the matrix again")
    in_simulator = simulated(shrunk.plan)
    on_processes = in_lockstep(shrunk.plan)
    why_not = why_not_in_real_time(trial.mutant)
    tries_made = 0
    rule = ""
    if tries and not why_not:
        tries_made, rule = _try_in_real_time(*plans_for_real_time(trial, shrunk), tries, freely)
    return Confirmation(
        mutant=trial.mutant,
        source_hash=trial.source_hash,
        rule=shrunk.rule,
        plan=shrunk.plan,
        faults_before=shrunk.faults_before,
        faults=shrunk.faults_after,
        lockstep=in_simulator.rule == on_processes.rule and in_simulator.digest == on_processes.digest,
        free_tries=tries_made,
        free_rule=rule,
        not_free=why_not,
    )


def why_not_in_real_time(ids: str) -> str:
    """Returns "" if the bug can be tried in real time."""
    hidden = [bug for bug in find(ids) if bug.seen_in.startswith(("simulated", "lockstep"))]
    return "; ".join(f"{bug.id} is seen in {bug.seen_in}" for bug in hidden if "free" not in bug.seen_in)


def plans_for_real_time(trial: Trial, shrunk: ShrinkResult) -> tuple[Plan, Plan, str]:
    """Find a plan whose violation is detectable in real time, or else use the trial's.

    Returns (shrunk, original, rule).
    """
    parts = plant(find(trial.mutant))
    for seed in range(trial.seed, trial.seed + RECORDED_SCHEDULES):
        original = killing_plan(replace(trial, seed=seed))
        violation, _ = first_violation(original, parts, as_recorded=True)
        if violation is not None and not violation.rule.startswith("harness/"):
            recorded = shrink(original, budget=SHRINK_BUDGET, as_recorded=True)
            if recorded.rule is not None:
                return recorded.plan, original, recorded.rule
    return shrunk.plan, killing_plan(trial), shrunk.rule or ""


def _try_in_real_time(shrunk: Plan, original: Plan, rule: str, tries: int, run: Runner) -> tuple[int, str]:
    """Return the number of tries made, and the rule that the last one broke or ""."""
    counts_liveness = rule.startswith("liveness/")
    longer = replace(
        shrunk,
        duration_ns=max(shrunk.duration_ns, MIN_DURATION_NS),
        settle_ns=original.settle_ns,
        final_power_cut=original.final_power_cut,
        workload=replace(shrunk.workload, operations=0),
    )
    for number in range(1, tries + 1):
        plan = longer if number % 2 else original
        plan = replace(plan, seed=plan.seed + number)
        broken = [name for name in run(plan).rules if counts_liveness or not name.startswith("liveness/")]
        if broken and not run(replace(plan, mutant=None)).rules:
            return number, broken[0]
    return tries, ""


def first_kills(trials: Sequence[Trial]) -> list[Trial]:
    """For each bug, the first trial that detected it. Equivalent (harmless) mutants are skipped.

    So are kills by a plan with steps, which real processes cannot run.
    """
    first: dict[str, Trial] = {}
    for trial in trials:
        if trial.mutant and trial.killed and trial.drawn != MESSAGE_ORDERS and not is_equivalent(find(trial.mutant)):
            first.setdefault(trial.mutant, trial)
    return list(first.values())


def confirm_all(
    trials: Sequence[Trial],
    *,
    tries: int = REAL_TIME_TRIES,
    state: Path | None = None,
    progress: Progress | None = None,
    one: Callable[..., Confirmation] = confirm,
) -> list[Confirmation]:
    """Confirm each bug's first kill by calling ``one``. After an interrupt, the finished results are in ``state``."""
    first = first_kills(trials)
    known = {done.mutant: done for done in read_confirmations(state)} if state is not None else {}
    confirmations: list[Confirmation] = []
    for trial in first:
        done = known.get(trial.mutant)
        needs_more_tries = done is not None and not (done.free_rule or done.not_free) and done.free_tries < tries
        if done is None or done.source_hash != trial.source_hash or needs_more_tries:
            try:
                done = one(trial, tries=tries)
            except KeyboardInterrupt:
                return confirmations
            if state is not None:
                state_file.append(state, done)
        confirmations.append(done)
        if progress is not None:
            progress(done, len(confirmations), len(first))
    return confirmations


def read_confirmations(state: Path) -> list[Confirmation]:
    return state_file.read(state, Confirmation, "a confirmation")


def document(confirmations: Sequence[Confirmation]) -> str:
    return f"""\
# Kills confirmed on real processes

Generated by `torture matrix --confirm --write`, for the planted bugs listed below. Each failing plan was shrunk in the
simulator and then run on real processes: step by step (*lockstep*), and in real time.

{table(confirmations)}"""


def table(confirmations: Sequence[Confirmation]) -> str:
    """The totals and one row per bug, in Markdown."""
    in_lockstep = sum(bug.lockstep for bug in confirmations) / max(1, len(confirmations))
    in_real_time = "none was tried in real time"
    tried = [bug for bug in confirmations if bug.free_tries]
    if tried:
        share = sum(bool(bug.free_rule) for bug in tried) / len(tried)
        tries = max(bug.free_tries for bug in tried)
        in_real_time = (
            f"of the {len(tried)} that were also tried in real time, {share:.0%} failed there too, within {tries} tries"
        )
    columns = ("id", "rule", "faults: generated", "shrunk", "lockstep", "real time: tries", "real time: rule")
    rows = map(_cells, sorted(confirmations, key=lambda bug: bug.mutant))
    return (
        f"{in_lockstep:.0%} of {len(confirmations)} shrunk plans give the same violation and digest in lockstep, "
        f"at the first try; {in_real_time}.\n\n{markdown_table(columns, rows)}"
    )


def _cells(bug: Confirmation) -> tuple[object, ...]:
    result = bug.free_rule or bug.not_free
    if not result:
        result = "not seen" if bug.free_tries else "not tried"
    same_digest = "yes" if bug.lockstep else "no"
    return bug.mutant, bug.rule, bug.faults_before, bug.faults, same_digest, bug.free_tries or "-", result
