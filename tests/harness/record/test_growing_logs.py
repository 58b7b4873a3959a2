"""A log that is read again and again while it grows gives what a single reading gives, and no line is searched twice."""

import random
import re
import tracemalloc

import pytest

from harness.record import log_lines, log_parts
from harness.record.log_format import LEFT_OUT, LOAD_BEGINS, NO_NEWLINE
from harness.record.log_lines import Logs, reading_logs_once
from harness.record.pattern_search import first_match
from tests.harness.record.printed_by import note_author
from tests.processes import wait_until

PATTERN = re.compile(r"learned (?P<instance>\d+) (?P<value>\S+)")
TEXTS = (
    b"learned 1 a",
    b"learned 02 b learned 3 c",
    b"learned  4 d",
    b"\x1b[1mlearned 5 \xfc\r",
    b"something else",
    b"learned 6 e" + NO_NEWLINE.encode(),
)


@pytest.fixture
def log(tmp_path):
    (tmp_path / "logs").mkdir()
    return tmp_path / "logs" / "n1.1.log"


def everything_in(logs):
    steps = [(step.line, step.fields) for step in (*logs.steps(PATTERN), *logs.cut_steps(PATTERN))]
    return logs.lines, steps, [file.near_miss(PATTERN) for file in logs.files]


def generated_versions(rng):
    """Most have grown by some bytes, which may end within a line. In others, earlier lines have changed."""
    lines = [b"%12.6f %s\n" % (number / 10, rng.choice(TEXTS)) for number in range(20)]
    lines.insert(rng.randrange(20), b"    0.000000 %s\n" % LOAD_BEGINS.encode())
    if rng.random() < 0.2:
        lines.insert(rng.randrange(20), b"%s\n" % LEFT_OUT.encode())
    for count in sorted(rng.choices(range(len(lines) + 1), k=6)):
        if rng.random() < 0.15:
            lines[0] = b"    0.000000 %s\n" % rng.choice(TEXTS)
        content = b"".join(lines[:count])
        yield content[: len(content) - rng.choice((0, 0, 0, 1, 4))]


def test_reading_again_gives_the_same_as_reading_once(log, tmp_path):
    for position in range(0, 20, 3):
        note_author(log, position, pid=position + 1)
    for seed in range(40):
        rng = random.Random(seed)
        versions = [(content, rng.choice((0, 0, 0, 0, 5))) for content in generated_versions(rng)]

        def read_all(versions=versions):
            for content, offset_ns in versions:
                log.write_bytes(content)
                yield everything_in(Logs(tmp_path, offset_ns))

        with reading_logs_once():
            continued = list(read_all())
        assert continued == list(read_all()), seed


def test_authors_may_grow_with_the_log(log, tmp_path):
    with reading_logs_once(), log.open("w") as file:
        for number in range(5):
            note_author(log, number, pid=10 + number)
            print(f"{number:12.6f} learned {number} a", file=file, flush=True)
            assert [line.pid for line in Logs(tmp_path).lines] == list(range(10, 11 + number))


def test_each_line_is_searched_once(log, tmp_path, monkeypatch):
    searched = []

    def note_search(pattern, line):
        searched.append(line)
        return first_match(pattern, line)

    monkeypatch.setattr(log_lines, "first_match", note_search)
    with reading_logs_once(), log.open("w") as file:
        for number in range(5):
            print(f"{number:12.6f} learned {number} a", file=file, flush=True)
            assert len(Logs(tmp_path).steps(PATTERN)) == len(Logs(tmp_path).search(PATTERN)) == number + 1
    assert searched == [f"learned {number} a\n" for number in range(5)]


def test_old_log_is_read_again_only_if_it_changes(log, tmp_path, monkeypatch):
    readings = []

    def note_reading(*arguments):
        readings.append(arguments)
        return log_parts.read_parts(*arguments)

    def values():
        return [step.fields.value for step in Logs(tmp_path).steps(PATTERN)]

    def write(text):
        log.write_text(text)
        wait_until(lambda: log_lines._version_of(log), "the log is old")

    monkeypatch.setattr(log_lines, "read_parts", note_reading)
    with reading_logs_once():
        write("1.000000 learned 1 a\n")
        assert values() == values() == ["a"]
        assert len(readings) == 1
        write("1.000000 learned 1 b\n")
        assert values() == ["b"]


def test_small_parts_give_the_same_as_one(log, tmp_path, monkeypatch):
    for position in range(0, 20, 3):
        note_author(log, position, pid=position + 1)
    for seed in range(15):
        for content in generated_versions(random.Random(seed)):
            log.write_bytes(content)
            whole = everything_in(Logs(tmp_path))
            with monkeypatch.context() as patch:
                patch.setattr(log_parts, "PART_BYTES", 1 + 10 * seed)
                patch.setattr(log_parts, "PARSED_BYTES", 100)
                logs = Logs(tmp_path)
                assert everything_in(logs) == whole, seed
                lines = logs.files[0].lines
                assert lines[:] == list(lines)
                within = [line for line in logs.lines if -3 * 10**8 <= line.time_ns <= 9 * 10**8]
                assert logs.between(-3 * 10**8, 9 * 10**8) == within
                assert logs.last(3, {"n1"}, -3 * 10**8, 9 * 10**8) == within[-3:]


@pytest.fixture
def long_log(log, monkeypatch):
    """It has 400 parts, of which two stay parsed."""
    monkeypatch.setattr(log_parts, "PART_BYTES", 5_000)
    monkeypatch.setattr(log_parts, "PARSED_BYTES", 10_000)
    texts = [*["chatter " * 25] * 10_000, "learned 1 a"]
    log.write_text("".join(f"{number:12.6f} {text}\n" for number, text in enumerate(texts)))
    return log


def test_long_log_is_not_held_in_memory(long_log, tmp_path):
    tracemalloc.start()
    try:
        logs = Logs(tmp_path)
        assert len(logs.steps(PATTERN)) == 1
        assert sum(1 for _ in logs.unsorted()) == 10_001
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < long_log.stat().st_size / 3


def test_long_log_stays_readable_when_it_is_removed(long_log, tmp_path):
    logs = Logs(tmp_path)
    long_log.unlink()
    assert [step.fields.value for step in logs.steps(PATTERN)] == ["a"]


def test_near_misses_need_no_further_pass(log, tmp_path, monkeypatch):
    log.write_text("1.000000 learned 1 a\n2.000000 learned  2 b\n")
    logs = Logs(tmp_path)
    logs.steps(PATTERN)
    monkeypatch.delattr(log_parts.LogPart, "rows")
    assert logs.files[0].near_miss(PATTERN).text == "learned  2 b"
