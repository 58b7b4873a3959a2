"""Decides, metric by metric, whether the newer code (head) is worse than the older code (base).

* All ratios are head / base, of a quantity where lower is better.
* The unit of observation is a plan in virtual time and a run in real time, never a single operation.
* A metric is *worse* if the whole confidence interval of its ratio lies above the metric's tolerance (``floor``), a
  test with the Holm correction for all metrics agrees, and the slowdown exceeds the noise between runs of base, where
  that is known.
* The decision is *cannot tell* if the interval is so wide that it includes a slowdown of ``MUST_DETECT``. A noisy
  measurement therefore never passes as "no regression".

Each metric is first measured alone, as a *draft* finding. ``_decide_all`` then fills in decisions and sentences.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise
from statistics import geometric_mean, median
from typing import Any

import msgspec

from harness.record.availability import MIN_STOP_NS, MIN_THRESHOLD_NS
from harness.record.figures import Figures, WallFigures
from harness.regression.result import Comparison, Decision, Finding
from harness.regression.units import Unit, change_between, percent, written
from harness.stored.baselines import in_common_terms
from harness.text.plurals import count
from reports.statistics import (
    PAIRS_AT_LEAST,
    RatioInterval,
    holm,
    paired_mean_ratio,
    paired_ratio,
    pooled_ratio,
    sign_test,
)

MUST_DETECT = 0.20
"""The relative slowdown that the gate must not miss."""
ALPHA_VIRTUAL = 0.005
"""The false-alarm probability over all virtual-time metrics. The tolerances reduce it further."""
ALPHA_WALL = 0.05


# -- virtual time -----------------------------------------------------------------------------------------------------


class Metric(msgspec.Struct, frozen=True):
    """A positive quantity of a plan or a run, where lower is better."""

    name: str
    about: str
    floor: float
    """The tolerance: a smaller relative slowdown is not a regression."""
    value: Callable[[Any], Any]
    """Computes the quantity from ``Figures`` or ``WallFigures``. Returns None for a plan that does not have it."""
    written: Callable[[float], str]
    """Formats a value with its unit."""
    unit: Unit = "ns"


def _as_time(value_ns: float) -> str:
    return written(value_ns, "ns")


RECOVERY = "recovery time"
OUTAGES = "time in outages"
P99 = "latency p99"
MESSAGES = "messages per decision"
LOST = "operations that did not succeed"
NEVER = "schedules that never recover"


VIRTUAL: tuple[Metric, ...] = (
    Metric(
        RECOVERY,
        "until the service is steady again, after the start or the heal of a fault, whichever is longer; "
        "mean over faults, and at least the shortest stop that counts",
        floor=0.05,
        value=lambda plan: max(plan.recovery_ns / plan.recovered, MIN_STOP_NS) if plan.recovered else None,
        written=_as_time,
    ),
    Metric(
        OUTAGES,
        "gaps between successes while requests were waiting, summed over a run; at least the shortest that counts",
        floor=0.05,
        value=lambda plan: max(plan.outage_ns / plan.runs, MIN_THRESHOLD_NS) if plan.due else None,
        written=_as_time,
    ),
    Metric(
        P99,
        "of successful operations, from their scheduled start",
        floor=0.05,
        value=lambda plan: plan.p99_ns / plan.with_latency if plan.with_latency else None,
        written=_as_time,
    ),
    Metric(
        MESSAGES,
        "between nodes before the final heal, for each slot that some learner had learned by then",
        floor=0.03,
        value=lambda plan: plan.messages / plan.decisions if plan.messages and plan.decisions else None,
        written=lambda value: written(value, ""),
        unit="",
    ),
)
OTHER_DEFINITION = (
    "recovery and outages were not compared, because the two sides measured them differently; "
    "renew a stored baseline with --write-baseline"
)
LOST_FLOOR = 0.05
MIN_NEVER_RECOVERED = 3
"""A regression needs this many more plans that never recover; fewer cannot be significant."""


def compare_virtual(
    base: Sequence[Figures], head: Sequence[Figures], *, hard: bool = True, resamples: int = 4000
) -> Comparison:
    """Compare the figures plan by plan. Raises ValueError unless both have the same number of plans."""
    if len(base) != len(head):
        raise ValueError(f"{len(base)} plans of base but {len(head)} of head; they are compared plan by plan")
    confidence = 1.0 - ALPHA_VIRTUAL
    # Only a simulator that knows the protocol counts messages and decisions.
    counts_messages = any(plan.messages for plan in (*base, *head))
    metrics = [metric for metric in VIRTUAL if metric.name != MESSAGES or counts_messages]
    base, head, have_outages = in_common_terms(base, head)
    metrics = [metric for metric in metrics if metric.name != OUTAGES or have_outages]
    has_one_definition = len({plan.definition for plan in (*base, *head)}) <= 1
    if not has_one_definition:
        metrics = [metric for metric in metrics if metric.name not in (RECOVERY, OUTAGES)]
    drafts = [
        *(_ratio_of_plans(metric, base, head, confidence, resamples) for metric in metrics),
        _lost_operations(base, head, confidence, resamples),
    ]
    if not has_one_definition:
        return Comparison("virtual time", hard, "plan", _decide_all(drafts, ALPHA_VIRTUAL, {}), (OTHER_DEFINITION,))
    drafts.append(_never_recovered(base, head))
    findings = _decide_all(drafts, ALPHA_VIRTUAL, {NEVER: _never_recovered_p_value(base, head)})
    same = sum(before == after for before, after in zip(base, head, strict=True))
    note = f"{same} of {count(len(base), 'plan')} ran exactly as in the base"
    return Comparison("virtual time", hard, "plan", findings, (note,))


def with_noise_marked(finding: Finding) -> Finding:
    """A wide interval around a harmless value comes from having few plans. It stays undecided, but the gate can pass."""
    interval = finding.interval
    looks_harmless = interval is not None and interval.ratio <= 1 + interval.floor
    return msgspec.structs.replace(finding, within_noise=finding.decision == "unknown" and looks_harmless)


def _ratio_of_plans(
    metric: Metric, base: Sequence[Figures], head: Sequence[Figures], confidence: float, resamples: int
) -> Finding:
    both = [(metric.value(before), metric.value(after)) for before, after in zip(base, head, strict=True)]
    pairs = [(before, after) for before, after in both if before is not None and after is not None]
    base_values = [before for before, _ in pairs]
    head_values = [after for _, after in pairs]
    if len(pairs) < PAIRS_AT_LEAST:
        return _too_few(metric.name, len(pairs), "plan")
    interval = paired_mean_ratio(
        base_values, head_values, floor=metric.floor, confidence=confidence, resamples=resamples
    )
    ratios = tuple(after / before for before, after in pairs)
    # The interval is that of the ratio of the geometric means, so those are the values to show.
    return _draft(metric.name, geometric_mean(base_values), geometric_mean(head_values), metric.unit, interval, ratios)


def _lost_operations(base: Sequence[Figures], head: Sequence[Figures], confidence: float, resamples: int) -> Finding:
    """Compare failure rates, because the ratio of two success rates near 1 hides even a large change."""
    base_values = [(plan.due - plan.served, plan.due) for plan in base]
    head_values = [(plan.due - plan.served, plan.due) for plan in head]
    base_total = sum(plan.due for plan in base)
    head_total = sum(plan.due for plan in head)
    if len(base_values) < PAIRS_AT_LEAST or not base_total or not head_total:
        return _too_few(LOST, len(base_values), "plan")
    interval = pooled_ratio(base_values, head_values, floor=LOST_FLOOR, confidence=confidence, resamples=resamples)
    base_share = sum(lost for lost, _ in base_values) / base_total
    head_share = sum(lost for lost, _ in head_values) / head_total
    pairs = []
    for (base_lost, base_wanted), (head_lost, head_wanted) in zip(base_values, head_values, strict=True):
        if base_wanted and head_wanted:
            # Adding half an operation keeps the ratio finite if none was lost.
            pairs.append((head_lost + 0.5) / head_wanted * base_wanted / (base_lost + 0.5))
    return _draft(LOST, base_share, head_share, "share", interval, tuple(pairs))


def _never_recovered(base: Sequence[Figures], head: Sequence[Figures]) -> Finding:
    in_base = sum(plan.never_recovered for plan in base)
    in_head = sum(plan.never_recovered for plan in head)
    return Finding(
        NEVER,
        base=str(in_base),
        head=str(in_head),
        decision="same",
        sentence="",
        interval=None,
        base_value=in_base,
        head_value=in_head,
        slack=MIN_NEVER_RECOVERED,
    )


def _never_recovered_p_value(base: Sequence[Figures], head: Sequence[Figures]) -> float:
    more = sum(after.never_recovered > before.never_recovered for before, after in zip(base, head, strict=True))
    less = sum(after.never_recovered < before.never_recovered for before, after in zip(base, head, strict=True))
    return sign_test(less, more) if more - less >= MIN_NEVER_RECOVERED else 1.0


# -- wall clock -------------------------------------------------------------------------------------------------------


WALL: tuple[Metric, ...] = (
    Metric(
        "time per operation",
        "the inverse of the throughput of a closed loop",
        floor=0.05,
        value=lambda run: 1e9 / run.throughput_per_s,
        written=_as_time,
    ),
    Metric("latency p50", "of a closed loop", floor=0.05, value=lambda run: run.p50_ns, written=_as_time),
    Metric("latency p99", "of a closed loop", floor=0.10, value=lambda run: run.p99_ns, written=_as_time),
)
"""There are few metrics, because each further metric weakens the test of all others."""


def compare_wall(
    base: Sequence[WallFigures], head: Sequence[WallFigures], *, hard: bool = False, resamples: int = 4000
) -> Comparison:
    """Compare pairwise. The n-th runs of base and head ran back to back, taking turns to go first."""
    drafts = [_ratio_of_runs(metric, base, head, resamples) for metric in WALL]
    return Comparison("wall clock", hard, "pair of runs", _decide_all(drafts, ALPHA_WALL, {}))


def _ratio_of_runs(metric: Metric, base: Sequence[WallFigures], head: Sequence[WallFigures], resamples: int) -> Finding:
    if len(base) != len(head) or len(base) < PAIRS_AT_LEAST:
        return _too_few(metric.name, min(len(base), len(head)), "run")
    base_values = [metric.value(run) for run in base]
    head_values = [metric.value(run) for run in head]
    interval = paired_ratio(base_values, head_values, floor=metric.floor, resamples=resamples)
    noise = _base_against_base(base_values, metric.floor, resamples)
    ratios = tuple(after / before for before, after in zip(base_values, head_values, strict=True))
    draft = _draft(metric.name, median(base_values), median(head_values), metric.unit, interval, ratios)
    return msgspec.structs.replace(draft, noise=noise)


def _base_against_base(values: Sequence[float], floor: float, resamples: int) -> RatioInterval | None:
    """Estimate the noise by comparing each run of base with the next, in alternating order."""
    if len(values) <= PAIRS_AT_LEAST:
        return None
    as_base = []
    as_head = []
    for index, (one, other) in enumerate(pairwise(values)):
        if index % 2 == 0:
            one, other = other, one
        as_base.append(one)
        as_head.append(other)
    return paired_ratio(as_base, as_head, floor=floor, resamples=resamples)


# -- both -------------------------------------------------------------------------------------------------------------


def _draft(
    metric: str, before: float, after: float, unit: Unit, interval: RatioInterval, pairs: tuple[float, ...]
) -> Finding:
    return Finding(
        metric,
        base=written(before, unit),
        head=written(after, unit),
        decision="same",
        sentence="",
        interval=interval,
        pairs=pairs,
        base_value=before,
        head_value=after,
        unit=unit,
        tolerance=interval.floor,
    )


def _decide_all(drafts: Sequence[Finding], alpha: float, counted: Mapping[str, float]) -> tuple[Finding, ...]:
    """Decide all metrics together.

    ``counted`` has the p-values of the metrics that are counts, and so have no interval.
    """
    p_values = {draft.metric: draft.interval.p_value for draft in drafts if draft.interval is not None} | dict(counted)
    significant = holm(p_values, alpha)
    return tuple(_decide(draft, significant.get(draft.metric, False), draft.metric in counted) for draft in drafts)


def _decide(draft: Finding, significant: bool, counted: bool) -> Finding:
    if counted:
        decision: Decision = "worse" if significant else "same"
        return msgspec.structs.replace(draft, decision=decision, sentence=f"{draft.base} before, {draft.head} now")
    interval = draft.interval
    if interval is None or draft.base_value is None or draft.head_value is None:
        return draft
    noise = draft.noise
    beyond_noise = noise is None or interval.low > noise.high
    limit = 1.0 + MUST_DETECT
    span_text = f"{percent(interval.low)} to {percent(interval.high)}"
    if interval.worse and significant and beyond_noise:
        decision = "worse"
        why = f"at least {percent(interval.low)}"
    elif noise is not None and _could_hide_slowdown(noise, interval.floor):
        decision = "unknown"
        why = f"too noisy to decide: base against base shows {percent(noise.low)} to {percent(noise.high)}"
    elif interval.high > limit:
        decision = "unknown"
        why = f"a regression of {MUST_DETECT:.0%} cannot be ruled out: the interval is {span_text}"
    elif interval.high < 1.0 - interval.floor:
        decision = "better"
        why = f"at most {percent(interval.high)}"
    else:
        decision = "same"
        why = f"tolerance {100 * interval.floor:.0f} %"
        if interval.low != interval.high:
            why = f"{span_text}, {why}"
    change = change_between(draft.base_value, draft.head_value)
    return msgspec.structs.replace(draft, decision=decision, sentence=f"{change} ({why})")


def _could_hide_slowdown(noise: RatioInterval, floor: float) -> bool:
    """Whether noise alone could make a slowdown of ``MUST_DETECT`` look smaller than the tolerance."""
    largest_factor = max(noise.high, 1 / max(noise.low, 1e-9))
    return largest_factor > (1.0 + MUST_DETECT) / (1.0 + floor)


def _too_few(metric: str, number: int, noun: str) -> Finding:
    sentence = f"{count(number, noun)} with a value on both sides: at least {PAIRS_AT_LEAST} are needed"
    return Finding(metric, base="-", head="-", decision="unknown", sentence=sentence, interval=None)
