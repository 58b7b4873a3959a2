import tracemalloc
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.paxos.backends.simulated import observer
from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.simulated_run import write_simulated_run
from harness.record.agent_events import AgentEvents, agent_events, in_time_order
from harness.record.rows import AgentEvent, RecordedRun, RowFile, RowWriter
from harness.record.store import add_events, write_rows
from harness.runs.checking import check_run, render
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Plan

KINDS = st.sampled_from(["accepted", "chosen", "leader", "started"])
FILES = st.lists(st.lists(st.builds(AgentEvent, st.integers(0, 20), KINDS, slot=st.integers(0, 99))), max_size=4)
PLAN = Plan(
    duration_ns=600 * MILLISECOND,
    settle_ns=1500 * MILLISECOND,
    faults=(Fault("kill", "agent:r1", at_ns=400 * MILLISECOND),),
)


@given(FILES, st.none() | st.sets(KINDS))
def test_merging_equals_a_stable_sort(files: list[list[AgentEvent]], kinds: set[str] | None) -> None:
    rows = [(number, row) for number, file in enumerate(files) for row in file if kinds is None or row.kind in kinds]
    merged = in_time_order(enumerate(map(AgentEvents, files)), kinds)
    assert list(merged) == sorted(rows, key=lambda item: item[1].time_ns)


def test_rows_that_are_appended_later_are_in_no_pass(tmp_path: Path) -> None:
    writer = RowWriter(tmp_path / "r0.1.rows")
    writer.write([AgentEvent(1, "chosen")])
    events = AgentEvents(RowFile(writer.path, AgentEvent))
    writer.write([AgentEvent(2, "chosen")])
    writer.close()
    assert list(events) == [AgentEvent(1, "chosen")]


def test_simulator_writes_the_same_rows_as_it_goes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(observer, "DIGEST_BLOCKS_PER_WRITE", 1)
    kept = {}
    for name, record_in in (("at-once", None), ("streamed", tmp_path / "streamed")):
        recording = simulate(PLAN, record=True, record_in=record_in).recording
        assert recording is not None
        kept[name] = sum(map(len, recording.events.values()))
        write_rows(tmp_path / name, recording.history, recording.faults, recording.events)

    def rows_in(name: str) -> list[object]:
        run = RecordedRun(tmp_path / name)
        files = (*agent_events(run, "decided").items(), *agent_events(run, "trace").items())
        return [(writer, list(events)) for writer, events in files]

    assert rows_in("streamed") == rows_in("at-once")
    assert kept["streamed"] < kept["at-once"] / 4


def _peak_bytes(work: Callable[[], object]) -> int:
    tracemalloc.start()
    try:
        work()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.slow
def test_checks_and_report_do_not_hold_routine_events(tmp_path: Path) -> None:
    write_simulated_run(PLAN, tmp_path)

    def check_and_report() -> None:
        assert check_run(tmp_path).verdict == "PASS"
        assert render(tmp_path, pictures=False) == []

    check_and_report()  # imports, and fills caches
    before = _peak_bytes(check_and_report)
    count = 30_000
    end_ns = agent_events(RecordedRun(tmp_path), "trace")["r0", 1].latest_ns
    add_events(tmp_path, {("r0", 1): [AgentEvent(end_ns, "sync_begun")] * count})
    assert _peak_bytes(check_and_report) - before < 20 * count  # an event takes over 100 bytes
