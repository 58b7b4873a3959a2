"""Small services, each with a model and a specification, in which every name and message can be replaced."""

import random
from string import Template
from textwrap import dedent
from typing import NamedTuple

from harness.foreign.histories.events import ALIASES, KNOWN_FUNCTIONS

WORDS = ["true", "false", "failed", "timeout", "error", "ok", "value", "key", "result", "None", "ANY", "read", "write"]
OPERATIONS = sorted(
    {*ALIASES, *KNOWN_FUNCTIONS, *WORDS} - {"del", "None", "true", "false"}
)  # keywords of Python or CSV
ATTRIBUTES = ["start", "state", "initial_state", "key", "result", "pending", "lower", "on_read", "on_acquire", "items"]
CLASSES = ["set", "register", "bank", "Counter", "Lease", "Mine"]
FILES = ["history", "register", "results", "bank2", "jepsen", "my model"]


class Wording(NamedTuple):
    first: str = "alpha"
    second: str = "beta"
    attribute: str = "gamma"
    class_name: str = "Delta"
    file: str = "epsilon"
    message: str = "'no'"
    """An expression."""


def random_wording(rng: random.Random) -> Wording:
    usual = ["read", "write", "get", "put", "cas", "add", "lock", "unlock"]
    names = [name for name in rng.choice([OPERATIONS, usual]) if name.isidentifier()]
    first, second = rng.sample(names, 2)
    parts = [*map(repr, rng.sample(WORDS, 4)), *rng.sample(["str(state)", "repr(op.result)", "f'{op.key}'"], 2)]
    return Wording(first, second, rng.choice(ATTRIBUTES), rng.choice(CLASSES), rng.choice(FILES), " + ".join(parts))


class Program(NamedTuple):
    """``first`` takes one of ``arguments``, and ``second`` nothing. Each is an expression for (next state, result)."""

    init: str
    arguments: list
    first: str
    second: str
    wrong: object
    """A result that ``second`` does not give right after ``first``."""
    accepts: str = "op.result == expected"


PROGRAMS = {
    "seat": Program("0", ["ann", "bob"], "1, state == 0", "0, state == 1", False, "(op.result is True) == expected"),
    "stack": Program("[]", [5, 6, 7], "[*state, value], len(state)", "state[:-1], state[-1:]", []),
    "maximum": Program("0", [3, 50, 7, 9], "max(state, value), None", "state, state", 1),
    "sum": Program("0", [[1, 2], [3, 4]], "state + sum(value), [state, 0]", "state, {'sum': state}", {"sum": 0}),
    "job": Program("'idle'", ["a", "b"], "'busy', state", "'failed', state", "idle"),
    "till": Program("0", [{"value": 2}], "state + value['value'], {'ok': True, 'value': state}", "0, state", 1),
}

MODEL = """
    from harness.checkers.linearizability.models import Illegal, Model

    class $class_name(Model):
        init = $init
        queries = frozenset()
        $attribute = 1

        def step(self, state, op):
            value = op.value
            if op.f == "$first":
                after, expected = $first_step
            else:
                after, expected = $second_step
            if op.pending or $accepts:
                return after
            return Illegal($message)
"""
METHODS = """
    def __init__(self):
        self.${attribute}_ = $init

    @operation(value=$arguments)
    def $first(self, value):
        state = self.${attribute}_
        self.${attribute}_, answer = $first_step
        return answer

    @operation
    def $second(self):
        state = self.${attribute}_
        self.${attribute}_, answer = $second_step
        return answer
"""
SPECIFICATION = "from harness import Specification, operation\nclass $class_name(Specification):" + METHODS


def source(template: str, program: Program, wording: Wording) -> str:
    steps = {"first_step": program.first, "second_step": program.second}
    return Template(dedent(template)).substitute(program._asdict() | steps | wording._asdict())


def calls(program: Program, wording: Wording, rng: random.Random, *, is_correct: bool) -> list[tuple]:
    """Sequential calls as (operation, argument, result). Unless ``is_correct``, the last result is wrong."""
    state = eval(program.init)
    made = []
    for is_first in [*rng.choices([True, False], k=rng.randrange(6)), True, False]:
        value = rng.choice(program.arguments) if is_first else None
        state, result = eval(program.first if is_first else program.second, {"state": state, "value": value})
        made.append((wording.first if is_first else wording.second, value, result))
    if not is_correct:
        made[-1] = (wording.second, None, program.wrong)
    return made
