"""The verdict of a campaign, shared by the campaign itself and by its report."""

from typing import Any


def campaign_verdict(campaign: Any) -> str:
    """``campaign`` has the fields of campaign.json."""
    undecided = {group.rule: group.count for group in campaign.undecided}
    only_known = campaign.findings and not _new_findings(campaign)
    if campaign.failures and not only_known:
        return "FAIL"
    if campaign.trouble or "ERROR" in undecided:
        return "ERROR"
    mostly_inconclusive = 2 * undecided.get("INCONCLUSIVE", 0) >= campaign.runs
    return "INCONCLUSIVE" if campaign.interrupted or mostly_inconclusive else "PASS"


def campaign_sentence(campaign: Any) -> str:
    runs = "1 run" if campaign.runs == 1 else f"{campaign.runs:,} runs"
    words = {"ERROR": "ended in an error", "INCONCLUSIVE": "inconclusive"}
    others = "".join(f"; {group.count:,} {words[group.rule]}" for group in campaign.undecided)
    if campaign.untested:
        others += "; some faults could not be tested"
    prefix = "interrupted: " if campaign.interrupted else ""
    if campaign.findings:
        prefix += f"{_counted_findings(campaign)}; "
    if campaign.failures:
        return f"{prefix}{campaign.failures:,} of {runs} broke a rule{others}"
    if campaign.trouble:
        return f"ended after {runs} without a violation: {campaign.trouble}"
    return f"{prefix}{runs}, no violation{others}"


def _new_findings(campaign: Any) -> int:
    return sum(finding.status == "new" for finding in campaign.findings)


def _counted_findings(campaign: Any) -> str:
    """Such as "1 new finding, 2 known"."""
    new = _new_findings(campaign)
    known = len(campaign.findings) - new
    text = f"{new} new findings" if new > 1 else f"{new or 'no'} new finding"
    return f"{text}, {known} known" if known else text
