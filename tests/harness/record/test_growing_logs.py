"""A log that is read again and again while it grows gives what a single reading gives, and no line is searched twice."""

import random
import re

import pytest

from harness.record import log_lines
from harness.record.line_authors import note_author
from harness.record.log_lines import LEFT_OUT, LOAD_BEGINS, NO_NEWLINE, Logs, reading_logs_once
from harness.record.pattern_search import first_match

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
