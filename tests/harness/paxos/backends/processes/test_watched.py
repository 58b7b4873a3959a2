"""Real agents can be made to wait at the moments that triggers may name, but for those that must be foreseen."""

from __future__ import annotations

from harness.paxos.backends.processes.panel import WATCHED_KINDS
from nemesis.triggers import BLACK_BOX_ONLY, SIMULATOR_ONLY, WATCHABLE


def test_every_trigger_except_would_forget_works_on_real_processes() -> None:
    assert sorted(WATCHED_KINDS) == sorted(WATCHABLE.keys() - SIMULATOR_ONLY - BLACK_BOX_ONLY)
