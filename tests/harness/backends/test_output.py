"""What a program prints is kept with its times, and cannot fill the disk."""

import os
from pathlib import Path
from types import SimpleNamespace

from harness.backends import output
from harness.backends.output import NodeOutput, OutputLog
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
    write, kept = opened(tmp_path / "n1.log")
    for number in range(5000):
        os.write(write, b"line %d\n" % number)
        kept.read()
    text = (tmp_path / "n1.log").read_text()
    assert len(text) < 6000
    assert "line 0\n" in text
    assert "left out here" in text
    assert last_lines(tmp_path / "n1.log", 1) == ["line 4999"]


def test_overlong_line_is_split(tmp_path: Path) -> None:
    write, kept = opened(tmp_path / "n1.log")
    for _ in range(4):
        os.write(write, b"x" * 30_000)
        kept.read()
    os.close(write)
    kept.read()
    kept.close()
    lengths = [line.count("x") for line in (tmp_path / "n1.log").read_text().splitlines()]
    assert len(lengths) > 1
    assert sum(lengths) == 120_000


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


def test_logs_of_a_growing_run_are_parsed_again_only_where_they_have_changed(tmp_path: Path) -> None:
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs/n1.1.log").write_text("1.000 applied 1\n")
    (tmp_path / "logs/n1.2.log").write_text("2.000 applied 2\n")
    earlier = Logs(tmp_path)
    assert len(earlier.search("applied")) == 2
    with (tmp_path / "logs/n1.2.log").open("a") as file:
        file.write("3.000 applied 3\n")
    later = Logs(tmp_path, earlier=earlier)
    assert [line.text for line, _ in later.search("applied")] == ["applied 1", "applied 2", "applied 3"]
    assert later.files[0] is earlier.files[0]
    assert Logs(tmp_path, offset_ns=5, earlier=later).lines[0].time_ns == 1_000_000_005
