"""The habits that the recorded activity shows. ``scripted_activity.py`` explains the scripts."""

import pytest

from harness.record.activity import Act
from tests.harness.programs.consensus.checkers.step_order.scripted_activity import (
    BUFFERED,
    FOR_OTHER_NODES,
    GROUP_COMMIT,
    PROMPT,
    QUEUED,
    SENDER_THREAD,
    Scripted,
    times,
)

WAKES = "2:vote, 2:wake, 2:wait"
ONLY_PRINTS = "2:vote, 2:wait"


def last_printer(script):
    run = Scripted(script)
    return run.printers().of[run.steps[-1].agent]


@pytest.mark.parametrize(
    ("script", "is_relayed"),
    [
        (PROMPT, False),
        (SENDER_THREAD, False),
        (QUEUED, True),
        ("vote, sleep", False),
        ("b1:receive, vote", True),
        ("vote, crash, receive, 2:vote", True),
        ("receive, 2:send, 2:vote", False),
        ("receive, 2:vote, 3:send, 3:vote", False),
        ("receive, 2:sync, 2:vote", False),
        ("2:sync, receive, 2:vote", True),
        (f"receive, {WAKES}, {times(2, ONLY_PRINTS)}", False),
        (f"receive, {WAKES}, {times(3, ONLY_PRINTS)}", True),
        (f"receive, {WAKES}, {times(3, '2:repeat, 2:wait')}", False),
        ("receive, 2:vote+vote, 2:wake, 2:wait, " + times(3, ONLY_PRINTS), True),
        ("receive, 2:vote, 2:wait, 2:wake", True),
        ("b1:send, c1:receive, send, vote by A, vote by B", True),
        ("b1:receive, send, vote by A, vote by B", False),
        ("b1:send, send, vote", False),
        ("vote by A, wake, wait, 2:vote by B", False),
        ("b1:vote by A, b1:wake, b1:wait, 2:vote by B", True),
        ("2:receive, vote by A, wake, wait, vote by B", True),
        (FOR_OTHER_NODES, True),
    ],
)
def test_lines_are_relayed_if_their_thread_only_prints_while_others_work(script, is_relayed):
    assert last_printer(script).is_relayed == is_relayed


@pytest.mark.parametrize(
    ("script", "is_elsewhere"),
    [
        (FOR_OTHER_NODES, True),
        (f"{FOR_OTHER_NODES}, crash, vote by B", True),
        (f"{FOR_OTHER_NODES}, b1:send", False),
        (f"{FOR_OTHER_NODES}, crash, wake, vote by B", False),
        ("n2:, send, n1:, vote by A, vote by B", False),
        ("n2:, send, n1:, receive, vote", False),
        ("receive, vote by A, vote by B", False),
    ],
)
def test_node_that_only_listens_prints_for_agents_on_other_nodes(script, is_elsewhere):
    assert last_printer(script).is_elsewhere == is_elsewhere


@pytest.mark.parametrize(("colleague", "is_relayed"), [(PROMPT, False), (QUEUED, True)])
def test_silent_agent_has_the_habit_of_the_others(colleague, is_relayed):
    printers = Scripted(f"n2:, {colleague}, n3:, {PROMPT}").printers()
    assert printers.is_relayed("n1") == is_relayed
    assert not printers.is_relayed("n3")


@pytest.mark.parametrize(
    ("script", "buffers"),
    [
        ("receive, vote", False),
        ("sync, vote", False),
        ("vote, send", False),
        ("receive, send, wait, rest, vote", True),
        ("receive, vote+text, send", True),
        ("send, vote by A, 2:send, 2:vote by B", False),
        (f"{BUFFERED}, {times(2, PROMPT)}", True),
        (f"{BUFFERED}, {times(3, PROMPT)}", False),
        (f"{PROMPT}, receive, repeat+repeat", False),
        ("receive, send, 2:vote+vote", False),
    ],
)
def test_program_buffers_if_more_than_a_quarter_of_its_writes_may_be_flushes(script, buffers):
    assert Scripted(script).printers().buffer_lines == buffers


@pytest.mark.parametrize(("prompt", "expected"), [(1, False), (2, False), (3, True)])
def test_program_replies_at_once_if_a_send_follows_most_of_its_lines(prompt, expected):
    script = f"{times(prompt, PROMPT)}, {times(2, SENDER_THREAD)}, n2:, {times(5, QUEUED)}"
    assert Scripted(script).printers().reply_at_once == expected


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("receive, vote, receive, vote", False),
        ("receive, vote, store, vote", False),
        ("receive, vote, receive, vote, send, vote", True),
        ("receive, vote, receive, vote+vote", True),
        ("receive, vote, repeat", False),
        ("receive, vote, crash, vote", False),
    ],
)
def test_agent_prints_in_runs_if_nothing_has_come_between_two_new_steps(script, expected):
    assert last_printer(script).prints_in_runs == expected


@pytest.mark.parametrize(
    ("script", "commit"),
    [
        (PROMPT, None),
        (GROUP_COMMIT, Act.SYNC),
        (f"n2:, receive, vote, n1:, {GROUP_COMMIT}", Act.SYNC),
        (f"{GROUP_COMMIT}, {PROMPT}", None),
        (f"{GROUP_COMMIT}, {GROUP_COMMIT}, {PROMPT}", Act.SYNC),
        (f"sync, sync, {GROUP_COMMIT}", Act.SYNC),
        ("sync, receive, vote, timed_wait, rest, store, send", Act.STORE),
        ("receive, vote, timed_wait, rest, sync, timed_wait, rest, send", None),
        ("receive, vote, sleep, rest, sync, send", None),
        ("receive, vote, wait, 2:sync, 2:send", None),
    ],
)
def test_commit_is_deferred_if_it_mostly_follows_a_rest_and_releases_replies(script, commit):
    assert Scripted(script).printers().deferred_commit == commit
