"""What a program prints is kept with its times, and cannot fill the disk."""

import os
import random
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.backends import needed_lines, output
from harness.backends.output import NodeOutput, OutputLog
from harness.record.log_format import THINNED
from harness.record.log_lines import Logs, last_lines


def opened(path: Path, **log_events: str) -> tuple[int, NodeOutput]:
    read, write = os.pipe()
    return write, NodeOutput(read, path, log_events, started_ns=0)


def test_each_line_is_timestamped_and_matched_against_log_events(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(output, "time", SimpleNamespace(monotonic_ns=lambda: 12_345_000_000))
    write, kept = opened(tmp_path / "n1.log", elected=r"^became leader", ready="ready$")
    os.write(write, b"hello\nbecame lea")
    assert kept.read() == []
    os.write(write, b"der at term 2\nready\nnot ready yet\nlast words")
    assert kept.read() == ["elected", "ready"]
    os.close(write)
    assert kept.read() is None
    kept.close()
    assert last_lines(tmp_path / "n1.log", 3) == ["ready", "not ready yet", "last words"]
    assert (tmp_path / "n1.log").read_text().startswith("   12.345 hello\n")


def test_oversized_log_keeps_its_first_and_newest_lines(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(output, "FIRST_BYTES", 2000)
    monkeypatch.setattr(output, "LAST_BYTES", 2000)
    monkeypatch.setattr(needed_lines, "CONTEXT_BYTES", 100)
    write, kept = opened(tmp_path / "n1.log")
    for number in range(5000):
        os.write(write, b"line %d\n" % number)
        kept.read()
    text = (tmp_path / "n1.log").read_text()
    assert len(text) < 6500
    assert "line 0\n" in text
    assert text.count(THINNED) == 1
    assert last_lines(tmp_path / "n1.log", 1) == ["line 4999"]


def log_in(run: Path, *patterns: str) -> OutputLog:
    (run / "logs").mkdir()
    return OutputLog(run / "logs/n1.1.log", {}, started_ns=0, now_ns=lambda: 0, patterns=patterns)


@pytest.mark.slow
@pytest.mark.parametrize("piece", [4096, 1 << 30])
@pytest.mark.parametrize(("size", "is_whole"), [(1 << 16, True), (4 << 20, True), (6 << 20, False), (20 << 20, False)])
def test_long_line_is_read_whole_or_counted_as_unreadable(
    tmp_path: Path, size: int, is_whole: bool, piece: int
) -> None:
    kept = log_in(tmp_path)
    data = b"learned %s in 7\nlearned x in 8\n" % (b"x" * size)
    for begin in range(0, len(data), piece):
        kept.take(data[begin : begin + piece])
    kept.close()
    logs = Logs(tmp_path)
    assert [len(match[1]) for _, match in logs.search("learned (.*) in")] == ([size, 1] if is_whole else [1])
    assert logs.unreadable("learned (x*) in") == (0 if is_whole else 1)
    assert logs.unreadable("promised") == 0


@pytest.mark.parametrize("seed", range(10))
def test_each_line_keeps_its_process_through_mixed_writes_and_truncation(
    tmp_path: Path, monkeypatch, seed: int
) -> None:
    draw = random.Random(seed)
    is_truncated = seed % 2
    if is_truncated:
        monkeypatch.setattr(output, "FIRST_BYTES", draw.randrange(300, 400))
        monkeypatch.setattr(output, "LAST_BYTES", 100)
        monkeypatch.setattr(needed_lines, "CONTEXT_BYTES", 20)
    kept = log_in(tmp_path, "I am 8")
    unwritten = {pid: b"I am %d\n" % pid * 200 for pid in (7, 8, 9)}
    for step in range(120):
        pid = draw.choice(list(unwritten))
        size = draw.randrange(20)
        kept.take(unwritten[pid][:size], stream=pid, pid=pid)
        unwritten[pid] = unwritten[pid][size:]
        if step == 5:
            kept.started_ns = 1
    kept.end()
    kept.close()
    logs = Logs(tmp_path)
    assert {(line.pid, line.text) for line, _ in logs.search("")} == {(pid, f"I am {pid}") for pid in unwritten}
    assert logs.files[0].is_thinned == is_truncated


@pytest.fixture
def small_limits(monkeypatch) -> None:
    monkeypatch.setattr(output, "FIRST_BYTES", 1000)
    monkeypatch.setattr(output, "LAST_BYTES", 1000)
    monkeypatch.setattr(needed_lines, "CONTEXT_BYTES", 200)


@pytest.mark.usefixtures("small_limits")
@pytest.mark.parametrize("seed", range(20))
def test_long_log_keeps_each_needed_line_and_both_ends(tmp_path: Path, seed: int) -> None:
    draw = random.Random(seed)
    printed = [f"debug {number} " + "x" * draw.randrange(20) for number in range(3000)]
    needed = {*range(15), *range(len(printed) - 15, len(printed))}
    for number in draw.sample(range(10, 2990), 30):
        text = draw.choice(
            ["learned {}", "\x1b[1mlearned\x1b[0m {}\r", "learned   {}", "antithesis_assert {}", "panic: {}"]
        )
        printed[number] = text.format(number)
        needed.update(range(number - 4, number + 5) if "panic" in text else [number])
    kept = log_in(tmp_path, r"^learned (?P<instance>\d+)$")
    data = "".join(f"{line}\n" for line in printed).encode()
    while data:
        size = draw.choice([7, 100, 5000])
        kept.take(data[:size])
        data = data[size:]
    kept.close()
    [file] = Logs(tmp_path).files
    numbers = [int(line.text.split()[1]) for line in file.lines]
    assert numbers == sorted(set(numbers))
    assert needed <= set(numbers)
    assert len(numbers) < 500
    assert (file.is_thinned, file.is_truncated) == (True, False)


@pytest.mark.usefixtures("small_limits")
def test_too_many_needed_lines_are_reported_as_lost(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(output, "MIDDLE_BYTES", 5000)
    kept = log_in(tmp_path, "learned")
    for number in range(5000):
        kept.take(b"learned %d\n" % number, pid=1 + number % 2)
    kept.close()
    logs = Logs(tmp_path)
    assert logs.unreadable("learned") == 1
    assert sum(len(part.text()) for part in logs.files[0].parts) < 9000
    assert all(line.pid == 1 + int(line.text.split()[1]) % 2 for line in logs.lines)


def test_load_start_marker_is_logged_but_excluded_from_the_last_output(tmp_path: Path) -> None:
    now_ns = 5_000_000_000
    kept = OutputLog(tmp_path / "n1.log", {}, started_ns=0, now_ns=lambda: now_ns)
    kept.take(b"starting\n")
    now_ns = 12_000_000_000
    kept.take(b"ready\n")
    now_ns = 12_250_000_000  # the log learns of the start a quarter of a second late
    kept.started_ns = 12_000_100_000
    kept.close()
    assert (tmp_path / "n1.log").read_text().splitlines() == [
        "   -7.000 starting",
        "    0.000 ready",
        "    0.000 -- here the load begins --",
    ]
    assert last_lines(tmp_path / "n1.log", 2) == ["starting", "ready"]


@pytest.mark.parametrize("processor_share", [1, 0.1, 0.01])
@pytest.mark.parametrize(("idle_s", "is_refused"), [(0, True), (0.06, False)], ids=["endless", "below the limit"])
def test_limit_on_output_does_not_depend_on_the_machines_load(
    tmp_path, monkeypatch, processor_share, idle_s, is_refused
):
    clock = SimpleNamespace(wall_s=0.0, processor_s=0.0)

    def handle(*_):
        clock.processor_s += 0.02
        clock.wall_s += 0.02 / processor_share

    monkeypatch.setattr(OutputLog, "take", handle)
    monkeypatch.setattr(
        output, "time", SimpleNamespace(monotonic=lambda: clock.wall_s, thread_time=lambda: clock.processor_s)
    )
    write, kept = opened(tmp_path / "n1.log")
    refusals = []
    kept.on_excess = lambda: refusals.append(clock.wall_s)
    for _ in range(1000):
        clock.wall_s += idle_s
        kept.take(b"\n" * 1000)
    os.close(write)
    kept.close()
    assert len(refusals) == is_refused
