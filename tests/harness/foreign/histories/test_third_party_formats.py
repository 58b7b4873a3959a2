"""The notations of custom harnesses, Maelstrom, Elle and Porcupine, each with a correct and a wrong history."""

from pathlib import Path

import pytest

from harness.foreign.histories.events import FormatError
from harness.foreign.histories.files import check_file
from harness.foreign.histories.reader import read_history
from harness.record.results import Verdict

NOTATIONS = {
    "answers called ret, beside start and end": """\
[{"f": "write", "args": 1, "ret": null, "start": 0, "end": 1}, {"f": "cas", "args": [1, 2], "ret": true, "start": 2, "end": 3},
 {"f": "cas", "args": [1, 3], "ret": false, "start": 4, "end": 5},
 {"f": "read", "args": null, "ret": @, "start": 6, "end": 7}]""",
    "answers called return, beside a duration": """\
{"op": "write", "value": 2, "return": "ok", "start_ms": 1, "duration_ms": 1}
{"op": "read", "return": @, "start_ms": 3, "duration_ms": 1}""",
    "answers in a column of a long name": """\
thread_id,operation,key,value,returned_value,start_time,end_time,status
1,PUT,k,2,,2024-01-01 10:00:00.1,2024-01-01 10:00:00.2,SUCCESS
2,GET,k,,@,2024-01-01 10:00:00.3,2024-01-01 10:00:00.4,SUCCESS
2,GET,other,,,2024-01-01 10:00:00.5,2024-01-01 10:00:00.6,NOT_FOUND""",
    "p and t": """\
{"p": 3, "type": "invoke", "f": "write", "key": "k", "value": 4, "t": 1}
{"p": 4, "type": "invoke", "f": "cas", "key": "k", "value": [4, 2], "t": 2}
{"p": 3, "type": "ok", "f": "write", "key": "k", "value": 4, "t": 3, "node": 2}
{"p": 4, "type": "ok", "f": "cas", "key": "k", "value": [4, 2], "t": 4, "node": 2}
{"p": 3, "type": "invoke", "f": "read", "key": "k", "value": null, "t": 5}
{"p": 3, "type": "ok", "f": "read", "key": "k", "value": @, "t": 6, "node": 1}""",
    "events as enumerations of Rust": """\
{"Invoke": {"client": 0, "op": {"Put": {"key": "x", "value": 2}}, "time": 1}}
{"Return": {"client": 0, "result": "Ok", "time": 2}}
{"Invoke": {"client": 1, "op": {"Get": {"key": "x"}}, "time": 3}}
{"Return": {"client": 1, "result": {"Value": @}, "time": 4}}""",
    "lines that Python printed": """\
{'process': 0, 'type': 'invoke', 'f': 'write', 'value': 2, 'time': 1.5}
{'process': 0, 'type': 'ok', 'f': 'write', 'value': 2, 'time': 2.5}
{'process': 1, 'type': 'invoke', 'f': 'read', 'value': None, 'time': 3.5}
{'process': 1, 'type': 'ok', 'f': 'read', 'value': @, 'time': 4.5}""",
    "a list that Python printed": """\
[{'op': 'write', 'value': 2, 'start': 1.5, 'end': 2.5},
 {'op': 'read', 'value': @, 'start': 3.5, 'end': 4.5}]""",
    "clients deep inside": """\
{"results": {"clients": [{"id": 0, "ops": [{"op": "write", "value": 2, "start": 1, "end": 2}]},
                         {"id": 1, "ops": [{"op": "read", "value": @, "start": 3, "end": 4}]}]}}""",
    "an end that never came": """\
[{"client": 0, "op": "write", "value": 2, "start": 1.0, "end": Infinity}, {"client": 1, "op": "write", "value": 3, "start": 1.0,
  "end": NaN}, {"client": 2, "op": "read", "value": @, "start": 3.0, "end": 4.0}]""",
    "a table in Markdown": """\
| client | op | value | start | end |
|--------|:--:|------:|---|---|
| 0 | write | 2 | 1 | 2 |
| 1 | read | @ | 3 | 4 |""",
    "functions by Porcupine's numbers": """\
[{"ClientId": 0, "Input": {"Op": 1, "Key": "x", "Value": "7"}, "Output": {"Value": ""}, "Call": 1, "Return": 2},
 {"ClientId": 0, "Input": {"Op": 1, "Key": "x", "Value": ""}, "Output": {"Value": ""}, "Call": 3, "Return": 4},
 {"ClientId": 1, "Input": {"Op": 2, "Key": "x", "Value": "2"}, "Output": {"Value": ""}, "Call": 5, "Return": 6},
 {"ClientId": 0, "Input": {"Op": 0, "Key": "x", "Value": ""}, "Output": {"Value": "@"}, "Call": 7, "Return": 8}]""",
    "a key and a value in a map of EDN": """\
[{:type :invoke, :f :write, :process 0, :value {:key "x", :value 2}} {:type :ok, :f :write, :process 0, :value {}}
 {:type :invoke, :f :write, :process 0, :value {:key "y", :value 5}} {:type :ok, :f :write, :process 0, :value {}}
 {:type :invoke, :f :read, :process 1, :value {:key "x"}} {:type :ok, :f :read, :process 1, :value {:value @}}]""",
    "polls that answer a map of logs": """\
{"client": 0, "op": "send", "value": ["k", 2], "result": 0, "start": 1, "end": 2}
{"client": 1, "op": "poll", "result": {"k": [[0, @]]}, "start": 3, "end": 4}""",
    "events without a client that overlap": """\
{:type :invoke :f :read :value nil}
{:type :invoke :f :write :value 2}
{:type :ok :f :write :value 2}
{:type :ok :f :read :value @}""",
}


