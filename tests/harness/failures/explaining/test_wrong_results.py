"""A wrong result leads to the node that sent it, and to what that node did with the blamed value."""

import json
from types import SimpleNamespace

import pytest

import harness
from harness.checkers.recording import Op
from harness.failures.explaining.replies import has_sent_result, reply_to
from harness.failures.explaining.subject import Reply
from harness.programs.servers.specifications.checking.discrepancy import discrepancy
from harness.programs.virtual.stacks.tools import PY_SPY
from tests.harness.failures.explaining import redirecting
from tests.harness.failures.explaining.recording import record
from tests.harness.failures.explaining.test_dependence import MS, message, scene_of

SHAPES = {
    "list": list,
    "joined": ",".join,
    "concatenated": "".join,
    "nested": lambda values: {"size": len(values), "page": {"items": values}},
    "records": lambda values: [{"offset": at, "text": value} for at, value in enumerate(values)],
}


@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
@pytest.mark.parametrize(
    ("returned", "clause"),
    [
        ("v1 v2 v3 v2", "has 'v2' twice"),
        ("v1 v3", "lacks 'v2'"),
        ("v1", "lacks 'v2'"),
        ("v1 v2 v3 v9", "should not have 'v9'"),
        ("v2 v1 v3", "has 'v2' before 'v1'"),
    ],
)
def test_difference_is_named(shape, returned, clause):
    named = discrepancy(shape(returned.split()), shape(["v1", "v2", "v3"]), optional={"v3"})
    assert named.removesuffix(" in 'items' in 'page'") == clause


@pytest.mark.parametrize(
    ("other_key", "node"),
    [pytest.param("k2", "n2", id="the other reply is for another key"), pytest.param("k1", None, id="both fit")],
)
def test_reply_is_known_only_if_no_other_node_can_have_sent_it(other_key, node):
    get = Op("get()", "k1", {"key": "k1"}, [], "ok", "n1", 100 * MS, 110 * MS, None, 1, 1)
    messages = [
        message(100, "clients", "n1", connection=1, key="k1"),
        message(101, "n1", "clients", connection=1, go="n2"),
        message(103, "clients", "n2", connection=2, key="k1"),
        message(104, "clients", "n3", connection=3, key=other_key),
        message(108.8, "n2", "clients", connection=2, ok=[]),
        message(108.9, "n3", "clients", connection=3, ok=[]),
    ]
    other = Op("get()", other_key, {"key": other_key}, [], "ok", "n3", 104 * MS, 110 * MS, None, 2, 1)
    reply = reply_to(scene_of(messages, history=[get, other], given_up_ns=lambda op: op.end_ns), get)
    assert (reply and reply.node) == node


@pytest.mark.parametrize(("fields", "is_sent"), [({"ok": []}, True), ({"error": "no leader", "code": 0}, False)])
def test_client_is_cleared_only_by_a_reply_that_holds_the_result(fields, is_sent):
    get = Op("get()", "k1", {"key": "k1"}, [], "ok", "n1", 100 * MS, 110 * MS, None, 1, 1)
    replies = {(1, 1): Reply(message(109, "n1", "clients", **fields), "n1")}
    assert has_sent_result(SimpleNamespace(answer=get, replies=replies)) == is_sent


def explained(folder, flaw):
    adds = [{"operation": "add", "arguments": {"item": f"item-{number}"}} for number in range(1, 12)]
    plan = {"calls": [*adds, {"operation": "show", "arguments": {}}], "faults": [], "final_power_cut": False}
    (folder / "plan.json").write_text(json.dumps(plan))
    failed = record(redirecting.__file__, folder / "store", plan=folder / "plan.json", settings=[f"flaw={flaw}"])
    return harness.explain(failed.directory)


def senders(explanation):
    return [event.stack[0].function for event in explanation.events if "in reply to" in event.text and event.stack]


@pytest.mark.slow
def test_repeated_value_leads_to_its_instances_and_the_snapshot_between_them(tmp_path):
    explanation = explained(tmp_path, "repeat")
    assert "has 'item-2' twice" in explanation.headline
    assert "n2 answered that show, although the client was made for n1" in explanation.headline
    assert "item-2 was in the instances 2 " in explanation.summary[0]
    wanted = ["slot 2 holds item-2", "renamed state.new to state", "wrote a checkpoint", "slot 3 holds item-2"]
    assert [text for event in explanation.events for text in wanted if text in event.text] == wanted
    assert {event.node for event in explanation.events if event.lane == "client"} == {"n2"}


@pytest.mark.slow
@pytest.mark.skipif(not PY_SPY.find(), reason="needs py-spy")
def test_lost_value_leads_to_the_stacks_of_both_replies(tmp_path):
    explanation = explained(tmp_path, "drop")
    assert "lacks 'item-2'" in explanation.headline
    assert senders(explanation) == ["acknowledge", "send_items"]


@pytest.mark.slow
@pytest.mark.skipif(not PY_SPY.find(), reason="needs py-spy")
def test_lines_of_a_repeated_value_have_the_stacks_that_printed_them(tmp_path):
    events = [event for event in explained(tmp_path, "repeat").events if "holds item-2" in event.text]
    assert [event.stack[0].function for event in events] == ["apply", "apply"]
    assert events[0].stack[1].line < events[1].stack[1].line


@pytest.mark.slow
def test_result_that_no_single_mistake_explains_is_followed_by_a_value_that_it_lacks(tmp_path):
    explanation = explained(tmp_path, "scatter")
    assert explanation.headline.startswith("Wrong result")
    assert explanation.summary[0].startswith("n2 answered the call with item-2 ")
