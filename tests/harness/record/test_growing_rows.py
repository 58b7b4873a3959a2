"""A file of rows that is read again and again while it changes gives what a single reading gives."""

import random
from contextlib import closing

from harness.host.run_cache import caching_for_run
from harness.record.rows import FaultEvent, RowWriter, read_growing_rows, read_rows


def test_reading_again_gives_the_same_as_reading_once(tmp_path):
    path = tmp_path / "nemesis.rows"
    with closing(RowWriter(path)) as writer:
        for number in range(8):
            writer.write([FaultEvent(number, "note", -1, "exit", ("n1",), {"code": number})] * (1 + number % 2))
    whole = path.read_bytes()
    for seed in range(30):
        rng = random.Random(seed)
        with caching_for_run():
            for size in [*sorted(rng.choices(range(len(whole)), k=5)), len(whole), len(whole) // 2]:
                content = bytearray(whole[:size])
                if content and rng.random() < 0.2:
                    content[rng.randrange(size)] ^= 1
                path.write_bytes(content)
                assert read_growing_rows(path, FaultEvent) == read_rows(path, FaultEvent), seed
