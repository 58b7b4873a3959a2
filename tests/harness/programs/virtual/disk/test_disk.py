"""The disk of a node in virtual time: what a power cut leaves, I/O errors, AIO, and the limits of disk and memory."""

import ast
import errno
import re
import subprocess
import sys
from pathlib import Path

import pytest

from harness.backends.contract import CannotRun
from harness.programs.virtual.messages import Program
from tests.harness.backends import file_system_cases

PROGRAMS = Path(__file__).with_name("disk_programs.py")
LIKE_LINUX = re.findall(r"^def (like_linux_\w+)", PROGRAMS.read_text(), re.MULTILINE)


def run(cluster, name):
    cluster.starts[0] += 1
    cluster.exit_codes.pop(0, None)
    command, log = (sys.executable, "-S", str(PROGRAMS), name), f"n1.{cluster.starts[0]}.log"
    cluster.simulation.start(0, Program("", command, {"PATH": "/usr/bin:/bin"}, log, 0, 0))
    return cluster.finish(0)


@pytest.mark.slow
def test_power_cut_loses_exactly_the_unsynced_writes(cluster):
    cluster.simulation.set_disk_condition(0, "slow_sync", 20_000_000)
    run(cluster, "change_files")
    identity = "evaluate", "[(one.st_ino, one.st_mode) for one in map(os.stat, ['folder', 'folder/below', 'socket'])]"
    before = cluster.run(0, *identity)
    cluster.simulation.cut_power(0, "lost", "")
    assert cluster.run(0, *identity) == before
    files = ast.literal_eval(run(cluster, "show_files")[0])
    assert (files.pop("socket"), files.pop("folder")) == (True, False)
    assert files == {name: name.partition(":")[0] for name in files}
    assert len(files) == 19


@pytest.mark.slow
def test_mapped_writes_mix_with_writes_truncations_and_syncs_as_in_a_page_cache(cluster):
    run(cluster, "mix_mapped_and_other_writes")
    cluster.simulation.cut_power(0, "lost", "")
    (report,) = run(cluster, "show_wrong_files")
    assert ast.literal_eval(report) == {"files compared": 60, "wrong": []}


@pytest.mark.slow
def test_io_error_fails_the_given_number_of_operations_without_changing_data(cluster):
    cluster.simulation.prepare_disk(0, {"file": "old"}, empty=False)
    cluster.simulation.set_disk_condition(0, "fail_operations", 8)
    (report,) = run(cluster, "meet_io_errors")
    assert ast.literal_eval(report) == {"errors": [errno.EIO] * 8, "content": "old", "next error": 0}
    assert cluster.simulation.disk_counts(0)["operations_failed"] == 8


@pytest.mark.parametrize("name", LIKE_LINUX)
@pytest.mark.slow
def test_program_behaves_in_virtual_time_as_on_linux(cluster, name):
    assert run(cluster, name) == []


@pytest.mark.slow
@pytest.mark.parametrize("name", LIKE_LINUX)
def test_program_behaves_as_expected_on_linux(name, tmp_path, virtual_time):
    ended = subprocess.run([sys.executable, "-S", PROGRAMS, name], cwd=tmp_path, capture_output=True, timeout=60)
    assert ended.returncode == 0, ended.stderr.decode()


@pytest.mark.slow
def test_full_disk_gives_enospc_and_statfs_reports_it(new_cluster):
    assert run(new_cluster(disk_mb=16), "fill_disk") == []


@pytest.mark.parametrize(
    ("name", "limit"), [("leak", "memory_mb"), ("leak_shared", "memory_mb"), ("map_too_much", "disk_mb")]
)
@pytest.mark.slow
def test_exceeding_a_limit_ends_the_run_with_the_node_name(new_cluster, name, limit):
    with pytest.raises(CannotRun, match=f"n1 has used up its 48 MB .* `{limit}`"):
        run(new_cluster(**{limit: 48}), name)


@pytest.mark.slow
def test_mapped_files_untouched_pages_and_forks_do_not_count_as_memory(new_cluster):
    assert run(new_cluster(memory_mb=48), "share_memory") == ["48"]


@pytest.mark.parametrize("case", file_system_cases.CASES)
@pytest.mark.slow
def test_faults_have_the_outcome_of_ext4_and_xfs(cluster, case):
    def step(name):
        cluster.start_command(0, (sys.executable, "-S", file_system_cases.__file__, name))
        cluster.finish(0)

    step("prepare")
    for condition in file_system_cases.CASES[case]:
        cluster.simulation.set_disk_condition(0, condition, 1)
    step(case)
    cluster.simulation.cut_power(0, "lost", "")
    step(f"after_{case}")


@pytest.mark.slow
def test_risky_disk_states_fire_triggers(cluster):
    sites = ["file:send-unsynced log.*", "file:open-inherited log.*", "file:sync-over-inherited log.1 -> log.2"]
    for script in ("echo a > log.1; echo done > /dev/udp/10.77.0.2/9", "cat log.1 > log.2; sync log.2"):
        cluster.start_command(0, ("bash", "-c", script))
        cluster.advance(5, lambda: 0 in cluster.exit_codes, watched=sites)
    assert cluster.events == [(0, site) for site in sites]
