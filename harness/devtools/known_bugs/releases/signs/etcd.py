"""Tells apart etcd's storage bugs, most of which leave one member with another state than its peers.

A digest names the member's revision, and its log shows what its crashes have interrupted. A sign looks at the run's
divergence, so it gives the same answer for the stale reads and lost writes that follow from that.
"""

import re
from pathlib import Path

from harness.record.results import Violation, read_results, times_ns
from harness.record.rows import RecordedRun
from nemesis.faults import Trait, kinds_with

CRASHES = kinds_with(Trait.RESTARTS, without=Trait.IRREVERSIBLE)
STATES_DIFFER = "agreement/states-differ"
TWO_VERSIONS = "linearizability/two-versions"
UNCOMMITTED_S = 1.0
"""For how long a member may keep a change only in memory: its batch interval, plus a slow sync."""
_DIGEST = re.compile(r"`revision (\d+), keys \w+` on (n\d+(?:(?:, | and )n\d+)*)")
_REVISIONS = re.compile(r"\(version (\d+)\) also appeared with version (\d+)")
_ANSWER = re.compile(r"(n\d+) (?:answered|acknowledged) `[^`]*→ ([^`]*)`")
_DEFRAGMENTING = re.compile(r"^ *(-?\d+\.\d+) .*(?:starting (?:to )?defragment|finished defragment)", re.MULTILINE)
_BEGUN = r"starting (?:to )?defragment"
_FINISHED = r"finished defragment"
_UNFINISHED = rf"{_BEGUN}(?:(?!{_FINISHED})[\s\S])*"
_RESUMED = re.compile(r'resume scheduled compaction(?: at |".*"scheduled-compact-revision":)(\d+)')


def skipped_entry(violation: Violation, run: Path) -> bool:
    """The members that are behind have restarted, and no defragmentation or compaction explains the difference."""
    behind, _ = _behind_and_ahead(run)
    if any(_has_overlap(run, node) for node in behind):
        return False
    have_restarted = bool(behind) and all(len(_logs(run, node)) > 1 for node in behind)
    return have_restarted and not applied_twice(violation, run) and not lost_revision(violation, run)


def applied_twice(violation: Violation, run: Path) -> bool:
    """Each member that is ahead has crashed in a defragmentation, or before its first commit after one."""
    behind, ahead = _behind_and_ahead(run)
    have_crashed = bool(ahead) and all(_crashed_at_defragmentation(run, node) for node in ahead)
    is_explained = lost_revision(violation, run) or any(_has_overlap(run, node) for node in behind)
    return have_crashed and not is_explained


def lost_revision(violation: Violation, run: Path) -> bool:
    """Each member that is behind has once started below the revision of its own scheduled compaction."""
    behind, _ = _behind_and_ahead(run)
    return bool(behind) and all(any(map(_refused_own_compaction, _logs(run, node))) for node in behind)


def reused_leftover(violation: Violation, run: Path) -> bool:
    """An odd member has been interrupted in a defragmentation, has run a later one, and has then restarted."""
    divergence = _first(run, STATES_DIFFER) or _first(run, TWO_VERSIONS)
    if divergence is None or lost_revision(violation, run):
        return False
    return any(_has_defragmented_again(_logs(run, node)) for node in divergence.agents)


def snapshot_amid_defragmentation(violation: Violation, run: Path) -> bool:
    """A member that the violation names has begun to apply a snapshot during a defragmentation, or the reverse."""
    return any(_has_overlap(run, node) for node in violation.agents)


def acknowledged_before_crash(violation: Violation, run: Path) -> bool:
    """A write in the counterexample was acknowledged just before a crash, and no compaction has lost a revision."""
    if any(map(_refused_own_compaction, _logs(run, "n1"))):
        return False
    started_ns = read_results(run).started_ns
    writes = (operation for operation in violation.operations if "read" not in operation.get("f", "read"))
    returns_ns = (times_ns(write, started_ns)[1] for write in writes)
    return any(_crashed_soon_after(run, "n1", return_ns / 1e9) for return_ns in returns_ns if return_ns is not None)


def _first(run: Path, rule: str) -> Violation | None:
    return next((violation for violation in read_results(run).violations if violation.rule == rule), None)


def _behind_and_ahead(run: Path) -> tuple[list[str], list[str]]:
    """The members at the lowest revision and those at the highest. Both are empty unless the revisions differ."""
    members = _members_by_digest(run) or _members_by_answer(run)
    if len(members) < 2:
        return [], []
    return members[min(members)], members[max(members)]


def _members_by_digest(run: Path) -> dict[int, list[str]]:
    divergence = _first(run, STATES_DIFFER)
    members: dict[int, list[str]] = {}
    for revision, nodes in _DIGEST.findall(divergence.sentence if divergence else ""):
        members.setdefault(int(revision), []).extend(re.findall(r"n\d+", nodes))
    return members


def _members_by_answer(run: Path) -> dict[int, list[str]]:
    """Two members that gave one write different revisions. A watch then stalls, and the run compares no digests."""
    violation = _first(run, TWO_VERSIONS)
    revisions = _REVISIONS.search(violation.sentence) if violation else None
    if violation is None or revisions is None:
        return {}
    members = {}
    for node, result in _ANSWER.findall(violation.sentence):
        named = set(revisions.groups()).intersection(re.findall(r"\b\d+\b", result))
        if len(named) == 1:
            members[int(named.pop())] = [node]
    return members if len({node for (node,) in members.values()}) == 2 else {}


def _logs(run: Path, node: str) -> list[str]:
    """The output of each incarnation, in order."""
    files = sorted((run / "logs").glob(f"{node}.*.log"), key=lambda file: int(file.name.split(".")[1]))
    return [file.read_text("utf-8", "replace") for file in files]


def _crashed_soon_after(run: Path, node: str, time_s: float) -> bool:
    started_ns = read_results(run).started_ns
    crashes = (event for event in RecordedRun(run).faults() if event.edge == "begin" and event.kind in CRASHES)
    delays_s = ((crash.time_ns - started_ns) / 1e9 - time_s for crash in crashes if node in crash.targets)
    return any(-1e-6 <= delay_s <= UNCOMMITTED_S for delay_s in delays_s)  # a log rounds to microseconds


def _crashed_at_defragmentation(run: Path, node: str) -> bool:
    for log in _logs(run, node)[:-1]:
        times_s = _DEFRAGMENTING.findall(log)
        if times_s and (_ends_in_defragmentation(log) or _crashed_soon_after(run, node, float(times_s[-1]))):
            return True
    return False


def _has_overlap(run: Path, node: str) -> bool:
    applying = r'"applying snapshot"'
    unapplied = rf'{applying}(?:(?!"applied snapshot")[\s\S])*'
    overlap = rf"{_UNFINISHED}{applying}|{unapplied}{_BEGUN}"
    return any(re.search(overlap, log) for log in _logs(run, node))


def _ends_in_defragmentation(log: str) -> bool:
    return bool(re.search(rf"{_UNFINISHED}\Z", log))


def _has_defragmented_again(logs: list[str]) -> bool:
    interrupted = next((number for number, log in enumerate(logs) if _ends_in_defragmentation(log)), len(logs))
    return any(re.search(_BEGUN, log) for log in logs[interrupted + 1 : -1])


def _refused_own_compaction(log: str) -> bool:
    """etcd announces that it resumes the compaction, but compacts no index if that revision lies in its future."""
    resumed = _RESUMED.search(log)
    if resumed is None:
        return False
    return not re.search(rf'(store\.index: compact |"compact tree index","revision":){resumed[1]}\b', log)