def put(path: Path, text: str) -> Path:
    path.write_text(text)
    return path


@pytest.mark.parametrize("notation", NOTATIONS)
def test_each_third_party_notation_passes_a_correct_result_and_fails_a_wrong_one(tmp_path: Path, notation: str) -> None:
    for found, expected in ((2, Verdict.PASS), (9, Verdict.FAIL)):
        result = check_file(put(tmp_path / "history", NOTATIONS[notation].replace("@", str(found))))
        assert result.verdict is expected, result.summary


def test_field_present_on_only_some_lines_is_not_part_of_the_value(tmp_path: Path) -> None:
    """Maelstrom marks its last reads."""
    text = """\
{:type :invoke, :f :add, :value 1, :process 0}
{:type :ok, :f :add, :value 1, :process 0}
{:type :invoke, :f :read, :final? true, :value nil, :process 0}
{:type :ok, :f :read, :final? true, :value [1], :process 0}
"""
    assert [op.f for op in read_history(put(tmp_path / "h.edn", text)).ops] == ["add", "read"]
    keyed = text.replace(":final? true", ":key 5")
    assert [op.key for op in read_history(put(tmp_path / "h.edn", keyed)).ops] == [None, 5]


def test_late_broadcast_delivery_passes_but_a_lost_one_fails(tmp_path: Path) -> None:
    text = "".join(
        f"{client}\t:{type_}\t:{f}\t{value}\n"
        for client, f, asked, told in ((0, "broadcast", 1, 1), (1, "read", "nil", "[]"), (1, "read", "nil", "@"))
        for type_, value in (("invoke", asked), ("ok", told))
    )
    assert check_file(put(tmp_path / "history.txt", text.replace("@", "[1]"))).verdict is Verdict.PASS
    assert check_file(put(tmp_path / "history.txt", text.replace("@", "[]"))).verdict is Verdict.FAIL


def test_strings_with_spaces_in_a_log_are_read(tmp_path: Path) -> None:
    text = '0\t:invoke\t:write\t"a b"\n0\t:ok\t:write\t"a b"\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\t"a %s"\n'
    assert check_file(put(tmp_path / "history.txt", text % "b")).verdict is Verdict.PASS
    assert check_file(put(tmp_path / "history.txt", text % "c")).verdict is Verdict.FAIL


