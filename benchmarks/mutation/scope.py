"""Which functions are mutated. Whole files are listed with their exceptions, so that a new function is included.

The backends' own code for the faults, such as the simulated disk, is in no area.
"""

import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from benchmarks.children import ROOT
from benchmarks.mutation.edits import Mutant, mutants_of


class Area(NamedTuple):
    sources: dict[str, str]
    """A pattern of files -> their functions that are left out."""
    tests: tuple[str, ...]
    """Patterns of the files and folders whose quick tests must catch the mutants."""
    functions: Mapping[str, str] = {}
    """A file that is mostly about something else -> its functions that are included."""

    def mutants(self) -> list[Mutant]:
        mutants = []
        for pattern, left_out in self.sources.items():
            for path in sorted(ROOT.glob(pattern)):
                mutants += [one for one in _mutants_in(path) if one.function.split(".")[-1] not in left_out.split()]
        for file, included in self.functions.items():
            mutants += [one for one in _mutants_in(ROOT / file) if one.function in included.split()]
        return mutants

    def test_paths(self) -> list[Path]:
        return sorted(path for pattern in self.tests for path in ROOT.glob(pattern))


_AGREEMENT = {
    "paxos_impl/acceptor.py": """
        promise_pages_at_once note_leader note_accept is_late_accept note_candidate on_pre_vote may_pre_vote leader_is_missed_ns
        on_probe on_resign is_caught_up on_clock_set_back trace_recovered""",
    "paxos_impl/runtime/agent.py": "fire_timers",
    "paxos_impl/runtime/config.py": """
        pages_at_once leaders_resign gives_way_to_candidates learners_keep_journal learners_report_progress
        learners_follow_leader awaits_learners""",
    "paxos_impl/storage/gate.py": "withdraw_answers",
    "paxos_impl/extensions/members.py": "",
    "paxos_impl/proposing/promises.py": "",
    "paxos_impl/learning/tally.py": "",
    "paxos_impl/learner.py": """
        start on_clock_set_back on_heartbeat report_position on_applied answers_clients on_local_read may_read_locally
        on_snapshot_page on_peers_silent on_state_checksum use_snapshot forget_checksums discard_state on_rebuild_due
        _is_report_outdated _follow""",
    "paxos_impl/learning/chosen.py": "_brief",
    "paxos_impl/learning/server.py": "keep_for begin_compaction cut_slot",
    "paxos_impl/proposer.py": """
        start on_clock_set_back on_leading on_request is_full take flush _flush_as_leader pump
        repeat_accepts on_retransmit_due on_heartbeat_due send_heartbeat begin_beat on_heartbeat
        on_heartbeat_reply confirm_reads is_catch_up_stalled count_stable_of_reachable on_catch_up resign
        set_heartbeat_timer take_over on_late_heartbeat is_cut_off_from_learners""",
    "paxos_impl/proposing/collector.py": "ask_for_more retransmit is_silent on_clock_set_back",
    "paxos_impl/proposing/leadership.py": "other_leader is_log_long",
    "paxos_impl/proposing/learner_watch.py": """
        on_leading on_clock_set_back are_all_gone stable_slot_of_reachable ask_for_positions on_applied is_any_summing
        note_request was_skipped needs_skipped_slot forget_applied last_heard_ns note_pause""",
    "paxos_impl/proposing/phases.py": "has_room retransmit",
    "paxos_impl/proposing/quorums.py": "may_campaign could_elect",
    "paxos_impl/proposing/slots.py": "is_pending on_clock_set_back",
    "paxos_impl/replica.py": """
        start on_prepare on_resign on_heartbeat flush note_members on_pre_vote knows_as_removed ask_for_missing_values
        on_join_due on_clock_set_back outcome_of promised_other_node answers_clients is_saving_large_state""",
    "harness/paxos/checkers/learned_slots.py": "",
}
"""The functions that are left out only pace messages, elect, serve clients or compare states."""


def _whole_files(folder: str, names: str) -> dict[str, str]:
    return {f"{folder}/{name}.py": "" for name in names.split()}


AREAS = {
    "paxos": Area(
        _AGREEMENT,
        tests=(
            "tests/paxos_impl/test_*.py",
            "tests/paxos_impl/agreement",
            "tests/paxos_impl/rules",
            "tests/harness/paxos/checkers/test_learned_slots.py",
        ),
    ),
    "agreement": Area(
        _whole_files("harness/programs/consensus/checkers", "learned_lines validity printed_record submission_times")
        | _whole_files("harness/checkers", "agreement"),
        tests=("tests/harness/programs/consensus",),
    ),
    "votes": Area(
        _whole_files("harness/programs/consensus/checkers", "votes vote_* ballot_order doubts step_order/*"),
        tests=("tests/harness/programs/consensus",),
    ),
    "progress": Area(
        _whole_files("harness/programs/consensus/checkers", "liveness missing_decisions instance_gaps"),
        tests=("tests/harness/programs/consensus",),
    ),
    "nemesis": Area(
        _whole_files("nemesis", "processes")
        | _whole_files("nemesis/faults", "steps evidence pause power processes stutter")
        | _whole_files("nemesis/faults", "messages active_links delay partition"),
        tests=("tests/nemesis/faults", "tests/nemesis/scheduling", "tests/nemesis/test_process*.py"),
    ),
    "observers": Area(
        _whole_files("harness/backends/observers", "links processes watch"),
        tests=("tests/harness/backends/observers",),
        functions={
            "harness/paxos/backends/processes/device_checks.py": "_DeviceCheck.after_inject PowerLost._objection"
        },
    ),
    "schedules": Area(
        _whole_files("harness/programs/consensus/strategy", "chains variations aims agenda states")
        | _whole_files("harness/programs/consensus/strategy", "chain_faults stop_events stage_faults"),
        tests=("tests/harness/programs/consensus/strategy",),
    ),
    "figures": Area(
        _whole_files("harness/record", "availability latency periods service_level unstarted"),
        tests=("tests/harness/record", "tests/reports/test_statistics.py"),
        functions={
            "harness/checkers/verdict.py": "metrics",
            "harness/checkers/latencies.py": "call_latencies_ns due_latencies_ns",
            "harness/record/quantiles.py": "rank quantile quantiles",
            "reports/statistics.py": "_window_count nearest_rank windowed_quantiles windowed_counts",
        },
    ),
}
_PACKAGES = ("extensions", "learning", "proposing", "runtime", "state", "storage", "timing")
_PROTOCOL = ("paxos_impl/[a-z]*.py", *(f"paxos_impl/{package}/*.py" for package in _PACKAGES))


def protocol_mutants() -> list[Mutant]:
    paths = sorted(path for pattern in _PROTOCOL for path in ROOT.glob(pattern))
    return [mutant for path in paths for mutant in _mutants_in(path)]


def harmless_mutants() -> set[str]:
    """The names of the mutants for which ``harmless.toml`` gives a reason."""
    groups = tomllib.loads(Path(__file__).with_name("harmless.toml").read_text())["harmless"]
    return {name for group in groups for name in group["mutants"]}


def _mutants_in(path: Path) -> list[Mutant]:
    return list(mutants_of(str(path.relative_to(ROOT)), path.read_text()))
