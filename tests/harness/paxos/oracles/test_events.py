"""Handlers are looked up by the kind of event, so mypy cannot compare their annotations with what they are given."""

from pathlib import Path
from typing import get_type_hints

import msgspec
import pytest

from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.paxos.oracles.events import Unused
from harness.stored.plans import load_plan

PLANS = Path(__file__).parents[3] / "regressions"
FIELDS = ("ballot", "slot", "value", "extra")


@pytest.mark.slow
def test_events_have_the_types_that_their_handlers_declare(monkeypatch):
    mismatches = set()
    kinds_seen = set()

    def checked(kind, handler):
        types = get_type_hints(handler)

        def check(agent, inc, time_ns, *fields):
            kinds_seen.add(kind)
            for name, field in zip(FIELDS, fields, strict=True):
                if types[name] is Unused:
                    continue
                try:
                    msgspec.convert(msgspec.to_builtins(field), types[name])
                except msgspec.ValidationError as error:
                    mismatches.add(f"{handler.__qualname__}, {name}: {error}")
            handler(agent, inc, time_ns, *fields)

        return check

    add = OnlineOracles.add

    def add_checked(oracles, handlers):
        add(oracles, {kind: checked(kind, handler) for kind, handler in handlers.items()})

    monkeypatch.setattr(OnlineOracles, "add", add_checked)
    for name in (
        "a-voter-has-not-learned-of-its-return",
        "both-learners-go-at-once",
        "counter-reaches-its-damaged-value",
        "a-read-arrives-with-the-last-promise",
    ):
        simulate(load_plan(PLANS / f"{name}.json"))
    assert mismatches == set()
    assert {"told_heartbeat", "told_change", "heard_snapshot", "heard_checksum", "read"} <= kinds_seen
