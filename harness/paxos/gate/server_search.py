"""Searches the library's TCP server for a violation, from outside and in virtual time."""

import math
import shutil
from pathlib import Path

from harness.backends.probe.abilities import why_no_virtual_time
from harness.paxos.gate.revision import run_torture
from harness.paxos.gate.session import Session
from harness.regression.result import Broken
from harness.runs.record.store import new_run_directory
from reports.wording import count

SYSTEM = "paxos_server"
RUN_S = 15
"""About the processor time of one run."""
RUN_OPTIONS = ("--duration", "10s", "--rate", "30")
LIMIT_S = 900


class ServerSearch:
    """``code`` holds the newer revision."""

    def __init__(self, session: Session, code: Path, store: Path) -> None:
        self._session = session
        self._code = code
        self._store = store
        self.unknown: list[str] = []

    def run(self, until: float) -> Broken | None:
        """Search until about that share of the budget is spent, but make one run for each job at least."""
        session = self._session
        if not (self._code / "harness" / "systems" / f"{SYSTEM}.py").exists():
            return None
        if why := why_no_virtual_time():
            session.notes.append(f"the TCP server was not checked: {why}")
            return None
        session.show("searching the TCP server")
        rounds = max(1, math.floor((until - session.spent()) * session.budget_s / RUN_S))
        options = ("--runs", str(rounds * session.jobs), "--jobs", str(session.jobs), *RUN_OPTIONS)
        places = ("--system", SYSTEM, "--store", str(session.scratch / "server"))
        printed = run_torture(self._code, "simulate", "--fail-fast", *options, *places, timeout_s=LIMIT_S)
        session.runs += printed.get("runs", 0)
        session.other_processor_s += printed.get("processor_s", 0.0)
        for failure in printed.get("clusters", ()):
            return Broken("the TCP server", failure["rule"], failure["sentence"], self._keep(failure["run_directory"]))
        if printed.get("exit_code") == 0:
            runs = count(printed["runs"], "run")
            session.notes.append(f"the TCP server passed {runs} in virtual time, in which lines are not counted")
        else:
            why = printed.get("sentence") or printed.get("error") or "its campaign did not end"
            self.unknown.append(f"the search of the TCP server had no verdict: {why}")
        return None

    def _keep(self, directory: str) -> str:
        kept = new_run_directory(self._store, "gate", 0)
        kept.rmdir()
        shutil.move(directory, kept)
        run_torture(self._code, "report", str(kept.absolute()))
        return str(kept)
