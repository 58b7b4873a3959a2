"""Follows findings across campaigns and builds.

An inherited finding is *still failing* on the build that showed it. On another build it is retested before the search
begins, and is then still failing, *fixed* or *not confirmed fixed*. A fixed one that fails later is *back again*.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from harness.campaigns.build import Build
from harness.failures.findings.finding import BACK_AGAIN, FIXED, NEW, NOT_CONFIRMED, STILL_FAILING, Finding
from harness.failures.findings.grouping import is_recurrence
from harness.failures.reproducing.retest import PlanRetest
from harness.record.results import Verdict


class History:
    def __init__(self, findings: Sequence[Finding], build: Build) -> None:
        self.findings = list(findings)
        """The inherited findings, in their state on this build."""
        self._build = build
        for finding in self.findings:
            if self.fails(finding):
                finding.state = STILL_FAILING
            elif finding.state != FIXED and self._needs_retest(finding):
                finding.state = NOT_CONFIRMED
                finding.retest = "It has not been retested on this build."

    def fails(self, finding: Finding) -> bool:
        """Whether this build is known to have the finding."""
        return bool(finding.last_build) and finding.last_build == self._build.label

    def to_retest(self) -> list[Finding]:
        """The open findings come first."""
        due = [finding for finding in self.findings if self._needs_retest(finding)]
        return sorted(due, key=lambda finding: finding.state == FIXED)

    def _needs_retest(self, finding: Finding) -> bool:
        was_retested = bool(finding.retested_build) and finding.retested_build == self._build.label
        return not self.fails(finding) and not was_retested

    def note_retest(self, finding: Finding, outcome: PlanRetest, *, is_complete: bool) -> None:
        if outcome.verdict is Verdict.FAIL:
            finding.state = BACK_AGAIN if finding.state == FIXED else STILL_FAILING
            finding.last_build = self._build.label
            finding.retest = ""
            return
        if is_complete:
            finding.retested_build = self._build.label
        if finding.state != FIXED:
            finding.state = FIXED if outcome.verdict is Verdict.PASS else NOT_CONFIRMED
            finding.retest = outcome.sentence

    def listed(self, findings: Sequence[Finding]) -> tuple[list[Finding], list[Finding]]:
        """Returns this campaign's findings with their states and builds, and the inherited ones that are not among them."""
        unmatched = list(self.findings)
        stamped = []
        for finding in findings:
            earlier = [one for one in self.findings if _is_same(one, finding)] if finding.status == NEW else []
            unmatched = [one for one in unmatched if one not in earlier]
            stamped.append(self._stamped(finding, earlier))
        return stamped, [one for one in unmatched if not self.fails(one)]

    def _stamped(self, finding: Finding, earlier: Sequence[Finding]) -> Finding:
        label = self._build.label
        if not earlier:
            return replace(finding, state=NEW, first_build=label, last_build=label)
        is_back = all(one.state in (FIXED, BACK_AGAIN) for one in earlier)
        state = BACK_AGAIN if is_back else STILL_FAILING
        return replace(finding, state=state, first_build=earlier[0].first_build, last_build=label, retest="")


def _is_same(earlier: Finding, finding: Finding) -> bool:
    has_same_run = bool(earlier.directory) and earlier.directory == finding.directory
    return (has_same_run and earlier.title == finding.title) or is_recurrence(earlier, finding)
