"""No harm passes, in any shape of program and at any moment, and each program passes without its harm.

Each combination edits a copy of a correct program from ``benchmarks/own_paxos``, and gives it a campaign of one short
run. The log must show the harm at its moment, and the harness must blame the right property. CI runs each pair of
shape, harm and moment on a shape's default backend, and one combination of each shape under the tracer. `make nightly`
runs all combinations on both backends. `SABOTAGE_SEED=7` chooses other classes of error.

If you meet a false pass of a new kind, add its harm or shape to ``combinations.py``.
"""

import shutil

import pytest

from harness.backends.registry import IN_PROCESS, TRACER
from tests.sabotage.attempt import attempt, error_class
from tests.sabotage.combinations import ALL, PAIRWISE, Combination, Harm, Moment, Shape
from tests.sabotage.scenarios import scenario_of

CRASH = ("crash/",)
STALL = ("progress/stalled", "recovery/majority-stalled", "recovery/no-progress", "recovery/operation-stuck")
RULES = {
    Harm.PROCESS_ERROR: CRASH,
    Harm.THREAD_ERROR: CRASH,
    Harm.TASK_ERROR: CRASH,
    Harm.EXIT_0: (*CRASH, "recovery/node-ended"),
    Harm.HANG_AFTER_RESTART: ("catch-up/learner-behind", "recovery/node-lost", *STALL),
    Harm.NO_FAILOVER: STALL,
    Harm.FALSE_ACKNOWLEDGEMENT: ("progress/lost-request", "acknowledged/", "durability/", "linearizability/"),
    Harm.STOP_WITHOUT_MINORITY: STALL,
}
"""The prefixes of the rules that each harm may break."""
TRACED_IN_CI = [Combination(shape, harm, Moment.FAULTS) for shape, harm in zip(Shape, Harm, strict=False)]
TRACED_IN_CI.append(Combination(Shape.SERVICE, Harm.STOP_WITHOUT_MINORITY, Moment.TRIAL))  # so busy that calls run out
NEEDS_TRACER = (Shape.NODE_JS, Shape.UDP_ROLES)  # the latter's clients are programs
NEEDS_FAULT = (Harm.HANG_AFTER_RESTART, Harm.NO_FAILOVER, Harm.STOP_WITHOUT_MINORITY)


def unproven_property(combination):
    """The property that may make the verdict INCONCLUSIVE, where the harness cannot be certain. Otherwise None."""
    match combination:
        case (Shape.UDP_ROLES, Harm.HANG_AFTER_RESTART, _):
            return "catching up"  # an acceptor is also silent if nobody asks it
    return None


def backends_of(shape):
    """The default comes first."""
    return (TRACER,) if shape in NEEDS_TRACER else (IN_PROCESS, TRACER)


def cases(combinations, in_ci, also_traced=()):
    def tier(one, backend):
        is_default = backend == backends_of(one.shape)[0]
        return pytest.mark.slow if one in (in_ci if is_default else also_traced) else pytest.mark.nightly

    return [
        pytest.param(one, backend, id=f"{one}.{backend}", marks=tier(one, backend))
        for one in combinations
        for backend in backends_of(one.shape)
    ]


def controls():
    """One combination for each different run that a shape gets."""
    return list({(one.shape, repr(scenario_of(one))): one for one in reversed(ALL)}.values())


def run(combination, backend, folder, *, is_harmed):
    if combination.shape is Shape.NODE_JS and not shutil.which("node"):
        pytest.skip("node is not installed")
    return attempt(combination, backend, folder, is_harmed=is_harmed)


def assert_was_harmed(combination, harmed_moments):
    if combination.harm not in NEEDS_FAULT:
        assert harmed_moments == {combination.moment}
    elif combination.moment is Moment.TRIAL:
        assert "trial, after a fault" in harmed_moments
    else:
        assert combination.moment in harmed_moments


@pytest.mark.parametrize(("combination", "backend"), cases(ALL, PAIRWISE, TRACED_IN_CI))
def test_harm_does_not_pass(combination, backend, tmp_path):
    result, harmed_moments = run(combination, backend, tmp_path, is_harmed=True)

    assert_was_harmed(combination, harmed_moments)
    if result.verdict == "INCONCLUSIVE" and (name := unproven_property(combination)):
        assert not result.properties[name].checked, result.sentence
    else:
        assert result.verdict == "FAIL", f"{result.sentence} (error class: {error_class(combination)})"
        assert result.violations[0].rule.startswith(RULES[combination.harm]), result.violations


@pytest.mark.parametrize(
    ("combination", "backend"),
    cases(controls(), [Combination(shape, Harm.PROCESS_ERROR, Moment.FAULTS) for shape in Shape]),
)
def test_unharmed_program_passes(combination, backend, tmp_path):
    result, harmed_moments = run(combination, backend, tmp_path, is_harmed=False)

    assert not harmed_moments
    assert result.verdict == "PASS", (result.sentence, result.violations, result.undecided)


def test_part_for_ci_has_each_pair():
    assert {pair for one in PAIRWISE for pair in one.pairs} == {pair for one in ALL for pair in one.pairs}


def test_each_list_value_is_tested():
    assert {value for one in ALL for value in one} == {*Shape, *Harm, *Moment}
