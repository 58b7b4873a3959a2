"""Agreement for any system: values that nodes log must agree or never decrease, and their states must converge.

Rules
-----
* agreement/two-values: all log lines that match an `agreement` pattern with the same key have the same value,
  on all nodes and across restarts.
* agreement/two-claims: only one node logs a line that matches an `agreement` pattern without a value,
  for each key (one leader per term).
* agreement/decreased: a number that matches a `never_decreases` pattern never decreases on a node,
  unless the node lost its disk.
* agreement/states-differ: after the faults are healed, `digest` returns the same value for all nodes.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.agreement import Learned
from harness.checkers.case import MAX_VIOLATIONS, Case, conclude
from harness.checkers.printed_steps import (
    cut_line_excuse,
    printed_steps,
    stops_short,
    whole_at_clean_exit,
    why_ambiguous,
    why_empty,
    why_misread,
)
from harness.checkers.recording import Recording
from harness.checkers.withholding import withholding_excuse
from harness.programs.checks.disk_faults import damages
from harness.programs.checks.facts import declared, node_roles, tested_logs, tested_nodes
from harness.programs.checks.lagging_learners import lags
from harness.programs.checks.logged_values import (
    Claim,
    LoggedValues,
    claims_of,
    has_agent,
    has_value,
    logged_values,
    with_role,
    without_uncertain,
)
from harness.programs.checks.state_digests import MAX_VALUE_LENGTH, compare_digests
from harness.record.excuses import RULES, STUCK_LEARNER, Excuse, in_one_run, notable
from harness.record.line_matches import swallows_another
from harness.record.log_format import LONGEST_WHOLE_LINE
from harness.record.log_lines import LogLine, Printed
from harness.record.results import TWO_VALUES, CheckResult, Coverage, Verdict, Violation
from harness.systems.loading.declared import groups
from harness.text.abridging import shortened
from harness.text.lists import joined
from harness.text.prefixes import shared_length
from harness.text.times import instant

NAME = "agreement"
ABOUT = "Values that nodes log agree or never decrease, and their state digests are equal after healing."
MAX_NAMED_LAGS = 5


class _Reading(NamedTuple):
    """A logged value that must not decrease."""

    line: LogLine
    text: str
    numbers: tuple[float, ...]


class _NotANumber(Exception):
    pass


def check(case: Case) -> CheckResult | None:
    """Check each pattern that the system declares, and its digests. Returns None if it declares neither."""
    return _Check(case, is_whole_run=True).result()


def check_beside_learners(case: Case) -> CheckResult | None:
    """Like ``check``, if another check compares the learners. A pattern may then have keys that only one node logs."""
    return _Check(case, is_whole_run=True, are_learners_compared=True).result()


def check_excerpt(case: Case) -> CheckResult | None:
    """Like ``check``, for a part of a run. There, a pattern may find nothing to compare, and a learner may lag."""
    return _Check(case, is_whole_run=False).result()


def has_stopped_learner(case: Case) -> bool:
    """Whether a learner has logged nothing new since the final heal, although it lacks values and its node is healthy."""
    return _Check(case, is_whole_run=False).has_stopped_learner()


class _Check:
    """Collects the outcome of each *invariant*: a pattern, or the digests."""

    def __init__(self, case: Case, *, is_whole_run: bool, are_learners_compared: bool = False) -> None:
        self._case = case
        self._are_learners_compared = are_learners_compared
        self._is_whole_run = is_whole_run
        self._run = Recording(case)
        self._settings = declared(case)
        self._roles = node_roles(case)
        self._is_one_node = len(tested_nodes(case)) < 2
        self._violations: list[Violation] = []
        self._excused: list[Excuse] = []
        self._matched: Counter[str] = Counter()
        self._instances = 0
        self._compared = 0
        self._tested: list[str] = []
        """A summary of each invariant that has checked something."""
        self._untested: list[str] = []
        """The same for each that had nothing to check by design."""
        self._gaps: list[str] = []
        """The reasons why the check cannot pass."""
        self._steps: dict[str, list[Printed]] = {}
        """The matches of each pattern."""
        self._unshared: list[tuple[str, str, LoggedValues]] = []
        """The patterns, with their names, of which no two learners have logged the same key."""

    def result(self) -> CheckResult | None:
        settings = self._settings
        for name, pattern in settings.agreement.items():
            compare = self._compare_values if has_value(pattern) else self._compare_claims
            compare(name, pattern)
        for unshared in self._unshared:
            self._accept_if_own_keys(*unshared)
        for name, pattern in settings.never_decreases.items():
            self._compare_numbers(name, pattern, across_restarts=True)
        for name, pattern in settings.never_decreases_until_restart.items():
            self._compare_numbers(name, pattern, across_restarts=False)
        self._violations.sort(key=lambda violation: violation.time_ns)
        if self._matched:
            self._gaps += _truncations(self._case)
        if settings.digest:
            self._compare_digests()
        return self._conclude() if self._matched or settings.digest else None

    def has_stopped_learner(self) -> bool:
        for name, pattern in self._settings.agreement.items():
            if has_value(pattern):
                learned = logged_values(self._read(name, pattern, may_be_absent=True, must_agree=True))
                if any(lag.is_awaited for lag in lags(self._case, learned)):
                    return True
        return False

    def _conclude(self) -> CheckResult:
        stats: dict[str, Any] = {"matched_lines": dict(self._matched), "compared": self._compared}
        if self._gaps and not self._violations:
            doubts = in_one_run(excuse for excuse in self._excused if RULES[excuse.rule].is_suspicious)
            return CheckResult(NAME, Verdict.INCONCLUSIVE, self._gaps[0], stats=stats, about=ABOUT, excused=doubts)
        parts = self._tested + self._untested
        if self._compared:
            coverage = Coverage(self._compared, self._instances, "instances")
        else:
            why = "; ".join(self._untested)
            coverage = Coverage(len(self._tested), len(parts), "invariants", why=why, optional=True)
        summary = f"no conflict ({'; '.join(parts)})"
        return conclude(NAME, ABOUT, self._case, (), self._violations, summary, stats, coverage, self._excused)

    def _nothing_checked(self, why: str, *, by_design: bool) -> None:
        if by_design or not self._is_whole_run:
            self._untested.append(why)
        else:
            self._gaps.append(why)

    def _read(self, name: str, pattern: str, *, may_be_absent: bool, must_agree: bool = False) -> list[Claim]:
        logs = self._case.logs
        compiled = re.compile(pattern)
        steps = self._steps[pattern] = printed_steps(logs, compiled, whole_at_clean_exit(self._case))
        matches, uncertain = without_uncertain(steps, claims_of(steps, compiled), must_agree=must_agree)
        self._excused += (cut_line_excuse(claim.line) for claim in uncertain)
        label = f"the pattern {name!r}"
        mistakes = [why_misread(logs, label, steps, compiled, lambda _: True)]
        mistakes += (why_empty(label, steps, groups(compiled, field), may_be_empty=True) for field in ("key", "value"))
        self._gaps += filter(None, mistakes)
        self._matched[name] += len(matches)
        if logs.overlong_lines(pattern):
            self._gaps.append(
                f"a line that matches {name!r} is longer than {LONGEST_WHOLE_LINE >> 20} MiB, and was not compared; "
                "print a hash of the value"
            )
        if not matches:
            why = f"no log line matched {name!r}; compare the pattern with logs/"
            if uncertain:
                why = f"only lines without a newline matched {name!r}; end each line with one"
            self._nothing_checked(why, by_design=may_be_absent)
        return matches

    def _compare_values(self, name: str, pattern: str) -> None:
        is_smallest_size = self._is_one_node and 1 in self._settings.cluster_sizes
        learned = logged_values(self._read(name, pattern, may_be_absent=is_smallest_size, must_agree=True))
        disputed = self._disputed(name, pattern, learned)
        self._violations += learned.violations(partial(self._two_values, name), disputed)
        self._instances += len(learned.first)
        self._compared += len(learned.compared)
        if learned.compared:
            self._tested.append(", ".join([f"{name}: {len(learned.compared):,} compared", *self._lags(name, learned)]))
        elif learned.known:
            self._unshared.append((name, pattern, learned))

    def _accept_if_own_keys(self, name: str, pattern: str, learned: LoggedValues) -> None:
        """A node's vote in a term is compared only with its other lines. That must not be all the evidence."""
        is_smallest_size = self._is_one_node and 1 in self._settings.cluster_sizes
        if self._are_learners_compared or (self._compared and _key_names_its_node(self._steps[pattern], pattern)):
            self._tested.append(f"{name}: {len(learned.first):,} keys, each logged by one node")
        elif len(learned.known) > 1:
            why = f"no two learners logged the same {name}; if only one may, remove the pattern's group `value`"
            self._nothing_checked(why, by_design=False)
        else:
            (learner,) = learned.known
            why = f"only {with_role(learner, self._roles)} logged {name!r}, so no two learners were compared"
            if not is_smallest_size:
                why += "; print it in every learner, and tell those of one node apart with a group `agent`"
            self._nothing_checked(why, by_design=is_smallest_size or (self._is_one_node and not has_agent(pattern)))

    def _disputed(self, name: str, pattern: str, learned: LoggedValues) -> list[str]:
        """The keys with a conflict, unless the pattern may have misread one of its two lines."""
        if not learned.conflicts:
            return []
        steps = self._steps[pattern]
        keys, values = (groups(re.compile(pattern), field) for field in ("key", "value"))
        if keys and not any(learned.first):  # no key was captured
            return []
        doubtful = {step.line for step in steps if swallows_another(step.match) or stops_short(step.match, values)}
        sides = {key: (learned.first[key].evidence, other.evidence) for key, other in learned.conflicts.items()}
        certain = [key for key, lines in sides.items() if doubtful.isdisjoint(lines)]
        if not certain and (ambiguity := why_ambiguous(f"the pattern {name!r}", steps)):
            self._gaps.append(ambiguity)
            conflict = f"two lines of the pattern {name!r} have different values for one key"
            self._excused.append(withholding_excuse(TWO_VALUES, conflict, ambiguity))
        return certain[: MAX_VIOLATIONS + 1]

    def _lags(self, name: str, learned: LoggedValues) -> list[str]:
        """Describe the learners that lack values, and warn of those that have stopped."""
        if not self._is_whole_run:
            return []
        found = sorted(lags(self._case, learned), key=lambda lag: not lag.has_stopped)
        stuck = [lag.text for lag in found if lag.seems_stuck]
        if stuck and not declared(self._case).digest:
            text = (
                f"a learner seems stuck on {name!r}: at the end, {joined(stuck[:MAX_NAMED_LAGS])}. "
                "Define `digest`, which shows whether it has caught up without printing"
            )
            self._gaps.append(text)
            self._excused.append(notable(STUCK_LEARNER, text, name))
        elif stopped := [lag.text for lag in found[:MAX_NAMED_LAGS] if lag.is_overdue]:
            text = f"a learner does not catch up on {name!r}: at the end, {joined(stopped)}"
            self._excused.append(Excuse("state/learner-behind", text))
        texts = [lag.text for lag in found[:MAX_NAMED_LAGS]]
        if len(found) > len(texts):
            texts.append(f"{len(found) - len(texts)} more lack some")
        return texts

    def _compare_claims(self, name: str, pattern: str) -> None:
        has_no_rival = self._is_one_node and not has_agent(pattern)  # it may then hold no elections
        learned = logged_values(self._read(name, pattern, may_be_absent=has_no_rival))
        self._violations += (self._two_claims(name, key, learned) for key in self._disputed(name, pattern, learned))
        if has_no_rival and len(learned.known) == 1:
            self._untested.append(f"only one node could claim {name!r}")
        elif learned.known:
            self._tested.append(f"{name}: {learned.count:,} matched")

    def _compare_numbers(self, name: str, pattern: str, *, across_restarts: bool) -> None:
        matches = self._read(name, pattern, may_be_absent=self._is_one_node)
        try:
            self._violations += _decreases(self._case, self._excused, self._run, name, matches, across_restarts)
        except _NotANumber as error:
            self._gaps.append(f"the pattern {name!r} captured {error}, which is not a number")
        if matches:
            self._tested.append(f"{name}: {len(matches):,} matched")

    def _compare_digests(self) -> None:
        digests = compare_digests(self._case)
        if digests.violation:
            self._violations.append(digests.violation)
        if digests.gap:
            self._gaps.append(digests.gap)
        self._excused += digests.excused
        if len(self._run.nodes) > 1:
            self._tested.append(digests.summary)
        else:
            self._untested.append("the digest of a single node cannot be compared")

    def _two_claims(self, name: str, key: str, learned: LoggedValues) -> Violation:
        first, _, before = learned.first[key]
        second, _, line = learned.conflicts[key]
        what = f"{name} {key}".strip()
        text = (
            f"{with_role(first, self._roles)} (at {instant(before.time_ns)}) and "
            f"{with_role(second, self._roles)} (at {instant(line.time_ns)}) both claimed `{what}`"
        )
        violation = self._run.violation(text, before, line, rule="agreement/two-claims", anomaly="Split brain")
        return replace(violation, values=(first, second), details={"pattern": name, "key": key})

    def _two_values(self, name: str, key: str, earlier: Learned[LogLine], later: Learned[LogLine]) -> Violation:
        first, first_value, before = earlier
        second, second_value, line = later
        old, new = contrasted(str(first_value), str(second_value), MAX_VALUE_LENGTH)
        what = f"{name} {key}".strip()
        restarted = line.source == before.source and line.incarnation != before.incarnation
        again = " after a restart" if restarted else ""
        text = (
            f"{with_role(first, self._roles)} logged {what} as `{old}` at {instant(before.time_ns)}, "
            f"but {with_role(second, self._roles)} logged it as `{new}` at {instant(line.time_ns)}{again}"
        )
        violation = self._run.violation(text, before, line, rule=TWO_VALUES, anomaly="Divergence")
        return replace(violation, values=(old, new), details={"pattern": name, "key": key})


