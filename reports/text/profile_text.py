"""The figures and sentences of profiles, for the terminal, the page and the picture."""

import shlex
from collections import Counter
from collections.abc import Iterable, Sequence
from statistics import median_low
from typing import NamedTuple

from msgspec.structs import asdict

from harness.record.profile import HEALTHY, VERDICTS, Cell, CellRun, Outcome, Profile, Setup
from harness.text.lists import joined
from harness.text.plurals import count
from harness.text.times import planned_span, span
from reports.wording import share

COLUMNS = {
    "served": "of the operations due in the second half of the measured time, the share that succeeded before the heal",
    "prompt": "the share of them that succeeded within twice the healthy median (at least the healthy 99th percentile)",
    "median": "the median latency of the served ones, from the scheduled start",
    "vs healthy": "that latency divided by the one without faults",
    "p99": "the 99th percentile of the latency, over all operations due in the measured time, timeouts included",
    "available": "the share of the measured time without an outage",
    "longest stop": "the longest time before the heal in which requests waited and none succeeded",
    "longest gap": "the longest time without a success, in the measured time",
    "normal after": "the time after which 95 % of the operations were prompt",
    "elections": "how many leaders were elected",
}
UNKNOWN = "-"
_OUTCOME_SENTENCES: dict[Outcome, str] = {
    "failed": "{} failed a check",
    "error": "the harness failed in {}",
    "inconclusive": "{} could not be checked",
    "no effect": "the fault had no effect in {}",
}


class Figures(NamedTuple):
    """One cell of one profile. Each figure is the median over the seeds; of two middle values, the worse one."""

    outcome: Outcome
    """The worst of its runs. Unless that is ``measured``, the cell has no figures."""
    served_share: float | None = None
    median_ns: int | None = None
    slowdown: float | None = None
    longest_gap_ns: int | None = None
    normal_after_ns: int | None = None
    elections: int | None = None
    prompt_share: float | None = None
    p99_ns: int | None = None
    availability: float | None = None
    longest_stop_ns: int | None = None


def figures_by_cell(profile: Profile) -> dict[Cell, Figures]:
    runs_by_cell: dict[Cell, list[CellRun]] = {}
    for run in profile.runs:
        runs_by_cell.setdefault(run.cell, []).append(run)
    healthy_ns = _figures(runs_by_cell[HEALTHY], None).median_ns if HEALTHY in runs_by_cell else None
    return {cell: _figures(runs, healthy_ns) for cell, runs in runs_by_cell.items()}


def _figures(runs: Sequence[CellRun], healthy_ns: int | None) -> Figures:
    outcome = max((run.outcome for run in runs), key=list(VERDICTS).index)
    services = [run.service for run in runs if run.service is not None]
    if outcome != "measured" or not services:
        return Figures(outcome)
    median_ns = _median(service.median_ns for service in services)
    figures = Figures(
        outcome,
        served_share=median_low(service.served_share for service in services),
        median_ns=median_ns,
        slowdown=median_ns / healthy_ns if median_ns is not None and healthy_ns else None,
        longest_gap_ns=_median(service.longest_gap_ns for service in services),
        normal_after_ns=_median(service.normal_after_ns for service in services),
        elections=_median(run.elections for run in runs),
        prompt_share=median_low(service.prompt / service.due for service in services),
    )
    impacts = [run.impact for run in runs if run.impact is not None]
    if not impacts:
        return figures
    return figures._replace(
        p99_ns=_median(impact.p99_ns for impact in impacts),
        availability=median_low(impact.availability for impact in impacts),
        longest_stop_ns=_median(impact.longest_stop_ns for impact in impacts),
    )


