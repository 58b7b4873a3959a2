"""The summary that the Makefiles of earlier releases print at the end of `make torture`.

Run it as ``python -m harness.commands.make_summary RUN SIMULATE ROLES`` with the exit codes of `torture run`, `torture
simulate` and the run with separate roles. It exits with the worst of them.
"""

import sys
from collections.abc import Callable
from pathlib import Path

import msgspec

from harness.commands.output import MAX_SENTENCE
from harness.commands.wrapping import wrapped
from harness.make_torture.outcome import worst_exit_code
from harness.record.results import EXIT_CODES, EXIT_INTERRUPTED, EXIT_USAGE, Results, Verdict, read_results
from reports.text.failure import verdict_sentence
from reports.wording import count, printed

REAL = Path("latest")
SIMULATED = Path("campaign", "latest")
ROLES = Path("roles", "latest")
"""The links in the store to the newest run, campaign, and run with separate roles."""
_WITHOUT_RESULTS = {EXIT_INTERRUPTED: "was interrupted", EXIT_USAGE: "could not start; see the output above"}


class Campaign(msgspec.Struct):
    """The fields that are needed from ``campaign.json``."""

    runs: int
    failures: int


def summary_lines(store: Path, run: int, simulated: int, roles: int | None = None) -> list[str]:
    lines = ["Summary", _line(run, "Real processes", lambda: _describe_run(run, read_results(store / REAL)))]
    pages = {REAL: "the run on real processes"}
    if run != EXIT_INTERRUPTED and roles is not None:
        lines.append(_line(roles, "Separate roles", lambda: _describe_run(roles, read_results(store / ROLES))))
        pages[ROLES] = "the run with separate roles"
    if EXIT_INTERRUPTED not in (run, roles):
        lines.append(_line(simulated, "Simulator", lambda: _describe_campaign(store / SIMULATED / "campaign.json")))
        pages[SIMULATED] = "the simulated runs"
    pages = {folder: about for folder, about in pages.items() if (store / folder / "report.html").is_file()}
    if pages:
        lines += ["Reports", *(f"  {store / folder / 'report.html'!s:36} {about}" for folder, about in pages.items())]
    return lines


def _line(code: int, title: str, describe: Callable[[], str]) -> str:
    verdict = next((str(verdict) for verdict, known in EXIT_CODES.items() if known == code), "NOT DONE")
    text = _WITHOUT_RESULTS.get(code)
    if text is None:
        try:
            text = describe()
        except Exception:
            text = "the harness failed; see the output above"
    sentence, *commands = text.split("\n")
    return "\n".join([wrapped(f"  {verdict:12} ", f"{title}: {sentence}"), *commands])


def _describe_run(code: int, results: Results) -> str:
    if code == EXIT_CODES[Verdict.PASS]:
        succeeded = results.counts["by_type"]["ok"]
        faults = count(sum(fault.landed for fault in results.faults), "fault")
        return f"{succeeded:,} operations succeeded while {faults} hit the cluster, and no rule was broken."
    if code == EXIT_CODES[Verdict.FAIL]:
        sentence = printed(verdict_sentence(results), MAX_SENTENCE)
        return f"a rule was broken. {sentence}\n{'':15}Reproduce: {results.reproduce}"
    return f"no violation was found, but the run did not pass. {results.sentence}"


def _describe_campaign(path: Path) -> str:
    campaign = msgspec.json.decode(path.read_bytes(), type=Campaign)
    if campaign.failures:
        broke = f"{campaign.failures} of {campaign.runs:,} simulated runs broke a rule"
        return f"{broke}; the report lists them and shows how to replay them."
    return f"{campaign.runs:,} simulated runs broke no rule."


if __name__ == "__main__":
    codes = tuple(map(int, sys.argv[1:]))
    print("\n".join(summary_lines(Path("store"), *codes)))
    sys.exit(worst_exit_code(codes))