def _key_names_its_node(steps: list[Printed], pattern: str) -> bool:
    """Whether one part of the key is the same in all lines of a node, and differs between nodes."""
    nodes = {step.line.node for step in steps}
    parts = groups(re.compile(pattern), "key")
    for part in parts if parts[1:] else ():
        pairs = {(step.line.node, step.match[part]) for step in steps}
        if len(pairs) == len(nodes) == len({text for _, text in pairs}):
            return True
    return False


def contrasted(one: str, other: str, limit: int) -> tuple[str, str]:
    """Shorten two values so that their first difference stays visible."""
    shared = shared_length(one, other)
    if shared >= limit:
        begin = shared - limit // 2
        one = f"…{one[begin:]}"
        other = f"…{other[begin:]}"
    return shortened(one, limit), shortened(other, limit)


def _truncations(case: Case) -> Iterator[str]:
    for file in tested_logs(case):
        if file.is_truncated:
            yield f"the middle of {file.source}'s log was not kept or compared; print less, or shorten the run"


def _decreases(
    case: Case, excused: list[Excuse], run: Recording, name: str, matches: Iterable[Claim], across_restarts: bool
) -> Iterator[Violation]:
    """Compare each number with the previous one of its process and key. Several, such as ``3 17``, compare in order.

    A decrease that damage to the node's files explains is added to ``excused``.
    """
    last: dict[tuple[str, int, str], _Reading] = {}
    for claim in matches:
        line, key, value = claim.line, claim.key, claim.value
        if not value:
            continue
        incarnation = 0 if across_restarts else line.incarnation
        owner = (claim.learner, incarnation, key)
        numbers = tuple(map(_number, value.split()))
        now = _Reading(line, value, numbers)
        previous = last.get(owner, now)
        if previous is not now and previous.line is line:  # a remark, as in "term=5 (was term=4)"
            continue
        last[owner] = now
        if numbers >= previous.numbers:
            continue
        before = previous.line
        restarted = line.incarnation != before.incarnation
        subject = f"{name} {key}".strip()
        text = (
            f"{subject} on {claim.learner} fell from {previous.text} (at {instant(before.time_ns)}) "
            f"to {value} (at {instant(line.time_ns)}){' after a restart' if restarted else ''}"
        )
        losses = damages(case, line.node, case.started_ns + line.time_ns)
        if restarted and any(case.started_ns + before.time_ns <= loss.end_ns for loss in losses):
            excused.append(Excuse("state/rollback-after-damage", text))
            continue
        violation = run.violation(text, before, line, rule="agreement/decreased", anomaly="Rollback")
        yield replace(violation, values=(previous.text, value), details={"pattern": name, "key": key})


def _number(text: str) -> float:
    try:
        return int(text, 16 if text[:2].lower() == "0x" else 10)
    except ValueError:
        try:
            return float(text)
        except ValueError:
            raise _NotANumber(repr(shortened(text, 40))) from None
