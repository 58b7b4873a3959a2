"""Servers such as PostgreSQL refuse to start unless their files belong to their own user."""

import json
import sys
from pathlib import Path

import pytest

PROGRAM = (sys.executable, "-S", str(Path(__file__).parent / "programs" / "owners.py"))


def assert_all_calls_report(lines, user, group):
    users, groups = json.loads("".join(lines))
    assert set(users.values()) == {user}, users
    assert set(groups.values()) == {group}, groups


@pytest.mark.slow
@pytest.mark.parametrize(("user", "group"), [(0, 0), (1234, 567)])
def test_every_call_reports_the_user_of_the_node(cluster, user, group):
    cluster.start_command(0, PROGRAM, user=user, group=group)
    assert_all_calls_report(cluster.finish(0), user, group)


def test_every_call_reports_the_user_of_a_namespace_that_the_program_has_entered(cluster):
    cluster.start_command(0, ("unshare", "--map-user=77", "--map-group=88", *PROGRAM), user=1234, group=567)
    assert_all_calls_report(cluster.finish(0), 77, 88)
