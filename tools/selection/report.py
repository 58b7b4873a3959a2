"""Says what runs and what is left out."""

import textwrap
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

from tools.selection.budget import Choice
from tools.selection.candidates import Candidate


def write_lists(choice: Choice, with_bugs: bool, folder: Path) -> None:
    write_tests((test.id for test in choice.chosen), folder / "chosen.txt")
    write_tests((test.id for test in choice.did_not_fit), folder / "did-not-fit.txt")
    write_tests((test.id for test in choice.unreached), folder / "unreached.txt")
    (folder / "planted-bugs.txt").write_text("all\n" if with_bugs else "none\n")


def write_tests(ids: Iterable[str], file: Path) -> None:
    """In the format of `pytest @FILE`."""
    file.write_text("".join(f"{test}\n" for test in sorted(ids)))


def details(choice: Choice) -> Iterator[str]:
    for heading, tests in (
        ("Left out, because they do not reach the change:", choice.unreached),
        ("Left out, although they reach the change:", choice.did_not_fit),
    ):
        if tests:
            files = Counter(test.id.partition("::")[0] for test in tests)
            yield heading
            yield from (f"{cases:4} in {file}" for file, cases in sorted(files.items()))
            yield ""


def summary(choice: Choice, with_bugs: bool, description: str, budget_s: float, folder: Path) -> Iterator[str]:
    yield textwrap.fill(f"{description}.", 80)
    yield f"Costly tests, with their recorded core seconds (the budget is {budget_s:.0f} s):"
    yield _row("chosen", choice.chosen, folder / "chosen.txt")
    yield _row("reach it, but do not fit", choice.did_not_fit, folder / "did-not-fit.txt")
    yield _row("do not reach it", choice.unreached, folder / "unreached.txt")
    if with_bugs:
        yield "Planted bugs: all are chosen."
    else:
        yield "Planted bugs: none reaches the change. To try them: .ci/run planted-bugs"
    if choice.did_not_fit:
        yield f"To run what did not fit: make test-listed LIST={folder}/did-not-fit.txt"


def _row(label: str, tests: Collection[Candidate], file: Path) -> str:
    return f"  {label:<24} {len(tests):5} {sum(test.cost_s for test in tests):7,.0f} s  {file}"
