"""Tracebacks as this Python prints them, with exception groups and chains."""

import asyncio
import traceback

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from harness.failures.findings import python_tracebacks, uncaught_errors
from harness.failures.findings.error_lines import error_at
from harness.failures.findings.symptoms import is_same
from tests.harness.failures.findings.test_real_crashes import checked


class LogDamaged(Exception):
    pass


async def apply_entry():
    return {}["n2"]


async def send_snapshot():
    return {}["n2"]


async def lose_peer():
    raise ConnectionResetError("reset by peer")


async def load_log():
    try:
        await apply_entry()
    except KeyError as error:
        raise LogDamaged("at offset 7") from error


async def refuse_log():
    raise LogDamaged("at offset 7")


async def together(*coroutines):
    async with asyncio.TaskGroup() as group:
        for coroutine in coroutines:
            group.create_task(coroutine)


def printed(*coroutines):
    try:
        asyncio.run(together(*coroutines))
    except ExceptionGroup as group:
        return "".join(traceback.format_exception(group)).rstrip("\n")


def symptom(*coroutines):
    return checked(printed(*coroutines), 1)[1]


def test_two_bugs_in_a_task_group_are_two_findings():
    one = symptom(apply_entry())
    assert (one.message, one.place) == ("KeyError: '*'", "apply_entry")
    assert not is_same(one, symptom(send_snapshot()))


def test_bug_is_the_same_beside_other_members_and_in_a_nested_group():
    alone = symptom(apply_entry())
    assert symptom(lose_peer(), apply_entry(), lose_peer()) == alone
    assert symptom(together(together(apply_entry()), lose_peer())) == alone


def test_member_is_followed_to_its_cause():
    found = symptom(load_log())
    assert found.message.endswith("LogDamaged: at offset *, caused by KeyError: '*'")
    assert found.place == "apply_entry"


def test_member_of_any_type_is_the_reason():
    violation, found = checked(printed(refuse_log()), 1)
    assert "LogDamaged: at offset 7`" in violation.sentence
    assert found.place == "refuse_log"


@pytest.mark.parametrize(("member", "is_harmless"), [(apply_entry, False), (refuse_log, False), (lose_peer, True)])
def test_group_that_ends_a_task_is_a_lost_connection_only_if_all_members_are(member, is_harmless):
    lines = ["Task exception was never retrieved", "future: <Task>", *printed(lose_peer(), member()).split("\n")]
    error = uncaught_errors.marked_at(lines, 0)
    assert bool(error.lost_connection) is is_harmless
    assert lines[error.position].endswith(error.text)


def test_logged_group_is_a_warning_about_its_member():
    assert error_at(printed(apply_entry()).split("\n"), 0).message == "KeyError: '*' (in apply_entry)"


LINES = printed(together(load_log()), lose_peer()).split("\n")


@pytest.mark.slow
@settings(max_examples=40, derandomize=True, deadline=None)
@given(st.lists(st.sampled_from(LINES), min_size=1, max_size=25))
def test_lines_in_any_order_can_be_read(lines):
    for position in range(len(lines)):
        assert 0 <= python_tracebacks.culprit_around(lines, position) < len(lines)
        raised = python_tracebacks.raised_at(lines, position)
        assert raised is None or lines[raised.root_cause.position].endswith(raised.root_cause.text)
