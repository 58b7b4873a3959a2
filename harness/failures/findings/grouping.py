"""Sorts the failures of a campaign into findings. It runs nothing and writes nothing.

A *signature* is a symptom with the faults that cause it (``signature.py``).

A failure that no signature explains joins the *open* group for its symptom. When its first member has been shrunk,
it either turns out to belong to an older group, or gives its group a signature. The other members are then sorted
again.

One bug often has several small causes. So new groups are *listed* as one finding, with all their plans, unless their
causes point to different bugs. Known findings get no such benefit of the doubt.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from harness.failures.findings.finding import KNOWN, NEW, Finding
from harness.failures.findings.known import Known
from harness.failures.findings.signature import Cause, Signature
from harness.failures.findings.symptoms import (
    Failure,
    is_early_warning,
    is_independent_of_faults,
    is_same,
    is_same_mistake,
    title,
)
from harness.record.safety import safety_first
from nemesis.plan.reproducer import Symptom

MAX_WAITING = 200
"""Further failures of an open group are only counted."""
RELIABLE_RATE = 0.4
"""A plan that fails this share of its variations has captured the cause."""


@dataclass
class Member[Run]:
    failure: Failure
    before: Cause
    """The faults that may have caused the failure."""
    run: Run
    count: int = 1
    """How many failures it stands for; more than one only beyond ``MAX_WAITING``."""
    other_rules: tuple[str, ...] = ()
    """The rules that its run broke as a consequence."""

    @property
    def rules(self) -> tuple[str, ...]:
        return (self.failure.symptom.rule, *self.other_rules)


@dataclass(eq=False)
class Group[Run]:
    finding: Finding
    signatures: list[Signature] = field(default_factory=list)
    first: Member[Run] | None = None
    """The failure that is kept and shrunk; None for a known finding that has not occurred."""
    waiting: list[Member[Run]] = field(default_factory=list)
    """The later failures of an open group."""
    is_open: bool = False


class Grouping[Run]:
    def __init__(self, known: Sequence[Known] = (), jobs: int = 1) -> None:
        self._jobs = jobs
        self._known = known
        self.groups: list[Group[Run]] = []
        for name in dict.fromkeys(one.name for one in known):
            entries = [one for one in known if one.name == name]
            finding = Finding(KNOWN, name, entries[0].symptoms, cause=entries[0].cause, summary=entries[0].note)
            self.groups.append(Group(finding, [one.signature for one in entries]))

    def explanation(self, member: Member[Run]) -> Group[Run] | None:
        """The group that the failure belongs to.

        A new finding comes before a known one, which must not hide anything.
        """
        for group in sorted(self.groups, key=lambda group: group.finding.status == KNOWN):
            if any(one.explains(member.failure.symptom, member.before) for one in group.signatures):
                return group
        return None

    def add(self, member: Member[Run]) -> Group[Run]:
        group = self.explanation(member) or self._open_group(member)
        group.finding.count += member.count
        group.finding.add_rules(member.rules)
        if group.first is None:
            group.first = member
            group.finding.sentence = member.failure.sentence
            group.finding.suspects = member.before
        elif len(group.waiting) >= MAX_WAITING:
            last = group.waiting[-1]
            last.count += member.count
            last.other_rules = tuple(dict.fromkeys((*last.other_rules, *member.rules)))
        elif group.is_open:
            group.waiting.append(member)
        return group

    def inherit(self, finding: Finding, signatures: list[Signature], first: Member[Run] | None) -> None:
        """Add an earlier campaign's finding. Without signatures it is open, provided that it has a run to shrink."""
        is_open = first is not None and not signatures
        resembles = self._resembled(finding.symptoms[0]) if is_open else ""
        self.groups.append(Group(replace(finding, resembles=resembles), signatures, first, is_open=is_open))

    def is_known(self, finding: Finding) -> bool:
        """Whether the file of known findings lists an earlier campaign's finding."""
        before = finding.cause if finding.plan else finding.suspects
        return any(one.signature.explains(finding.symptoms[0], before) for one in self._known)

    def _resembled(self, symptom: Symptom) -> str:
        return next((one.name for one in self._known if one.signature.has_symptom(symptom)), "")

    def symptoms(self) -> list[Symptom]:
        """Those of all findings, including the known ones."""
        return [symptom for group in self.groups for symptom in group.finding.symptoms]

    def has_seen(self, symptom: Symptom) -> bool:
        return any(is_same(one, symptom) for one in self.symptoms())

    def is_likely_duplicate(self, member: Member[Run]) -> bool:
        signatures = (one for group in self.groups for one in group.signatures)
        return any(one.may_explain(member.failure.symptom, member.before) for one in signatures)

    def may_be_known(self, member: Member[Run]) -> bool:
        return any(one.signature.may_explain(member.failure.symptom, member.before) for one in self._known)

    def _open_group(self, member: Member[Run]) -> Group[Run]:
        """Likely duplicates have a group of their own, so that a different bug does not wait behind them.

        Those of a known finding have one for each job, because each of them must be shrunk before the campaign can
        pass.
        """
        symptom = member.failure.symptom
        fitting = []
        for group in self.groups:
            if not group.is_open or group.first is None or not is_same(group.finding.symptoms[0], symptom):
                continue
            if self.is_likely_duplicate(group.first) == self.is_likely_duplicate(member):
                fitting.append(group)
        most_groups = self._jobs if self.may_be_known(member) else 1
        if len(fitting) >= most_groups:
            return min(fitting, key=lambda group: len(group.waiting))
        group = Group(Finding(NEW, title(symptom), (symptom,), resembles=self._resembled(symptom)), is_open=True)
        self.groups.append(group)
        return group

    def close(self, group: Group[Run], signature: Signature, *, is_minimal: bool) -> None:
        """Record what shrinking the group's first member has left. Only a small cause explains other failures."""
        assert group.first is not None
        members = group.waiting
        group.waiting = []
        group.is_open = False
        group.first.before = signature.cause
        group.finding.count = group.first.count
        group.finding.other_rules = ()
        group.finding.add_rules(group.first.rules)
        if self.explanation(group.first):
            self.groups.remove(group)
            members.insert(0, group.first)
        elif is_minimal:
            group.signatures.append(signature)
            group.finding.symptoms = signature.symptoms
            group.finding.cause = signature.cause
            self._absorb_explained(group, signature)
        for member in members:
            self.add(member)

    def _absorb_explained(self, group: Group[Run], signature: Signature) -> None:
        """An older finding may be the same bug with a fault too many."""
        for other in list(self.groups):
            if other is group or other.is_open or other.first is None or other.finding.status == KNOWN:
                continue
            if signature.explains(other.first.failure.symptom, other.first.before):
                self.groups.remove(other)
                group.finding.count += other.finding.count
                group.finding.add_rules((other.finding.rule, *other.finding.other_rules))
                group.signatures += other.signatures

    def findings(self) -> list[Finding]:
        """New findings first, and among them those of safety.

        Failures without a cause are listed with a new finding of their symptom, never a known one.
        """
        new: list[Finding] = []
        most_reliable_first = sorted(self.groups, key=lambda one: (not one.signatures, -_failure_rate(one.finding)))
        for group in sorted(most_reliable_first, key=lambda one: is_early_warning(one.finding.symptoms[0])):
            finding = replace(group.finding)  # a copy, because later groups may be merged into it
            if finding.status == KNOWN:
                continue
            same = [one for one in new if _may_be_one_bug(one, finding.symptoms[0])]
            has_cause = bool(group.signatures) and finding.variations_failed > 1  # one failure may be luck
            if has_cause:
                same = [one for one in same if not _are_distinct(one, finding)]
            if not same:
                new.append(finding)
                continue
            listed = same[0]
            listed.count += finding.count
            listed.add_rules((finding.rule, *finding.other_rules))
            listed.other_plans += finding.other_plans
            if has_cause:
                listed.other_plans += (finding.plan,)
            else:
                listed.unsorted += finding.count
        known = [group.finding for group in self.groups if group.finding.status == KNOWN and group.finding.count]
        return [*_in_order(new), *_in_order(known)]

    def absent(self) -> list[str]:
        """The names of the known findings that no run has shown."""
        return [group.finding.title for group in self.groups if not group.finding.count]


def is_recurrence(earlier: Finding, finding: Finding) -> bool:
    """Whether the two would be listed as one finding, if one campaign had both."""
    if not _signature(earlier).may_explain(finding.symptoms[0], finding.cause or finding.suspects):
        return False
    have_causes = earlier.variations_failed > 1 and finding.variations_failed > 1
    return not (have_causes and _are_distinct(earlier, finding))


def _in_order(findings: Sequence[Finding]) -> list[Finding]:
    return safety_first(sorted(findings, key=lambda one: (is_independent_of_faults(one.symptoms[0]), -one.count)))


def _may_be_one_bug(finding: Finding, symptom: Symptom) -> bool:
    return _signature(finding).has_symptom(symptom) or is_same_mistake(finding.symptoms[0], symptom)


def _signature(finding: Finding) -> Signature:
    return Signature(finding.symptoms, finding.cause)


def _failure_rate(finding: Finding) -> float:
    return finding.variations_failed / max(1, finding.variations)


def _are_distinct(one: Finding, other: Finding) -> bool:
    are_reliable = min(_failure_rate(one), _failure_rate(other)) >= RELIABLE_RATE
    return _signature(one).differs_from(_signature(other), are_reliable=are_reliable)
