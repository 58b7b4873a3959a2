"""Runs with and without clients start and stop alike. Whatever only the former have is listed here, with the reason."""

import ast
import inspect

import pytest

from harness.checkers import registry
from harness.programs import black_box
from harness.programs.consensus.checkers import registry as consensus_registry
from harness.programs.consensus.running import procedure as consensus_procedure

BELONG_TO_LIFECYCLE = {"stop_agents", "sync_disks", "before_load", "disks", "unavailable_kinds", "check_targets"}
NOTES_OF_SYSTEM_ONLY = {
    "not_formed.NOTE": "the checks of the log judge a cluster that does not form",
    "'workload'": "the note `consensus` takes its place",
    "'nobody_served'": "submitted values get no answers, and `progress` reads its logs instead",
    "'last_reads'": "it needs clients",
}
CHECKS_OF_SYSTEM_ONLY = {
    "dependencies": "`trusted` excludes `learned`",
    "set_up": "the trial finds a broken load, and `evidence` reports data that a power cut cannot reach",
    "lost_writes": "it needs reads",
    "consistency": "it needs reads",
    "eventually": "it needs reads",
}


def method_calls(module):
    calls = (node for node in ast.walk(ast.parse(inspect.getsource(module))) if isinstance(node, ast.Call))
    return [(ast.unparse(call.func), call.args) for call in calls]


def lifecycle_steps(module):
    called = (name.rpartition(".") for name, _ in method_calls(module))
    return {method for owner, _, method in called if owner.endswith("lifecycle")}


def notes(module):
    return {ast.unparse(arguments[0]) for name, arguments in method_calls(module) if name.endswith("run.note")}


@pytest.mark.parametrize("procedure", [black_box, consensus_procedure])
def test_procedure_leaves_the_start_and_the_stop_to_the_lifecycle(procedure):
    called = [name for name, _ in method_calls(procedure)]
    assert not [name for name in called if name.rpartition(".")[2] in BELONG_TO_LIFECYCLE]
    assert not [name for name in called if name.endswith(("backend.start", "backend.start_clients"))]
    assert not {"validate_system", "validate_steps"}.isdisjoint(called)


def test_both_procedures_take_the_same_steps():
    starts_roles_in_turn = {"start_nodes"}
    assert lifecycle_steps(black_box) == lifecycle_steps(consensus_procedure) - starts_roles_in_turn


def test_each_note_that_a_consensus_lacks_has_a_reason():
    assert notes(black_box) - notes(consensus_procedure) == set(NOTES_OF_SYSTEM_ONLY)


def test_each_check_that_a_consensus_lacks_has_a_reason():
    used = vars(consensus_registry).values()
    lacking = [module for module in (*registry.BLACK_BOX, *registry.EVERY_SYSTEM) if module not in used]
    assert {module.__name__.rpartition(".")[2] for module in lacking} == set(CHECKS_OF_SYSTEM_ONLY)
