"""Decides what a run outside the simulator shows, since the machine can spoil it.

A stalled machine can leave a run in real time without a verdict, or make it miss a deadline. Such a run is repeated, and a
liveness violation or a failed test fails the gate only if every try has one. Otherwise a note names it. Any other
violation counts at once.
"""

from msgspec.structs import replace

from harness.paxos.gate.revision import Answer, CannotRun, Revision
from harness.paxos.meters.requests import TEST_FAILED, AnyCheck, Checked, CheckTests, Failed

REAL_TRIES = 3


def ask_until_certain(revision: Revision, request: AnyCheck, notes: list[str]) -> Answer:
    tries = [revision.ask(request)]
    while len(tries) < REAL_TRIES and _doubt(tries[-1].value):
        if isinstance(request, CheckTests) and isinstance(tries[-1].value, Checked):
            request = replace(request, first=tries[-1].value.failed_test)
        tries.append(revision.ask(request))
    outcome = tries[-1].value
    if _doubt(outcome) and len({_doubt(answer.value) for answer in tries}) > 1:
        outcome = Checked(sentence=f"its {REAL_TRIES} tries failed in different ways", undecided=True)
    if not outcome.rule:
        notes += [
            unrepeated(answer.value) for answer in tries if isinstance(answer.value, Checked) and answer.value.rule
        ]
    executed = frozenset[int]().union(*(answer.executed for answer in tries))
    return Answer(outcome, executed, sum(answer.processor_s for answer in tries))


def blame(failure: Failed, request: AnyCheck, base: Revision | None) -> Checked | Failed:
    """A run that cannot be made is the change's fault only if the base passes it."""
    try:
        outcome = base.ask(request).value if base else None
    except CannotRun:
        outcome = None
    if isinstance(outcome, Checked) and outcome.runs and not outcome.rule and not outcome.undecided:
        return Failed("crash/start", f"it cannot be run, unlike in the base: {failure.sentence}")
    return Checked(sentence=failure.sentence, undecided=True)


def is_violation(failure: Failed) -> bool:
    """Whether a measurement has failed because its run broke a rule."""
    return not failure.rule.startswith("harness/")


def may_be_stall(failure: Failed) -> bool:
    return failure.rule.startswith(("harness/", "liveness/"))


def unrepeated(outcome: Checked | Failed) -> str:
    return f"a run in real time broke {outcome.rule}, but not in every try: {outcome.sentence}"


def _doubt(outcome: Checked | Failed) -> str | None:
    """The kind of an outcome that a stalled machine could have caused; None for any other."""
    if isinstance(outcome, Failed):
        return "error"
    if outcome.undecided:
        return "no verdict"
    if outcome.rule == TEST_FAILED:
        return "test"
    return "liveness" if outcome.rule.startswith("liveness/") else None
