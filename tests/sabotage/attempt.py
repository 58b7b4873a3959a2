"""Copies a program, plants its saboteur, and tests it as a user would."""

import builtins
import os
import random
import shutil
from pathlib import Path
from typing import NamedTuple

import harness
from benchmarks.own_paxos import catalogue
from harness.backends.registry import TRACER
from tests.sabotage import scenarios
from tests.sabotage.combinations import Shape
from tests.sabotage.shapes import PROGRAMS

PLANTED = Path(__file__).with_name("planted")
SEED = 1
"""The witness knows the trial by its seed, which is 0."""
RATE = 5
RUNS_FOR_ALL_FAULTS = 3
"""A search passes only once each fault of its model has taken effect, which may take so many runs."""

_SYSTEM = """

from witness import Witness


class Sabotaged({correct}):
    checkers = [Witness({notes!r})]
{declarations}

    def command(self, node, cluster):
        program, *arguments = super().command(node, cluster)
        return [program, *{quick_start!r}, *arguments]

    def environment(self, node, cluster):
        is_first = "yes" if node == cluster.nodes[0] else "no"
        return {{**super().environment(node, cluster), **{environment!r}, "FIRST_NODE": is_first}}
"""
_NEEDS_ARGUMENTS = (UnicodeError, BaseExceptionGroup)
_MAY_FOLLOW_FROM_A_FAULT = (ConnectionError, TimeoutError)
_BUILT_IN_ERRORS = sorted(
    f"builtins:{name}"
    for name, value in vars(builtins).items()
    if isinstance(value, type)
    and issubclass(value, Exception)
    and not issubclass(value, (*_NEEDS_ARGUMENTS, *_MAY_FOLLOW_FROM_A_FAULT, Warning))
    and not name.startswith("_")
)
_LIBRARY_ERRORS = ("json:JSONDecodeError", "queue:Empty", "struct:error", "pickle:UnpicklingError", "zlib:error")
_JAVASCRIPT_ERRORS = ("Error", "EvalError", "RangeError", "ReferenceError", "SyntaxError", "TypeError", "URIError")
_OWN_ERRORS = ("LedgerError", "BallotTooLow", "Corruption", "OutOfOrderException", "oops")


class Attempt(NamedTuple):
    result: harness.CampaignResult
    harmed_moments: set[str]


def error_class(combination):
    """The name of a random class. The variable SABOTAGE_SEED chooses others."""
    generator = random.Random(f"{os.environ.get('SABOTAGE_SEED', '0')}/{combination}")
    if combination.shape is Shape.NODE_JS:
        family = generator.choice((_JAVASCRIPT_ERRORS, _OWN_ERRORS))
    else:
        family = generator.choice((_BUILT_IN_ERRORS, _BUILT_IN_ERRORS, _LIBRARY_ERRORS, _OWN_ERRORS))
    return generator.choice(family)


def attempt(combination, backend, folder, *, is_harmed):
    """Without its harm, a combination has the same edits, declarations and faults."""
    scenario = scenarios.scenario_of(combination)
    notes = folder / "witnessed.txt"
    notes.touch()
    environment = {
        "HARM": combination.harm.value if is_harmed else "none",
        "MOMENT": combination.moment.value,
        "START_METHOD": "fork" if backend == TRACER else "spawn",  # the cheapest that the backend has
        "ERROR": error_class(combination),
        "LATE_START": str(scenarios.LATE_START.timestamp()),
        "JUMPED_CLOCK": str(scenarios.JUMPED_CLOCK.timestamp()),
    }
    system = _plant(PROGRAMS[combination.shape], folder / "program", scenario.declarations, environment, notes)
    is_search_that_must_pass = scenario.faults is None and not is_harmed
    result = harness.simulate(
        system,
        faults=scenario.faults,
        duration=scenario.duration_s,
        rate=RATE,
        seed=SEED,
        runs=RUNS_FOR_ALL_FAULTS if is_search_that_must_pass else 1,
        jobs=1,
        backend=backend,
        shrink_for=0,
        explain=False,
        store=folder / "store",
    )
    return Attempt(result, set(notes.read_text().splitlines()))


def _plant(program, folder, declarations, environment, notes):
    """Returns the name of the system."""
    for source in (catalogue.PROGRAMS / program.folder, PLANTED):
        shutil.copytree(source, folder, ignore=shutil.ignore_patterns("__pycache__"), dirs_exist_ok=True)
    for edit in program.edits:
        edit.apply(folder)
    attributes = {
        "start_date": scenarios.START.isoformat(),
        "recovery_s": scenarios.RECOVERY_S,
        "failover_s": scenarios.RECOVERY_S,
        "excluded_faults": ("power",),  # a final power cut would restart every node
        **declarations,
    }
    members = "".join(f"    {name} = {value!r}\n" for name, value in attributes.items()) + program.declarations
    subclass = _SYSTEM.format(
        correct=program.system_class,
        notes=str(notes),
        declarations=members,
        quick_start=program.quick_start,
        environment=environment,
    )
    system = folder / "system.py"
    system.write_text(system.read_text() + subclass)
    return f"{system}:Sabotaged"
