"""Migrates campaign.json, to which releases have added the totals of each strategy and the coverage points' texts."""

from pathlib import Path
from typing import Any

import msgspec

lazy from harness.paxos.oracles.situations import SITUATIONS


class _Row(msgspec.Struct):
    strategy: str
    rule: str
    events: int
    faults: int


def migrated_campaign(stored: dict[str, Any], rows: Path, warnings: list[str]) -> dict[str, Any]:
    """``rows`` is the campaign's rows.jsonl. What cannot be read of it is added to ``warnings``."""
    campaign = dict(stored)
    if campaign.get("by_strategy") is None:
        campaign["by_strategy"] = _totals(rows, warnings)
    names_its_system = campaign.get("system") or campaign.get("coverage_points")
    if not names_its_system:  # such a release searched only the default system
        campaign["coverage_points"] = SITUATIONS
    return campaign


def _totals(rows: Path, warnings: list[str]) -> list[dict[str, Any]]:
    by_name: dict[str, dict[str, Any]] = {}
    decode = msgspec.json.Decoder(_Row).decode
    damaged = 0
    try:
        with rows.open("rb") as lines:
            for line in lines:
                try:
                    row = decode(line)
                except msgspec.MsgspecError:
                    damaged += 1
                    continue
                empty = {"name": row.strategy, "runs": 0, "failures": 0, "events": 0, "faults": 0, "rules": {}}
                _add(by_name.setdefault(row.strategy, empty), row)
    except OSError as error:
        warnings.append(f"{rows.name} cannot be read ({error.strerror}): the table of strategies is empty")
    if damaged:
        warnings.append(f"{rows.name}: {damaged:,} damaged rows are left out")
    return list(by_name.values())


def _add(totals: dict[str, Any], row: _Row) -> None:
    totals["runs"] += 1
    totals["events"] += row.events
    totals["faults"] += row.faults
    if row.rule:
        totals["failures"] += 1
        totals["rules"][row.rule] = totals["rules"].get(row.rule, 0) + 1
        totals.setdefault("first_failure", totals["runs"])
