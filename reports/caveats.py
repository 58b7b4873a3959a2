"""What qualifies a verdict: refused calls, excuses and untried faults. Terminal, summary and page share this text."""

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from harness.runs.record.excuses import RULES, Excuse
from reports.wording import count

VARIANT_WORDS = {
    "power/lost": "lost unsynced writes",
    "power/torn": "torn writes",
    "power/garbled": "garbled writes",
    "power/reordered": "reordered unsynced writes",
    "power/scattered": "unsynced writes reordered and scattered by sector",
    "corrupt/bit": "flipped bits",
    "corrupt/truncated": "truncated files",
    "corrupt/misdirected": "misdirected blocks",
}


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


class ExcuseRow(NamedTuple):
    frequency: str
    rule: str
    example: str
    only_if: str


class Caveats(NamedTuple):
    refused: str
    excused: list[ExcuseRow]
    not_tried: str
    """Empty unless the verdict is PASS."""


def caveats_of(outcome: Outcome) -> Caveats:
    return Caveats(
        refused=", ".join(outcome.refused_calls),
        excused=[_row(excuse) for excuse in outcome.excused],
        not_tried=_untried_faults(outcome.not_tried) if outcome.verdict == "PASS" else "",
    )


def _row(excuse: Excuse) -> ExcuseRow:
    frequency = f"{excuse.count:,} ×"
    example = excuse.example
    if excuse.seed is not None:
        frequency += f" in {count(excuse.runs, 'run')}"
        example = f"seed {excuse.seed}: {example}"
    rule = RULES.get(excuse.rule)  # a later release may have written the results
    return ExcuseRow(frequency, excuse.rule, example, f"{rule.what}, if {rule.only_if}" if rule else "")


def _untried_faults(names: Sequence[str]) -> str:
    """Such as ``pause, wipe; power with torn writes``. The variants of a kind that was not tried go without saying."""
    kinds = [name for name in names if "/" not in name]
    variants: dict[str, list[str]] = {}
    for name in names:
        kind, _, variant = name.partition("/")
        if variant and (kind not in kinds or kind == "power"):
            variants.setdefault(kind, []).append(VARIANT_WORDS.get(name, variant))
    parts = [", ".join(kinds)] if kinds else []
    parts += [f"{kind} ({', '.join(words)})" for kind, words in variants.items()]
    return "; ".join(parts)
