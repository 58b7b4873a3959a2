"""What qualifies a verdict: refused calls, excuses and untried faults. Terminal, summary and page share this text."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple, Protocol

from harness.record.excuses import KNOWN, MAX_INCIDENTS, Excuse, Incident
from harness.record.results import CHECK_PREFIX, Results
from harness.record.scope import Scope
from harness.record.situations import SituationLine, never_happened, situation_lines
from harness.text.lists import joined
from harness.text.plurals import count
from nemesis.plan.clockless_steps import TIMED_RUNS
from nemesis.wording.injected_faults import noun

_LINK = re.compile(r"\[([^]]+)\]\([^)]+\)")
"""In a rule, a Markdown link to a page of the manual."""
VARIANT_WORDS = {
    "power/lost": "lost unsynced writes",
    "power/torn": "torn writes",
    "power/garbled": "garbled writes",
    "power/reordered": "reordered unsynced writes",
    "power/scattered": "unsynced writes reordered and scattered by sector",
    "corrupt/bit": "flipped bits",
    "corrupt/truncated": "truncated files",
    "corrupt/misdirected": "misdirected blocks",
    "partition/isolate": "one node cut off",
    "partition/halves": "two halves",
    "partition/majority": "a minority cut off",
    "partition/ring": "overlapping majorities",
    "partition/bridge": "halves joined by one node",
    "partition/one_way": "one direction cut",
    "partition/holes": "random links cut",
}
NEVER = "NEVER"
NO_REQUESTS = "not measured: there were no requests to time, as with a single decree or without `submit`"
"""Why a run of your own Paxos has no latency and availability."""
LIMITS_OF_STEPS = (
    "steps ordered the messages, timeouts and crashes without a clock, so only safety was checked; "
    "liveness, availability, leases, state checksums, epochs, multi-key commands and large values need a timed run"
)


class Outcome(Protocol):
    """The results of a run or a campaign."""

    @property
    def verdict(self) -> str: ...
    @property
    def refused_calls(self) -> Sequence[str]: ...
    @property
    def excused(self) -> Sequence[Excuse]: ...
    @property
    def not_tried(self) -> Sequence[str]: ...
    @property
    def situation_counts(self) -> Mapping[str, int]: ...
    @property
    def scope(self) -> Scope | None: ...


class ExcuseRow(NamedTuple):
    frequency: str
    rule: str
    example: str
    only_if: str
    directory: str = ""
    """The run that a campaign has kept."""


class Caveats(NamedTuple):
    refused: str
    excused: list[ExcuseRow]
    not_tried: str
    """Empty unless the verdict is PASS."""
    warnings: list[ExcuseRow]
    """The excuses that are shown directly below the verdict. They are not in ``excused``."""
    routine: list[ExcuseRow]
    """The excuses that most runs need. They are not in ``excused`` either."""
    limits: str = ""
    """Replaces ``not_tried`` if all runs had steps instead of faults."""
    usual: str = ""
    """``routine`` in plain words."""
    not_checked: str = ""
    """The checks that a PASS says nothing about."""
    situations: Sequence[SituationLine] = ()
    """For the PASS of a user's Paxos: how often the situations that matter occurred."""
    never_happened: str = ""
    """Why that PASS is worth little, and what to change. It belongs directly below the verdict, and is never cut."""
    sizes: str = ""
    """The sizes that its cluster had, and how to try a larger one."""
    pace: str = ""
    searched: str = ""
    """How much its search has played, and under which circumstances."""
    service: str = ""
    """What was checked above its log, and how often."""
    unchecked: str = ""
    """What one more declaration in its file would add."""


def caveats_of(outcome: Outcome) -> Caveats:
    caveats = Caveats(", ".join(outcome.refused_calls), excused=[], not_tried="", warnings=[], routine=[])
    if outcome.verdict == "PASS" and TIMED_RUNS in outcome.not_tried:
        caveats = caveats._replace(limits=LIMITS_OF_STEPS)
    elif outcome.verdict == "PASS":
        checks = joined(list(skipped_checks(outcome).values()))
        caveats = caveats._replace(not_tried=_untried_faults(faults_not_tried(outcome)), not_checked=checks)
    if outcome.verdict == "PASS":
        counts = outcome.situation_counts
        is_search = not isinstance(outcome, Results)
        is_calm_search = is_search and outcome.scope is not None and outcome.scope.is_without_faults
        caveats = caveats._replace(
            situations=[line for line in situation_lines(counts) if line.times or not is_calm_search],
            never_happened=never_happened(
                counts, is_search=is_search, not_tried=outcome.not_tried, scope=outcome.scope
            ),
            sizes=_sizes(outcome.scope, is_search=is_search) if outcome.scope else "",
            pace=outcome.scope.pace if outcome.scope else "",
            searched=_searched(outcome.scope) if outcome.scope and is_search else "",
            service=_service(outcome.scope) if outcome.scope else "",
            unchecked="; ".join(outcome.scope.unchecked) if outcome.scope else "",
        )
    usual = []
    for excuse in outcome.excused:
        rule = KNOWN.get(excuse.rule)  # a later release may have written the results
        if rule and rule.is_warning:
            caveats.warnings.extend(_rows(excuse))
        elif rule and rule.is_routine:
            caveats.routine.extend(_rows(excuse))
            usual.append(f"{excuse.count:,} × {rule.what}")
        else:
            caveats.excused.extend(_rows(excuse))
    return caveats._replace(usual="; ".join(usual))


