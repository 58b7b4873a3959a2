"""The configuration that follows from a user's settings."""

import pytest

from paxos_impl import defaults
from paxos_impl.errors import SetupError
from paxos_impl.extensions.reads import BY_INDEX, IN_LOG
from paxos_impl.settings import _KEPT_INTERVALS, NODES_MAX, Settings, make_configs


@pytest.mark.parametrize(("name", "value"), [("heartbeat_s", 0), ("heartbeat_s", 0.51), ("snapshot_every", 0)])
def test_invalid_setting_is_named(name, value):
    with pytest.raises(SetupError, match=name):
        Settings(election_timeout_s=1, **{name: value})


@pytest.mark.parametrize("nodes", [0, NODES_MAX + 1, True, "3"])
def test_invalid_size_is_refused(nodes):
    with pytest.raises(SetupError, match="nodes"):
        make_configs(nodes, False, Settings())


def test_settings_reach_the_node():
    (config,) = make_configs(1, False, Settings(election_timeout_s=1, heartbeat_s=0.5, snapshot_every=1))
    assert (config.election_timeout_ns, config.heartbeat_ns) == (1e9, 5e8)
    assert (config.snapshot_every, config.keep_slots) == (1, _KEPT_INTERVALS)


def test_replicas_play_all_roles():
    config = make_configs(NODES_MAX, False, Settings())[1]
    assert (config.node, config.role, config.reads) == (1, "replica", BY_INDEX)
    assert config.proposers == config.acceptors == config.learners == tuple(range(NODES_MAX))
    assert config.collapsed and config.by_decree and config.founded and config.adaptive
    assert (config.retransmit_ns, config.keep_slots) == (defaults.REAL_RETRANSMIT_NS, defaults.KEEP_SLOTS)


def test_separate_roles_have_fixed_members_and_read_through_the_log():
    config = make_configs(2, True, Settings())[2]
    assert (config.role, config.reads) == ("acceptor", IN_LOG)
    assert config.names == ("p0", "p1", "a0", "a1", "l0", "l1")
    assert (config.proposers, config.acceptors, config.learners) == ((0, 1), (2, 3), (4, 5))
    assert not config.collapsed and not config.by_decree
