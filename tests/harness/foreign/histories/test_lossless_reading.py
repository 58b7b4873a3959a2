"""The same operations give the same verdict as CSV and as JSON Lines, and that verdict is the right one."""

import csv
import json
import random
from pathlib import Path

import pytest

from harness.foreign.histories.files import check_file
from harness.record.results import Verdict

LOOKALIKES = [
    [1877654321098765313, 1877654321098765314, 1877654321098765315],
    [2**64, 2**64 + 1, -(2**63) - 1],
    [10**40, 10**40 + 1, 7],
    ["01", "1", "001"],
    ["1", "1.0", "1.00"],
    ["1.1", "1.10", "+1.1"],
    ["1e3", "1000", "1e+3"],
    ["0", "-0", "0.0"],
    ["true", "True", "1"],
    ["NaN", "-", "n/a"],
    ["1e+999", "2e+999", "inf"],
    ["0.12345678901234567891", "0.12345678901234567892", "0.1"],
    ["x²", "x2", "ｘ2"],
    [0.1, 0.30000000000000004, 0.3],
]
"""Each list has different values that a careless conversion makes equal."""
EPOCH_NS = 1_700_000_000_123_455_990


class Seconds(str):
    """A time with nine decimals, which JSON has as a number."""


def timestamp(tick, in_seconds):
    seconds, nanoseconds = divmod(EPOCH_NS + tick, 10**9)
    return Seconds(f"{seconds}.{nanoseconds:09}") if in_seconds else EPOCH_NS + tick


def sequential_operations(chance, keys, values):
    """Returns legal (function, key, value), which begin with an empty read and end with a read of each key."""
    first, *others = keys
    writes = [("write", key, value) for key in keys for value in values]
    chance.shuffle(writes)
    final = {key: value for _, key, value in writes}
    return [("read", first, None), *writes, *(("read", key, final[key]) for key in (*others, first))]


def as_records(operations, clients, *, as_events, in_seconds):
    records = []
    for number, (function, key, value) in enumerate(operations):
        start, end = timestamp(2 * number, in_seconds), timestamp(2 * number + 1, in_seconds)
        common = {"process": clients[number % len(clients)], "f": function, "key": key}
        argument, result = (value, None) if function == "write" else (None, value)
        if as_events:
            records.append({"type": "invoke", **common, "value": argument, "time": start})
            records.append({"type": "ok", **common, "value": value, "time": end})
        else:
            records.append({**common, "value": argument, "result": result, "start": start, "end": end})
    return records


def write_csv(path, records):
    with path.open("w", newline="", encoding="utf-8") as file:
        writer = csv.DictWriter(file, records[0], lineterminator="\n")
        writer.writeheader()
        writer.writerows(records)
    return path


def write_json_lines(path, records):
    def member(name, value):
        return f'"{name}": {value if isinstance(value, Seconds) else json.dumps(value)}'

    lines = (", ".join(member(name, value) for name, value in record.items()) for record in records)
    path.write_text("".join(f"{{{line}}}\n" for line in lines))
    return path


@pytest.mark.parametrize("seed", range(4 * len(LOOKALIKES)))
def test_csv_and_json_lines_give_the_right_verdict(tmp_path: Path, seed: int) -> None:
    chance = random.Random(seed)
    values = LOOKALIKES[seed % len(LOOKALIKES)]
    keys = LOOKALIKES[(seed + seed // len(LOOKALIKES)) % len(LOOKALIKES)]
    clients = chance.choice([[0, 1], ["01", "1"], ["alice", "bob"]])
    layout = {"as_events": chance.random() < 0.5, "in_seconds": chance.random() < 0.5}
    legal = sequential_operations(chance, keys, values)
    *earlier, (_, key, newest) = legal
    overwritten = chance.choice([value for value in values if value != newest])

    for operations, expected in (
        (legal, Verdict.PASS),
        ([*earlier, ("read", key, overwritten)], Verdict.FAIL),
        ([*earlier, ("read", key, None)], Verdict.FAIL),
    ):
        records = as_records(operations, clients, **layout)
        table = check_file(write_csv(tmp_path / "history.csv", records))
        lines = check_file(write_json_lines(tmp_path / "history.jsonl", records))
        assert (table.verdict, lines.verdict) == (expected, expected), records


@pytest.mark.parametrize(
    ("last_read", "expected"), [("1.0", Verdict.PASS), ("2.0", Verdict.FAIL), ("NaN", Verdict.FAIL)]
)
def test_integers_match_the_floats_of_a_column_with_blanks(tmp_path: Path, last_read: str, expected: Verdict) -> None:
    (tmp_path / "pandas.csv").write_text(f"""\
client,op,key,value,expected,new,result,start,end
0,read,x,,,,NaN,1,2
0,write,x,1,,,,3,4
0,write,x,2,,,,5,6
0,cas,x,,2.0,1.0,true,7,8
1,read,x,,,,{last_read},9,10
""")
    assert check_file(tmp_path / "pandas.csv").verdict is expected
