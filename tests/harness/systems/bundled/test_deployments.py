"""MongoDB, Patroni and ovsdb-server each have a configuration that the default strategy breaks, and one that it does not."""

import importlib.util
import shutil
from pathlib import Path

import pytest

from harness.backends.probe.abilities import why_no_boxes
from harness.record.results import Results, Verdict
from harness.runs.execute import execute
from harness.runs.system_plan import PlanOptions, plan_for
from harness.systems.loading.find import load, named
from harness.systems.programs import find_program

pytestmark = [pytest.mark.nightly, pytest.mark.skipif(bool(why_no_boxes()), reason=why_no_boxes() or "boxes")]


@pytest.mark.parametrize(
    ("name", "program", "weak"),
    [
        ("ovsdb", "ovsdb-server", "reads=local"),
        ("mongodb", "mongod", "concern=one"),
        ("patroni", "patroni", "sync=off"),
    ],
)
def test_bundled_system_fails_with_unsafe_settings_but_not_with_its_defaults(
    tmp_path: Path, name: str, program: str, weak: str
) -> None:
    system = load(named(name))
    if not shutil.which(find_program(program)) or not all(map(importlib.util.find_spec, system.packages)):
        pytest.skip(f"needs {system.missing} and the packages {system.packages}")

    def run(seed: int, *settings: str) -> Results:
        plan = plan_for(PlanOptions(name, settings, seed=seed, clients=4, rate=50))
        return execute(plan, tmp_path, adaptive=True, report=False).results

    sound = run(1, *(["disk_errors=no"] if name == "ovsdb" else []))  # see benchmarks/hunt/README.md
    assert sound.verdict in (Verdict.PASS, Verdict.INCONCLUSIVE), sound.sentence
    assert sound.counts["by_type"]["ok"]
    assert any(run(seed, weak).verdict is Verdict.FAIL for seed in (1, 2, 3))
