"""Reports of etcd's robustness tests: what a request does to each key."""

import json
from pathlib import Path
from typing import Any

import pytest

from harness.foreign.histories.files import check_file
from harness.foreign.histories.reader import read_history
from harness.record.results import Verdict

Report = list[dict[str, Any]]


def put_step(key: str, value: str, lease: int = 0) -> dict[str, Any]:
    return {"Type": "put-operation", "Put": {"Key": key, "Value": {"Value": value}, "LeaseID": lease}}


def held(key: str, value: str | None, revision: int = 0) -> list[dict[str, Any]]:
    return [] if value is None else [{"Key": key, "Value": {"Value": value}, "ModRevision": revision, "Version": 1}]


def row(at: int, asked: dict[str, Any], answer: dict[str, Any], client: int = 0) -> dict[str, Any]:
    return {"ClientId": client, "Input": asked, "Call": 10 * at, "Output": answer, "Return": 10 * at + 5}


def txn(at: int, *steps: dict[str, Any], revision: int = 0) -> dict[str, Any]:
    answer = {"Txn": {"Failure": False, "Results": [{"Deleted": 0} for _ in steps]}, "Revision": revision}
    return row(at, {"Type": "txn", "Txn": {"Conditions": None, "OperationsOnSuccess": steps}}, answer)


def get(at: int, key: str, value: str | None, revision: int = 0) -> dict[str, Any]:
    answer = {"Range": {"KVs": held(key, value, revision), "Count": 1}}
    return row(at, {"Type": "range", "Range": {"Start": key, "End": "", "Revision": 0}}, answer, client=1)


def conditional(at: int, revision: int, value: str, found: str | None, *, failed: bool) -> dict[str, Any]:
    """As Kubernetes writes: put if the key is still at this revision, else read it."""
    asked = {
        "Conditions": [{"Key": "a", "ExpectedRevision": revision}],
        "OperationsOnSuccess": [put_step("a", value)],
        "OperationsOnFailure": [{"Type": "range-operation", "Range": {"Start": "a"}}],
    }
    results = [{"KVs": held("a", found, 1)} if failed else {"Deleted": 0}]
    answer = {"Txn": {"Failure": failed, "Results": results}, "Revision": at}
    return row(at, {"Type": "txn", "Txn": asked}, answer)


def judged(path: Path, report: Report) -> Verdict:
    (path / "client-1").mkdir(exist_ok=True)
    (path / "client-1" / "operations.json").write_text("\n".join(map(json.dumps, report)))
    (path / "client-1" / "watch.json").write_text("{}")
    return check_file(path).verdict


@pytest.mark.parametrize(
    ("report", "right", "wrong"),
    [
        pytest.param([txn(1, put_step("a", "1")), txn(2, put_step("a", "2"))], "2", "1", id="puts"),
        pytest.param([txn(1, put_step("a", "1"), put_step("b", "2"))], "1", "2", id="a transaction on two keys"),
        pytest.param(
            [txn(1, put_step("a", "1"), revision=1), conditional(2, 1, "2", None, failed=False)],
            "2",
            "1",
            id="it was there",
        ),
        pytest.param(
            [txn(1, put_step("a", "1"), revision=1), conditional(2, 0, "2", "1", failed=True)],
            "1",
            "2",
            id="it was not",
        ),
    ],
)
def test_requests_are_translated_to_single_key_operations(
    tmp_path: Path, report: Report, right: str, wrong: str
) -> None:
    assert judged(tmp_path, [*report, get(9, "a", right)]) is Verdict.PASS
    assert judged(tmp_path, [*report, get(9, "a", wrong)]) is Verdict.FAIL


def test_revoking_a_lease_is_translated_to_possible_deletes_of_its_keys(tmp_path: Path) -> None:
    revoked = row(2, {"Type": "leaseRevoke", "LeaseRevoke": {"LeaseID": 7}}, {"LeaseRevoke": {}})
    for end in (None, "1"):
        assert judged(tmp_path, [txn(1, put_step("a", "1", 7)), revoked, get(3, "a", end)]) is Verdict.PASS
    assert judged(tmp_path, [txn(1, put_step("a", "1")), revoked, get(3, "a", None)]) is Verdict.FAIL


def test_indeterminate_conditional_transaction_is_a_possible_write_to_each_of_its_keys(tmp_path: Path) -> None:
    asked = {
        "Conditions": [{"Key": "c", "ExpectedRevision": 1}],
        "OperationsOnSuccess": [put_step("a", "1"), put_step("b", "2")],
    }
    lost = row(1, {"Type": "txn", "Txn": asked}, {"Error": "context deadline exceeded"})
    assert judged(tmp_path, [lost, get(2, "a", "1"), get(3, "b", None)]) is Verdict.PASS
    assert judged(tmp_path, [lost, get(2, "a", "1"), get(3, "a", None)]) is Verdict.FAIL


def test_requests_without_a_single_key_are_skipped(tmp_path: Path) -> None:
    several = row(
        1, {"Type": "range", "Range": {"Start": "a", "End": "b"}}, {"Range": {"KVs": held("a", "5"), "Count": 1}}
    )
    (tmp_path / "operations.json").write_text(json.dumps([several, get(2, "a", None)]))
    history = read_history(tmp_path / "operations.json")
    assert len(history.ops) == 1
    assert [note.split()[0] for note in history.notes] == ["1"]
