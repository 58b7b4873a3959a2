"""Renaming operations, attributes or files, or rewording messages, changes no verdict."""

import random
import re

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.errors import UserError
from harness.systems.own_code.own_files import load_class
from tests.harness.checkers.indifference.programs import (
    MODEL,
    PROGRAMS,
    SPECIFICATION,
    Wording,
    calls,
    random_wording,
    source,
)
from tests.harness.foreign.histories.test_own_models import FORMATS, write_history
from tests.harness.programs.servers.specifications.simulated import check, history_of

SEEDS = [pytest.param(range(40), id="few"), pytest.param(range(40, 600), id="many", marks=pytest.mark.nightly)]
VERDICTS = {True: "PASS", False: "FAIL"}


def verdict_of(history, **options):
    try:
        result = harness.check(history, **options)
    except UserError as error:
        return str(error)
    except Exception as error:
        return f"crash: {error!r}"
    return result.summary if result.verdict == "INCONCLUSIVE" else result.verdict


def cases(seeds, tmp_path):
    for seed in seeds:
        rng = random.Random(seed)
        folder = tmp_path / str(seed)
        folder.mkdir()
        yield rng, folder, PROGRAMS[rng.choice(list(PROGRAMS))], random_wording(rng), seed % 2 == 0


@pytest.mark.slow
@pytest.mark.parametrize("seeds", SEEDS)
def test_model_of_a_history_file(seeds, tmp_path):
    wrong = []
    for rng, folder, program, wording, is_correct in cases(seeds, tmp_path):
        model = folder / f"{wording.file}.py"
        model.write_text(source(MODEL, program, wording))
        ops = calls(program, wording, rng, is_correct=is_correct)
        format = rng.choice(FORMATS)
        history = write_history(folder / wording.file, format, ops)
        verdict = verdict_of(history, model=str(model))
        if question := re.search(r"the result '(\w+)' means", verdict):  # it reads like the status of a request
            verdict = verdict_of(history, model=str(model), names={question[1]: "data"})
        if verdict != VERDICTS[is_correct]:
            wrong.append(f"seed {folder.name}, {format}: {verdict!s:.170} for {ops}")
    assert not wrong, "\n".join(wrong)


@pytest.mark.slow
@pytest.mark.parametrize("seeds", SEEDS)
def test_specification(seeds, tmp_path):
    for rng, folder, program, wording, is_correct in cases(seeds, tmp_path):
        file = folder / f"{wording.file}.py"
        file.write_text(source(SPECIFICATION, program, wording))
        ops = calls(program, wording, rng, is_correct=is_correct)
        timed = [(at, at, f, {"value": value} if value else {}, result) for at, (f, value, result) in enumerate(ops)]
        specification = load_class(str(file), harness.Specification, "a specification")
        assert check(specification, history_of(*timed)).legal is is_correct, file


@pytest.mark.parametrize("seeds", SEEDS)
def test_bundled_model_with_translated_names(seeds, tmp_path):
    wrong = []
    for rng, folder, _, wording, is_correct in cases(seeds, tmp_path):
        ops = [(wording.first, 5, 5), (wording.first, 6, 6), (wording.second, None, 6 if is_correct else 5)]
        file = folder / (wording.file + rng.choice(["", ".txt", ".log", ".json", ".edn", ".csv"]))
        format = rng.choice(FORMATS)
        names = {wording.first: "write", wording.second: "read"}
        verdict = verdict_of(write_history(file, format, ops), names=names, model="register")
        if verdict != VERDICTS[is_correct]:
            wrong.append(f"seed {folder.name}, {format}: {verdict!s:.170} for {ops}")
    assert not wrong, "\n".join(wrong)


WORKLOAD = """
    from harness import Workload
    from harness.workloads.workload import Request

    class Load(Workload):
        needs = ("$first", "$second")
        model = $class_name

        def next(self, client):
            return self.choose(Request("$first", None, (self.choose(*$arguments),)), Request("$second"))

        def last(self, client):
            return [Request("$second")]
"""
SYSTEM = """
    from harness import System

    class Client:
        kept = $init
        changes = 0

        def $first(self, value):
            state = Client.kept
            Client.changes += 1
            Client.kept, answer = $first_step
            return answer

        def $second(self):
            state = Client.kept
            Client.kept, answer = $second_step
            return answer if IS_CORRECT or Client.changes < 3 else WRONG

    class Service(System):
        nodes = 1
        workload = Load

        def command(self, node, cluster):
            return ["sleep", "1000"]

        def ready(self, node, cluster):
            return True

        def connect(self, node, cluster):
            return Client()
"""


def verdict_of_run(folder, program, wording, *, is_correct, has_model=True):
    """The clients share the service's state, since one process runs them all."""
    checker = [MODEL, WORKLOAD] if has_model else [SPECIFICATION, "Load = $class_name\n"]
    text = "".join(source(part, program, wording) for part in [*checker, SYSTEM])
    file = folder / f"{wording.file}.py"
    file.write_text(f"{text}\nIS_CORRECT = {is_correct}\nWRONG = {program.wrong!r}\n")
    options = {"backend": "virtual", "faults": "none", "duration": "1s", "rate": 30, "seed": 1}
    return harness.run(system=str(file), store=folder / "store", **options).results.verdict


@pytest.mark.slow
@pytest.mark.skipif(bool(why_no_virtual_time()), reason=why_no_virtual_time() or "")
class TestRuns:
    @pytest.mark.parametrize("program", ["maximum", "stack"])
    def test_names_of_a_register_do_not_make_one(self, program, tmp_path):
        assert verdict_of_run(tmp_path, PROGRAMS[program], Wording("write", "read"), is_correct=True) == "PASS"

    @pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(2, 24))])
    def test_random_wording(self, seed, tmp_path):
        ((_, folder, program, wording, is_correct),) = cases([seed], tmp_path)
        has_model = seed % 4 != 2  # a wrong service would not get past a specification's first checks
        verdict = verdict_of_run(folder, program, wording, is_correct=is_correct, has_model=has_model)
        assert verdict == VERDICTS[is_correct], wording
