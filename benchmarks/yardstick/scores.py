"""Searches each program of a draw, and keeps the results."""

import json
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Literal

import msgspec

from benchmarks.children import ROOT
from benchmarks.own_paxos.searches import OWN_TORTURE, Campaign, Searched, search_all
from benchmarks.yardstick.draws import append_line, read_lines

FAILED = 1


class Setting(msgspec.Struct, frozen=True):
    """A stored result is used again only if all of this is the same."""

    torture: tuple[str, ...]
    commit: str
    seed: int
    budget_s: float

    @classmethod
    def of(cls, torture: Path | None, seed: int, budget_s: float) -> Setting:
        checkout = torture.parent if torture else ROOT
        commit = subprocess.run(["git", "rev-parse", "--short", "HEAD"], cwd=checkout, capture_output=True, text=True)
        return cls((str(torture),) if torture else OWN_TORTURE, commit.stdout.strip(), seed, budget_s)


class Score(msgspec.Struct, frozen=True):
    name: str
    setting: Setting
    verdict: Literal["FAIL", "PASS", "INCONCLUSIVE"]
    """PASS: some run has passed, and none has failed within the budget."""
    rule: str
    runs: int
    processor_s: float


def score(folder: Path, names: Sequence[str], setting: Setting, jobs: int) -> Iterator[Score]:
    """The results come in the order of ``names``."""
    file = folder / "scores.jsonl"
    scores = {earlier.name: earlier for earlier in read_lines(file, Score) if earlier.setting == setting}
    stores = folder / "store" / f"{setting.commit or 'installed'}-{setting.seed}"
    campaigns = {}
    for name in names:
        if name not in scores:
            system = next((folder / name).glob("*_system.py"))
            options = [f"--system={system}", f"--seed={setting.seed}", "--fail-fast", "--json"]
            campaigns[name] = Campaign(options, stores / name, setting.torture)
    searches = search_all(list(campaigns.values()), setting.budget_s, jobs)
    for name in names:
        if name not in scores:
            scores[name] = _score_of(name, setting, next(searches), campaigns[name].store)
            append_line(file, scores[name])
        yield scores[name]


def _score_of(name: str, setting: Setting, searched: Searched, store: Path) -> Score:
    rules = searched.rules
    if not rules and searched.exit_code == FAILED:  # a finding of the trial has no row
        rules = [finding["rule"] for finding in json.loads((store / "campaign.out").read_text())["findings"]]
    runs = len(searched.rows)
    if rules:
        return Score(name, setting, "FAIL", rules[0], runs, searched.processor_s)
    has_passed = not searched.exit_code and any(not row.get("undecided") for row in searched.rows)
    return Score(name, setting, "PASS" if has_passed else "INCONCLUSIVE", "", runs, searched.processor_s)