def test_echo_check_extracts_the_echoed_text_from_a_full_reply_body(tmp_path: Path) -> None:
    asked, answered = '"a b"', '{:type "echo_ok" :echo "%s"}'
    text = f"0\t:invoke\t:echo\t{asked}\n0\t:ok\t:echo\t{answered}\n"
    assert check_file(put(tmp_path / "h.edn", text % "a b")).verdict is Verdict.PASS
    assert check_file(put(tmp_path / "h.edn", text % "a")).verdict is Verdict.FAIL


def test_transactions_without_invocations_are_checked(tmp_path: Path) -> None:
    """As in the examples of Elle: any order in time may be the right one."""
    text = "[{:type :ok, :value [[:r :x [1]]]} {:type :ok, :value [[:append :x 1]]} {:type :ok, :value [[:r :x nil]]}]"
    result = check_file(put(tmp_path / "h.edn", text))
    assert result.verdict is Verdict.PASS
    assert "concurrent" in result.stats["notes"][0]
    cyclic = "[{:type :ok, :value [[:append :x 1] [:r :y [1]]]} {:type :ok, :value [[:append :y 1] [:r :x [1]]]}]"
    assert check_file(put(tmp_path / "h.edn", cyclic)).verdict is Verdict.FAIL


def test_history_of_balance_reads_is_inferred_as_a_bank(tmp_path: Path) -> None:
    text = "0\t:invoke\t:read\tnil\n0\t:ok\t:read\t{0 10, 1 -5}\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\t{0 %s, 1 0}\n"
    result = check_file(put(tmp_path / "history.txt", text % 5))
    assert result.verdict is Verdict.PASS
    assert "if no balance may be negative, it is illegal" in result.stats["other_models"][0]
    assert check_file(put(tmp_path / "history.txt", text % 6)).verdict is Verdict.FAIL


def test_queue_drained_by_single_dequeues_is_checked(tmp_path: Path) -> None:
    """As Jepsen's client of RabbitMQ tells it."""
    told = (("enqueue", 1, 1), ("dequeue", "nil", 1), ("drain", "nil", ":exhausted"))
    text = "".join(f"0\t:invoke\t:{f}\t{asked}\n0\t:ok\t:{f}\t{answer}\n" for f, asked, answer in told)
    assert check_file(put(tmp_path / "history.txt", text)).verdict is Verdict.PASS


@pytest.mark.parametrize(
    ("text", "what"),
    [
        ("{:valid? false, :workload {:valid? false}}", "results of a test .*history.edn"),
        (
            '{"type": "invoke", "process": 0, "f": "write", "value": 1}\n{"process": 0, "f": "write", "value": 1}\n',
            "line 2: unknown type ''",
        ),
        ("op,value,zyx,start,end\nput,1,,1,2\nget,,1,3,4\n", "(?s)line 3: .*--fields result=zyx"),
        ("- type: invoke\n  process: 0\n  f: read\n", "YAML.* python3"),
        ("---\nhistory:\n  - {op: write, value: 1, start: 1, end: 2}\n", "this is YAML"),
        ("<!doctype html>\n<script>render({})</script>\n", "operations.json"),
        ("{'op': 'write', 'value': <object at 0x7f>, 'start': 1, 'end': 2}\n", "line 1: .* json.dumps"),
    ],
)
def test_uncheckable_history_is_refused_with_advice(tmp_path: Path, text: str, what: str) -> None:
    with pytest.raises(FormatError, match=what):
        read_history(put(tmp_path / "h.csv", text))


def test_register_history_whose_reads_return_sets_is_refused_as_ambiguous(tmp_path: Path) -> None:
    text = "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\t#{1}\n"
    path = put(tmp_path / "history.txt", text)
    with pytest.raises(ValueError, match="--names write=add"):
        check_file(path)
    assert check_file(path, names={"write": "add"}).verdict is Verdict.PASS


def test_unused_event_fields_get_a_note(tmp_path: Path) -> None:
    text = '{"type": "invoke", "process": 0, "f": "read", "region": "eu"}\n'
    assert read_history(put(tmp_path / "h.jsonl", text)).notes[0].startswith("not used: region")
