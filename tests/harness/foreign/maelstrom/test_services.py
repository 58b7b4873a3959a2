"""Maelstrom's services and topologies."""

from typing import Any

import pytest

from harness.foreign.maelstrom.services import MISSING, PRECONDITION, Services
from harness.foreign.maelstrom.setting import read_setting
from harness.foreign.maelstrom.topology import neighbours


def ask(services: Services, name: str, caller: str = "n0", **body: Any) -> dict[str, Any]:
    return services.ask(name, caller, {"msg_id": 1, **body})


@pytest.mark.parametrize("name", ["lin-kv", "seq-kv"])
def test_lin_kv_is_a_single_store(name: str) -> None:
    services = Services(1)
    assert ask(services, name, type="read", key="x")["code"] == MISSING
    assert ask(services, name, type="cas", key="x", **{"from": 0, "to": 1})["code"] == MISSING
    assert (
        ask(services, name, type="cas", key="x", create_if_not_exists=True, **{"from": 0, "to": 1})["type"] == "cas_ok"
    )
    assert ask(services, name, type="cas", key="x", **{"from": 5, "to": 2})["code"] == PRECONDITION
    assert ask(services, name, type="read", key="x") == {"type": "read_ok", "value": 1, "in_reply_to": 1}


def test_seq_kv_reads_are_sometimes_stale_but_never_go_backwards() -> None:
    services = Services(3)
    for value in range(100):
        ask(services, "seq-kv", "writer", type="write", key="x", value=value)
    seen = [ask(services, "seq-kv", "reader", type="read", key="x")["value"] for _ in range(30)]
    assert seen == sorted(seen)
    assert 100 - 32 <= seen[0] < 99
    ask(services, "seq-kv", "reader", type="write", key="mine", value=1)
    assert ask(services, "seq-kv", "reader", type="read", key="x")["value"] == 99, "whoever has written sees all"


def test_lww_kv_returns_stale_values_for_a_while() -> None:
    services = Services(1)
    ask(services, "lww-kv", type="write", key="x", value=1)
    answers = [ask(services, "lww-kv", type="read", key="x").get("value") for _ in range(200)]
    assert None in answers
    assert answers[-1] == 1


def test_timestamps_increase() -> None:
    services = Services(1)
    assert [ask(services, "lin-tso", type="ts")["ts"] for _ in range(3)] == [0, 1, 2]


def test_topologies_give_the_expected_neighbours() -> None:
    names = [f"n{number}" for number in range(5)]
    assert neighbours("grid", names)["n1"] == ["n0", "n2", "n4"]
    assert neighbours("line", names)["n4"] == ["n3"]
    assert neighbours("tree", names)["n1"] == ["n0", "n3", "n4"]
    assert neighbours("total", names)["n0"] == names[1:]


def test_maelstrom_setting_round_trips_through_command_line_arguments() -> None:
    words = ("broadcast", "topology=line", "latency=100", "./node.py", "latency=2")
    setting = read_setting(words)
    assert (setting.latency_ms, setting.command) == (100, ("./node.py", "latency=2"))
    assert setting.words() == words
