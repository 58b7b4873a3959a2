"""If only the digests differ, the explanation shows what the odd node has done unlike the others."""

import pytest

from harness.failures.explaining.deviations import add_own_lines, compare_learning
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import subject_of
from tests.harness.programs.checks.recordings import NODES, Run

DIGEST = "def digest(self, node, cluster): ..."
AGREEMENT = r"agreement = {'entry': r'applied (?P<key>\d+): (?P<value>.*)'}"


def deviations(folder, body, installers):
    run = Run(folder, body)
    run.op(0.5, "n1", "write", "v1")
    for node in NODES:
        for instance in range(1, 10):
            if instance == 7 and node in installers:
                run.log(6.5, node, "installed snapshot at 6")
            if node != "n3" or not 4 <= instance <= 6:
                run.log(instance, node, f"applied {instance}: v1")
    run.note(22, "digests", digests={"n1": "a", "n2": "a", "n3": "b"}, errors={}, stable=True, waited_s=5)
    run.results()
    scene = Scene(subject_of(folder), Evidence(()))
    clues = compare_learning(scene)
    add_own_lines(scene, clues)
    return clues.summary, {(clue.event.node, clue.event.text) for clue in clues.lines}


def test_lines_around_skipped_instances_are_shown(tmp_path):
    summary, lines = deviations(tmp_path, f"{DIGEST}\n    {AGREEMENT}", installers=["n2", "n3"])
    assert "n3 had been at instance 3, and went on with instance 7." in summary[0]
    assert lines == {
        ("n3", f"logged `{text}`") for text in ("applied 3: v1", "installed snapshot at 6", "applied 7: v1")
    }


@pytest.mark.parametrize(("installers", "is_shown"), [(["n3"], True), (["n2", "n3"], False)])
def test_without_a_pattern_only_the_odd_nodes_own_lines_are_shown(tmp_path, installers, is_shown):
    _, lines = deviations(tmp_path, DIGEST, installers)
    assert lines == ({("n3", "logged `installed snapshot at 6`")} if is_shown else set())