def _sizes(scope: Scope, *, is_search: bool) -> str:
    if len(scope.sizes) > 1:
        tried = ", ".join(f"{size} in {count(runs, 'run')}" for size, runs in sorted(scope.sizes.items()))
    else:
        tried = "".join(scope.sizes)
    return f"only {tried}; {scope.size_advice}" if scope.size_advice and is_search else tried


def _service(scope: Scope) -> str:
    return "; ".join(f"{name}: {number:,}" for name, number in Counter(scope.service).most_common())


def _searched(scope: Scope) -> str:
    amounts = [count(scope.episodes, "episode")] if scope.episodes else []
    if scope.states:
        amounts.append(f"{count(scope.states, 'state')} of the acceptors")
    tried = [name for name, why in scope.circumstances.items() if not why]
    untried = [f"{name} ({why})" for name, why in scope.circumstances.items() if why]
    parts = [", ".join(amounts), tried and f"with {joined(tried)}", untried and f"not tried: {joined(untried)}"]
    return "; ".join(part for part in parts if part)


def situation_rows(lines: Sequence[SituationLine]) -> list[tuple[str, str]]:
    """A label and a text for each line of a terminal. The situations that never happened come last."""
    width = max((len(f"{line.times:,}") for line in lines), default=0)
    rows: list[tuple[str, str]] = []
    for situation, times in sorted(lines, key=lambda line: not line.times):
        label = "" if rows else "survived"
        rows.append((label if times else NEVER, f"{times:>{width},} × {situation}"))
    return rows


def situations_as_json(outcome: Outcome) -> list[dict[str, str | int | bool]]:
    lines = situation_lines(outcome.situation_counts)
    return [{"situation": situation, "count": times, "never": not times} for situation, times in lines]


def skipped_checks(outcome: Outcome) -> dict[str, str]:
    """The name of each check that no run has made -> that name with its reason, if one is recorded."""
    names = [name.removeprefix(CHECK_PREFIX) for name in outcome.not_tried if name.startswith(CHECK_PREFIX)]
    reasons = outcome.scope.skipped if outcome.scope else {}
    return {name: f"{name} ({reasons[name]})" if name in reasons else name for name in names}


def faults_not_tried(outcome: Outcome) -> list[str]:
    return [name for name in outcome.not_tried if name != TIMED_RUNS and not name.startswith(CHECK_PREFIX)]


def _rows(excuse: Excuse) -> Iterator[ExcuseRow]:
    """One row for each distinct incident, the rarest first; or else one for the whole rule."""
    rule = KNOWN.get(excuse.rule)
    only_if = _LINK.sub(r"\1", f"{rule.what}, if {rule.only_if}") if rule else ""
    if not excuse.incidents:
        runs = "" if excuse.seed is None else f" in {count(excuse.runs, 'run')}"
        yield ExcuseRow(f"{excuse.count:,} ×{runs}", excuse.rule, _example(excuse), only_if)
        return
    for incident in sorted(excuse.incidents, key=lambda incident: incident.count):
        yield ExcuseRow(f"{incident.count:,} ×", excuse.rule, _example(incident), only_if, incident.directory)
        only_if = ""
    if unlisted := excuse.count - sum(incident.count for incident in excuse.incidents):
        yield ExcuseRow(f"{unlisted:,} ×", excuse.rule, f"others; only {MAX_INCIDENTS} kinds are listed", only_if)


def _example(excused: Excuse | Incident) -> str:
    return excused.example if excused.seed is None else f"seed {excused.seed}: {excused.example}"


def _untried_faults(names: Sequence[str]) -> str:
    """Such as ``pause, full disk; power cut (torn writes)``. An untried kind's variants go without saying."""
    kinds = [name for name in names if "/" not in name]
    variants: dict[str, list[str]] = {}
    for name in names:
        kind, _, variant = name.partition("/")
        if variant and (kind not in kinds or kind == "power"):
            variants.setdefault(kind, []).append(VARIANT_WORDS.get(name, variant))
    parts = [", ".join(map(noun, kinds))] if kinds else []
    parts += [f"{noun(kind)} ({', '.join(words)})" for kind, words in variants.items()]
    return "; ".join(parts)
