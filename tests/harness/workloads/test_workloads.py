"""Every bundled workload on a correct system."""

import random
from pathlib import Path

import pytest

from harness.errors import UserError
from harness.workloads.catalogue import WORKLOADS, find_workload
from harness.workloads.workload import METHODS, Request, Workload, ask
from tests.harness.workloads.memory_system import MemorySystem


@pytest.mark.parametrize("name", WORKLOADS)
def test_workload_calls_only_the_methods_it_declares(name: str) -> None:
    workload = WORKLOADS[name](random.Random(1).random, "a", 1)
    system = MemorySystem()
    assert all(callable(getattr(system, method.replace("-", "_"))) for method in WORKLOADS[name].needs)
    asked = set()
    for _ in range(300):
        request = workload.next(0)
        assert request is not None
        if workload.model == "lease":
            system.holder[request.key] = request.f != "acquire"  # an abandoned lease has expired
        workload.answered(0, request, ask(system, request))
        asked.add(request.f)
    system.holder.clear()
    for request in workload.last(0)[:20]:
        ask(system, request)
        asked.add(request.f)
    assert asked == set(WORKLOADS[name].needs) <= set(METHODS)


def test_every_written_value_is_unique() -> None:
    draw = random.Random(2).random
    values = [
        request.arguments[0]
        for writer in "ab"
        for workload in [WORKLOADS["plain-register"](draw, writer)]
        for request in (workload.next(0) for _ in range(200))
        if request is not None and request.f == "write"
    ]
    assert len(values) == len(set(values)) > 100


def test_request_value_matches_the_history_format() -> None:
    assert Request("read", "k").value is None
    assert Request("write", "k", (1,)).value == 1
    assert Request("cas", "k", (1, 2)).value == [1, 2]
    assert Request("members", "k", recorded="read").function == "read"


OWN = """
from harness.workloads.workload import Request, Workload

class Votes(Workload):
    name = "votes"
    needs = ("add",)
    model = "set"

    def next(self, client):
        return Request("add", "votes", (self.unique(),))
"""


def test_workload_is_loaded_from_a_user_file(tmp_path: Path) -> None:
    file = tmp_path / "votes.py"
    file.write_text(OWN)
    for name in (str(file), f"{file}:Votes"):
        found = find_workload(name)
        assert issubclass(found, Workload)
        assert found(random.random, "x").next(0) == Request("add", "votes", ("x0001",))


@pytest.mark.parametrize(
    ("text", "name", "told"),
    [
        (OWN, "votes.py:Vote", "has no class 'Vote'; did you mean Votes?"),
        (OWN, "votes.py:Request", "is not a workload"),
        ("x = 1", "votes.py", "no class that is a workload"),
        (OWN + OWN.replace("Votes", "More"), "votes.py", "several"),
        ("import os\nraise ValueError('no')", "votes.py", "votes.py, line 2 cannot be loaded: ValueError: no"),
        ("def :", "votes.py", "line 1 cannot be loaded: SyntaxError"),
        (OWN, "other.py", "No such file"),
        (OWN, "regster", "did you mean 'register'?"),
    ],
)
def test_unknown_workload_name_is_explained(
    text: str, name: str, told: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("votes.py").write_text(text)
    with pytest.raises(UserError) as error:
        find_workload(name)
    assert told in str(error.value)


def test_user_workload_can_have_its_own_settings() -> None:
    found = find_workload("append@serializable,keys=1,steps=1,writes=2")
    assert found.level == "serializable"
    workload = found(random.Random(1).random, "v")
    asked = [workload.next(0).arguments[0] for _ in range(100)]
    assert {len(steps) for steps in asked} == {1}
    written = [key for ((f, key, _),) in asked if f == "append"]
    assert written[:4] == ["list0.0", "list0.0", "list0.1", "list0.1"]


@pytest.mark.parametrize("name", ["append@keys=0", "append@key=3", "echo@keys=3"])
def test_unknown_setting_is_refused(name: str) -> None:
    with pytest.raises(UserError, match="setting"):
        find_workload(name)


def test_log_workload_moves_to_a_new_key_at_the_write_limit() -> None:
    workload = find_workload("log@keys=2,writes=3")(random.Random(1).random, "v")
    asked = [workload.next(0) for _ in range(200)]
    sent = [request.key for request in asked if request.f == "send"]
    assert sent.count("t0") == sent.count("t2") == 3
    assert {request.key for request in workload.last(0)} >= {request.key for request in asked}


def test_lock_workload_has_no_final_requests() -> None:
    workload = WORKLOADS["lock"](random.Random(1).random)
    workload.answered(0, Request("acquire", "lock"), None)
    assert workload.last(0) == []


def test_queue_is_drained_however_long_it_has_grown() -> None:
    workload = WORKLOADS["queue"](lambda: 0.0)
    enqueues = [workload.next(0) for _ in range(5000)]
    assert len(workload.last(0)) > len(enqueues)
