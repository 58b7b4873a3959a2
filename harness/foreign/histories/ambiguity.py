"""A file may leave open what its notation means. If the verdict depends on that, it is INCONCLUSIVE."""

from harness.checkers.linearizability.choice import make_model
from harness.checkers.linearizability.history import History
from harness.checkers.linearizability.outcome import to_check_result
from harness.checkers.linearizability.result import Result
from harness.record.results import CheckResult


class Ambiguous(Exception):
    """``question`` completes "the verdict depends on". Each of the ``choices`` says how to settle it."""

    def __init__(self, question: str, *choices: str) -> None:
        super().__init__(question, *choices)
        self.question = question
        self.choices = choices

    def result(self) -> CheckResult:
        undecided = Result(None, f"the verdict depends on {self.question}", "none")
        result = to_check_result(undecided, History([]), make_model("register"))
        result.stats.clear()  # no one reading of the file was checked
        result.stats["choices"] = list(self.choices)
        return result
