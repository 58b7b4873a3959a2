"""Verification: waits until the system works again, during a run (the step ``verify``) or at its end.

The clients do the probing (``harness/clients/verifier.py``). This side starts them, keeps the deadline, and turns their
report into evidence, whose ``outcome`` is ``passed``, ``failed`` or ``skipped``.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Literal, cast

import msgspec

from nemesis.faults.clients import ClientHost
from nemesis.faults.steps import Nodes
from nemesis.port import Evidence

PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"


class Order(msgspec.Struct, frozen=True):
    """What the clients need to know for one verification."""

    number: int
    nodes: list[int]
    damaged: list[int]
    """Nodes that lost their data. They may refuse to serve."""
    kinds: list[str]
    """The kinds of fault so far."""
    first_fault_ns: int | None


class Report(msgspec.Struct, frozen=True):
    """The clients' progress."""

    number: int = 0
    stage: Literal["operations", "digests", "done"] = "operations"
    missing: list[tuple[str, int]] = []
    """(kind of operation, node) that has not succeeded yet; node -1: at any node."""
    digests: Evidence = {}


class Verification:
    """One object serves all verifications of a run, one at a time."""

    def __init__(self, nodes: Nodes, limit_ns: int) -> None:
        self.default_limit_ns = limit_ns
        self.running = False
        self.failed = False
        """A verification has failed. The run injects no further faults, which could cure the damage."""
        self._nodes = nodes
        self._host = cast(ClientHost, nodes.backend)
        self._order = Order(0, [], [], [], None)
        self._kinds: set[str] = set()
        self._first_fault_ns: int | None = None
        self._stage = ""
        self._began_ns = self._stage_began_ns = self._limit_ns = 0

    def note_fault(self, kind: str, now_ns: int) -> None:
        self._kinds.add(kind)
        if self._first_fault_ns is None:
            self._first_fault_ns = now_ns

    def start(self, targets: Collection[int], limit_ns: int = 0) -> None:
        """``limit_ns`` applies to the operations, and then again to the digests."""
        damaged = sorted(self._nodes.damaged)
        self._order = Order(self._order.number + 1, sorted(targets), damaged, sorted(self._kinds), self._first_fault_ns)
        self._began_ns = self._stage_began_ns = self._nodes.backend.now_ns()
        self._limit_ns = limit_ns if limit_ns > 0 else self.default_limit_ns
        self.running, self._stage = True, "operations"
        self._host.order_clients(f"verify {msgspec.json.encode(self._order).decode()}")

    def exited(self) -> list[int]:
        """The nodes that are down although they have their data."""
        return [view.id for view in self._nodes.backend.agents() if not view.up and view.id not in self._nodes.damaged]

    def poll(self) -> Evidence | None:
        """The evidence, once the verification is over."""
        now_ns, report = self._nodes.backend.now_ns(), self._report()
        if report.stage == "done":
            return self._finish(PASSED, report)
        if report.stage != self._stage:
            self._stage, self._stage_began_ns = report.stage, now_ns
        if exited := self._nodes.names(self.exited()):
            return self.cancel(f"{', '.join(exited)} exited")
        if now_ns < self._stage_began_ns + self._limit_ns:
            return None
        if down := [view.name for view in self._nodes.backend.agents() if not view.up]:
            return self.cancel(f"{', '.join(down)} did not start after losing data")
        if report.missing or report.digests.get("stable"):
            self.failed = True
            return self._finish(FAILED, report)
        return self.cancel("the state digests kept changing" if report.digests else "the clients did not report")

    def cancel(self, why: str) -> Evidence:
        return self._finish(SKIPPED, Report()) | {"why": why} if self.running else {"outcome": SKIPPED, "why": why}

    def _report(self) -> Report:
        report = msgspec.convert(self._host.client_report().get("verification", {}), Report)
        return report if report.number == self._order.number else Report()

    def _finish(self, outcome: str, report: Report) -> Evidence:
        self.running = False
        if outcome != PASSED:
            self._host.order_clients("end_verify")
        times = {"took_ns": self._nodes.backend.now_ns() - self._began_ns, "limit_ns": self._limit_ns}
        return {"outcome": outcome, "missing": report.missing, "digests": report.digests} | times