def _median(values: Iterable[int | None]) -> int | None:
    """None stands for "never", which is the worst value."""
    ordered = sorted(values, key=lambda value: (value is None, value or 0))
    return ordered[len(ordered) // 2]


def figure_texts(figures: Figures) -> dict[str, str]:
    """The text in each of ``COLUMNS``, for a measured cell."""
    return {
        "served": share(figures.served_share),
        "prompt": share(figures.prompt_share),
        "median": UNKNOWN if figures.median_ns is None else span(figures.median_ns),
        "vs healthy": UNKNOWN if figures.slowdown is None else _factor(figures.slowdown),
        "p99": UNKNOWN if figures.p99_ns is None else span(figures.p99_ns),
        "available": UNKNOWN if figures.availability is None else share(figures.availability),
        "longest stop": UNKNOWN if figures.longest_stop_ns is None else span(figures.longest_stop_ns),
        "longest gap": span(figures.longest_gap_ns),
        "normal after": span(figures.normal_after_ns),
        "elections": UNKNOWN if figures.elections is None else str(figures.elections),
    }


def _factor(value: float) -> str:
    return f"{value:.1f}x" if value < 10 else f"{value:,.0f}x"


def all_cells(profiles: Sequence[Profile]) -> list[Cell]:
    """The cells of all profiles. Those of one fault and place stay together, from the mildest to the strongest."""
    groups: dict[str, dict[str, list[Cell]]] = {}
    for cell in dict.fromkeys(run.cell for profile in profiles for run in profile.runs):
        groups.setdefault(cell.fault, {}).setdefault(cell.on, []).append(cell)
    return [cell for places in groups.values() for cells in places.values() for cell in sorted(cells, key=severity)]


def severity(cell: Cell) -> float:
    strength = cell.strength or 0
    return -strength if cell.fault in ("stutter", "throttle") else strength


def strength_text(cell: Cell) -> str:
    if cell.strength is None:
        return ""
    if cell.unit == "ns":
        return planned_span(cell.strength)
    if cell.unit == "share":
        return f"{cell.strength * 100:g} %"
    return f"{cell.strength:g}/s" if cell.unit == "per_second" else f"{cell.strength:g}x"


def fault_text(cell: Cell) -> str:
    return f"{cell.fault} {strength_text(cell)}".strip()


def cell_name(cell: Cell) -> str:
    return "no fault" if cell == HEALTHY else f"{fault_text(cell)} on {cell.on}"


def setup_text(profile: Profile) -> str:
    setup = profile.setup
    seeds = len({run.seed for run in profile.runs})
    text = (
        f"{profile.system}, backend {setup.backend}, {count(setup.nodes, 'node')}, {count(setup.clients, 'client')}, "
        f"{setup.rate:g} operations/s ({setup.workload}), {count(seeds, 'seed')}; {timing_text(setup)}; "
        f"served means due from {span(setup.hold_ns / 2)} to {span(setup.hold_ns)} and successful by {span(setup.fault_ns)}"
    )
    return f"{text}; prompt means within {span(profile.prompt_ns)}" if profile.prompt_ns else text


def timing_text(setup: Setup) -> str:
    return f"faults last {span(setup.fault_ns)}, measured for {span(setup.hold_ns)}"


def notes(profiles: Sequence[Profile]) -> list[str]:
    """What was not measured, and what keeps the profiles from being comparable."""
    found = [f"{profile.name}: {note}" for profile in profiles for note in profile.notes]
    for name in Setup.__struct_fields__:
        values = [asdict(profile.setup)[name] for profile in profiles]
        if len(set(values)) > 1:
            texts = (span(value) if name.endswith("_ns") else value for value in values)
            each = ", ".join(f"{text} for {profile.name}" for text, profile in zip(texts, profiles, strict=True))
            found.append(f"the profiles differ in their {name.removesuffix('_ns')}: {each}")
    return found


def sentence(profiles: Sequence[Profile]) -> str:
    outcomes = Counter(run.outcome for profile in profiles for run in profile.runs)
    planned = sum(profile.planned_runs for profile in profiles)
    problems = [
        text.format(count(outcomes[outcome], "run"))
        for outcome, text in _OUTCOME_SENTENCES.items()
        if outcomes[outcome]
    ]
    if outcomes.total() < planned:
        problems.append(f"{count(planned - outcomes.total(), 'run')} did not take place")
    if not problems:
        return f"Measured {count(planned, 'run')}. Every fault took effect, and no check failed."
    return f"Measured {outcomes['measured']:,} of {count(planned, 'run')}: {joined(problems)}."


def unmeasured(profiles: Sequence[Profile]) -> list[tuple[Profile, CellRun]]:
    """The runs without figures, the worst first."""
    runs = [(profile, run) for profile in profiles for run in profile.runs if run.outcome != "measured"]
    return sorted(runs, key=lambda pair: -list(VERDICTS).index(pair[1].outcome))


def rerun_command(profile: Profile, plan: str) -> str:
    return shlex.join(["torture", "run", "--backend", profile.setup.backend, "--plan", plan])
